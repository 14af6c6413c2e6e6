"""A cluster of an earlier release of YAKt upgrades while Kafka's processes run."""

import os
import threading
from collections.abc import Callable
from pathlib import Path

from harness import (
    LEVELS_4_4,
    MARKS,
    PROGRAM,
    ROOT,
    Case,
    Process,
    Traffic,
    run,
    slow,
    until,
)
from manual import ManualCase
from migration import RelayedCase
from test_elections import Brokers

# The first release with Kafka mode.
FIRST = "0.3.0"
LAST = (ROOT / "tests/formats/releases.txt").read_text().splitlines()[-1].split()[0]
FLOOR = {"format": 6, "machine": 4}

VOTE, BEGIN_QUORUM_EPOCH = (key.to_bytes(2, "big") for key in (52, 53))


def program(release: str) -> Path:
    return Path(os.environ["YAKT_RELEASES"], release, "yakt")


def replace_program(case: Case, *nodes: int) -> None:
    """Stops all `nodes`, and then starts the new program on each."""
    for node in nodes:
        case.nodes[node].stop()
    for node in nodes:
        case.nodes[node].command[0] = PROGRAM
        case.nodes[node].start()
    until("the nodes are ready", lambda: all(case.ask("GET", "/readyz", node=it)[0] == 200 for it in nodes))


@slow
class Upgrade(ManualCase):
    def test_no_produce_fails_on_the_way_to_the_levels_of_4_4(self) -> None:
        self.upgrade_from(FIRST)

    def test_no_produce_fails_in_an_upgrade_from_the_last_release(self) -> None:
        self.upgrade_from(LAST)

    def upgrade_from(self, release: str) -> None:
        self.program = program(release)
        self.start_nodes(3, session_ms=9000)
        brokers = [self.broker(number) for number in (1, 2, 3)]
        for broker in brokers:
            broker.wait()
        lists = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]
        self.post("/create_topic", {"name": "t", "assignments": lists, "configs": {"min.insync.replicas": 2}})
        traffic = Traffic(self, brokers, "t")
        before = self.partitions("t")

        def go_on():
            for broker in brokers:
                self.wait_until_current(broker)
            traffic.advance()

        leader = self.leader()
        one_by_one = [[node] for node in sorted(self.nodes, key=lambda it: it == leader)]
        for nodes in one_by_one if release == LAST else [list(self.nodes)]:
            replace_program(self, *nodes)
            go_on()
        self.must(*self.block("upgrade", "operations/upgrade"))
        go_on()
        self.must(*self.block("raise", "kafka/features"))
        self.assertEqual(self.levels(), LEVELS_4_4)
        go_on()
        self.assertEqual(self.partitions("t"), before, "no broker was fenced")

        # A new leader serves the epochs of both versions, and a broker reads them from its disk.
        self.nodes[self.leader()].kill()
        self.leader()
        go_on()
        brokers[0].stop()
        brokers[0].start().wait()
        self.wait_in_sync("t")
        traffic.finish()
        self.assertEqual(self.problems(), [])
        self.assert_no_faults(*brokers)


@slow
class PowerLoss(Brokers):
    def test_the_nodes_of_0_4_0_keep_all_messages_without_a_command(self) -> None:
        self.program, self.flags = program("0.4.0"), ["--kafka-release", "4.4.0"]
        self.start_nodes(3)
        first, second = self.broker(1), self.broker(2)
        first.wait()
        second.wait()
        self.create("t", [1, 2], {"min.insync.replicas": 2})
        self.fill(first, ["t"], 10)
        replace_program(self, *self.nodes)
        self.wait_in_sync("t")

        # The last leader loses its unsynced messages. The rules of 0.4.0 elect it anyway.
        self.crash(second, first)
        (first.directories[0] / "t-0" / f"{0:020}.log").write_bytes(b"")
        first.start().wait()
        second.start().wait()
        until("t has a leader", lambda: self.leader_of("t"))
        self.wait_in_sync("t")
        self.assertEqual([first, second][self.leader_of("t") - 1].offsets("t"), (0, 10))
        self.assertEqual(self.get("/cluster")["activeVersion"], FLOOR)


@slow
class UnfinishedTakeover(RelayedCase):
    """Release 0.4.0 begins a takeover, and the new program continues on its directory."""

    session_ms = 120_000

    def test_the_floor_is_reached_during_the_election(self) -> None:
        self.interrupt_at(VOTE)

    def test_the_floor_is_reached_during_the_seal(self) -> None:
        self.interrupt_at(BEGIN_QUORUM_EPOCH)

    def interrupt_at(self, request: bytes) -> None:
        self.program, self.blocked, self.is_reached = program("0.4.0"), None, threading.Event()
        self.start_behind_relays()
        self.create_in_kafka("orders", self.brokers)
        self.brokers[0].send("orders")
        takeover = [self.program, *self.kafka_command("takeover")[1:]]
        until("there is no obstacle", lambda: self.attempt(" ".join(map(str, takeover)) + " --dry-run")[0] == 0)
        self.blocked = request
        command = Process(self, "takeover", [*takeover, "--yes"]).start()
        self.assertTrue(self.is_reached.wait(90), command.output())
        self.assertNotIn(self.migration()["phase"], ("shadow", "leading"))
        command.kill()
        self.nodes[1].kill()

        replace_program(self, 1)
        self.assertEqual(self.get("/cluster")["activeVersion"], FLOOR)
        self.blocked = None
        # A takeover that has not won its election may end in a shadow.
        until("the switch ends", lambda: self.migration()["phase"] in ("shadow", "leading"))
        if self.migration()["phase"] == "shadow":
            self.assertEqual(request, VOTE)
            self.wait_until_ready("takeover")
            run(self.kafka_command("takeover", "--yes"))
        until("all voters are proven", lambda: all(it.get("sealed") for it in self.migration()["controllers"]))
        self.create_in_kafka(next(MARKS), self.brokers)
        self.assertEqual(self.brokers[0].quorum_state()["leaderId"], 3001)
        self.assertEqual(self.brokers[0].offsets("orders"), (0, 1))
        self.assert_no_faults(*self.servers.values())
        self.wait_until_healthy()

    def hold(self, data: bytes, send: Callable[[bytes], None]) -> None:
        if data[4:6] == self.blocked and (3001).to_bytes(4, "big") in data:
            self.is_reached.set()
            raise ConnectionError
        send(data)
