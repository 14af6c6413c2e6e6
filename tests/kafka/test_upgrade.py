"""A cluster of an earlier release of YAKt upgrades under a running producer."""

import os
from pathlib import Path

from harness import LEVELS_4_4, PROGRAM, ROOT, Traffic, slow, until
from manual import ManualCase

# The first release with Kafka mode.
FIRST = "0.3.0"
LAST = (ROOT / "tests/formats/releases.txt").read_text().splitlines()[-1].split()[0]


class Upgrade(ManualCase):
    @slow
    def test_no_produce_fails_on_the_way_to_the_levels_of_4_4(self) -> None:
        self.upgrade_from(FIRST)

    @slow
    def test_no_produce_fails_in_an_upgrade_from_the_last_release(self) -> None:
        self.upgrade_from(LAST)

    def upgrade_from(self, release: str) -> None:
        self.program = Path(os.environ["YAKT_RELEASES"], release, "yakt")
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
        for node in sorted(self.nodes, key=lambda it: it == leader):
            self.nodes[node].stop()
            self.nodes[node].command[0] = PROGRAM
            self.nodes[node].start()
            until("the node is ready", lambda n=node: self.ask("GET", "/readyz", node=n)[0] == 200)
            go_on()
        if release == FIRST:
            # Its version of the machine lacks these levels.
            self.assertNotEqual(self.attempt(*self.block("raise", "kafka/features"))[0], 0)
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
