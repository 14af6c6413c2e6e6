"""The steps of a migration under load, and the checks between them. Kafka's processes are the judges."""

import re
import time

import wire
from harness import MARKS, PROGRAM, Process, run, until
from kraft import KraftCase, Load
from relay import Relay

PAGE = "kafka/migration"
PRODUCER_ID_BLOCK = 1000


class MigrationCase(KraftCase):
    def start_load(self):
        self.populate()
        self.load, self.epochs, self.producer_ids = Load(self), {}, set()
        for broker in self.brokers:
            self.guard(broker)

    def guard(self, broker):
        """Gives the broker a partition of its own. A fencing or a restart raises its leader epoch."""
        topic = next(MARKS)
        self.create_in_kafka(topic, [broker])
        file = broker.directory / f"{topic}-0/leader-epoch-checkpoint"
        self.epochs[broker] = file, until("the broker leads", file.read_text)

    def restart(self, broker):
        broker.stop()
        self.assertIn("The controller has asked us to exit controlled shutdown", broker.output())
        self.start_servers(broker)
        file, epochs = self.epochs[broker]
        self.guard(broker)
        self.assertNotEqual(file.read_text(), epochs, "the guard has missed a fencing")
        self.wait_in_sync("load")
        self.check()

    def start_shadow(self, node, *flags, founder=1):
        command = [self.program, "node", "-i", node, "-a", self.addr(node), "--data", self.folder / f"node-{node}"]
        command += ["--kafka", self.addr(node, 2), *flags]
        command += ["--kafka-shadow", ",".join(it.controller_addr for it in self.controllers)]
        command += ["-e", f"{founder}/{self.addr(founder)}"] * (node != founder)
        self.nodes[node] = Process(self, f"node-{node}", command).start()

    def migration(self):
        return self.get("/describe_kafka").get("migration", {})

    def topics(self):
        return {it["fields"]["name"] for it in self.get("/get_topics")["records"].get("TopicRecord", [])}

    def kafka_command(self, *words):
        return [PROGRAM, "kafka", *words, "--addr", ",".join(self.addr(node, 1) for node in self.nodes)]

    def wait_until_ready(self, *words):
        """Waits until a switch has no obstacle, such as a process that is still catching up."""
        line = " ".join(self.kafka_command(*words, "--dry-run"))
        try:
            until(f"{words[0]} has no obstacle", lambda: self.attempt(line)[0] == 0, 60)
        except AssertionError as error:
            raise AssertionError(self.attempt(line)[1]) from error

    def switch(self, *words):
        self.wait_until_ready(*words)
        run(self.kafka_command(*words, "--yes"))
        self.check("leading" if words[0] == "takeover" else "shadow")

    def kill_leader(self):
        leader = self.nodes[self.leader()]
        leader.kill()
        self.leader()
        self.check()
        self.restart_node(leader)

    def restart_node(self, node):
        node.kill()
        node.start()
        until("the node is back", lambda: all(self.ask("GET", "/readyz", node=it)[0] == 200 for it in self.nodes))

    def outlast_a_session(self):
        """A controller that misses the heartbeats fences a broker only after this time."""
        time.sleep(max(0, self.switched + self.session_ms / 1000 + 2 - time.monotonic()))
        self.check()

    def check(self, new_phase=None):
        """The clients go on, every broker and YAKt get a new change, and no broker has suffered."""
        if new_phase:
            self.phase, self.switched = new_phase, time.monotonic()
        self.load.advance()
        mark, written = next(MARKS), self.load.topics()
        self.create_in_kafka(mark, self.brokers)
        until("YAKt has the new topic", lambda: mark in self.topics())
        self.assertEqual(written - self.topics(), set())
        self.assertEqual(self.migration()["phase"], self.phase)
        ids = [3000 + it for it in self.nodes] if self.phase == "leading" else [it.number for it in self.controllers]
        for broker in self.brokers:
            until(f"{broker.log.stem} follows one of {ids}", lambda b=broker: b.quorum_state()["leaderId"] in ids)
            file, epochs = self.epochs[broker]
            self.assertEqual(file.read_text(), epochs, f"{broker.log.stem} was fenced")
            self.assertNotIn("after downloading snapshot", broker.output().split("Kafka Server started")[1])
        self.assert_no_faults(*self.servers.values())
        if new_phase:
            self.use_up_producer_ids()

    def use_up_producer_ids(self):
        """Makes the controller issue another block."""
        for _ in range(PRODUCER_ID_BLOCK + 100):
            new = until("the broker has a producer id", lambda: {wire.producer_id(self.brokers[0].addr)} - {None})
            self.assertEqual(new & self.producer_ids, set())
            self.producer_ids |= new

    def wait_until_healthy(self):
        line = f"yakt health --addr {self.addr(self.leader(), 1)}"
        until("the cluster is healthy", lambda: self.attempt(line)[0] == 0)

    def finish(self):
        self.load.finish_move()
        self.check()
        self.load.finish()
        self.wait_until_healthy()
        for node in self.nodes.values():
            self.assertEqual(re.findall(r"(?m)^.*(?:panicked|\w-secret(?!-file)).*", node.log.read_text()), [])


class RelayedCase(MigrationCase):
    """A shadow of one node, and one broker. Every request to Kafka's voters passes the method `hold`."""

    def start_behind_relays(self, further=""):
        for voter in range(3):
            Relay(self, self.port + 90 + voter, self.port + 60 + voter, on_request=self.hold)
        settings = f"""
            controller.quorum.voters={",".join(f"{it}@127.0.0.1:{self.port + 90 + it}" for it in range(3))}
            controller.quorum.election.timeout.ms=4000
            controller.quorum.fetch.timeout.ms=4000
            {further}
        """
        self.start_kafka(brokers=(5,), is_static=True, further=settings)
        self.start_shadow(1)
        self.wait_for_controllers([1])

    def settings_of(self, number):
        return self.settings + f"advertised.listeners=CONTROLLER://127.0.0.1:{self.port + 90 + number}" * (number < 3)
