"""The manual's procedure brings brokers back after a restore or a recovery."""

import shutil
import time

import wire
from harness import (
    AUTHORIZER,
    AUTHORIZER_FLAGS,
    CONFIGS,
    PROGRAM,
    TOOLS,
    Traffic,
    run,
    tool,
    until,
)
from manual import ManualCase

PAGE = "kafka/restore"


class Recovery(ManualCase):
    flags = AUTHORIZER_FLAGS

    def setUp(self):
        super().setUp()
        self.start_nodes(3)
        self.brokers = [self.broker(1, "4.0.2", further=AUTHORIZER), self.broker(2, "4.4.0", further=AUTHORIZER)]
        for broker in self.brokers:
            broker.wait()
        self.post("/create_topic", {"name": "t", "assignments": [[1, 2], [2, 1]]})
        self.traffic = Traffic(self, self.brokers, "t")

    def next_producer_id(self):
        broker = self.get("/get_broker_by_id/1")["fields"]
        block = self.post("/allocate_producer_ids", {"brokerId": 1, "brokerEpoch": broker["brokerEpoch"]})
        return block["fields"]["firstProducerId"]

    def move(self, replicas, left):
        """Moves partition 1, and waits until a former replica has deleted the folder `left`."""
        topic = self.partitions("t")[1]["topicUUID"]
        self.post("/reassign_partition", {"topicUUID": topic, "partitionId": 1, "replicas": replicas})
        self.wait_in_sync("t")
        until("the former replica is deleted", lambda: not left.exists())

    def restore(self):
        for node, process in self.nodes.items():
            process.kill()
            shutil.rmtree(self.folder / f"node-{node}")
        run([PROGRAM, "restore", self.folder / "backup", "-i", 1, "--data", self.folder / "node-1"])

    def start_the_first_node(self):
        self.start_node(1)
        self.wait_for_controllers([1])
        until("the node names the procedure", lambda: "from before a restore" in self.nodes[1].output())
        self.assertEqual(self.problems(), ["awaited_broker"] * 2)
        self.assertNotEqual(self.attempt(f"yakt health --addr {self.addr(1, 1)}")[0], 0)

    def stop_brokers(self):
        for broker in self.brokers:
            broker.kill()
            machine = [f"mkdir machine-{broker.number}", "cd $_", f"ln -s {broker.directories[0]} kafka-data"]
            self.must(*machine, *self.block("keep", PAGE))

    def start_brokers(self, brokers):
        for broker in brokers:
            broker.start().wait()
        self.wait_in_sync("t")
        self.traffic.finish()
        self.assertEqual(self.problems(), [])

    def test_a_restore_keeps_the_messages_and_sets_younger_topics_aside(self):
        first, second = (broker.directories[0] / "t-1" for broker in self.brokers)
        self.move([1], left=second)
        run([PROGRAM, "backup", self.folder / "backup", "--addr", self.addr(1, 1)])
        self.post("/create_topic", {"name": "younger", "assignments": [[1, 2]]})
        self.brokers[0].stop()
        self.brokers[0].start().wait()
        self.move([2], left=first)
        self.traffic.advance()
        self.traffic.pause()
        epoch, producer_id = max(it["leaderEpoch"] for it in self.partitions("t")), self.next_producer_id()
        self.restore()
        self.start_the_first_node()
        self.stop_brokers()
        shutil.copytree(second, first)
        self.start_brokers(self.brokers)
        self.assertGreater(min(it["leaderEpoch"] for it in self.partitions("t")), epoch)
        self.assertGreater(self.next_producer_id(), producer_id)
        for broker in self.brokers:
            self.assertEqual(len(list(broker.directories[0].glob("younger-0*-stray"))), 1)

    def test_a_recovery_keeps_the_messages(self):
        self.traffic.pause()
        for process in self.nodes.values():
            process.kill()
        run([PROGRAM, "recover", self.folder / "node-1", "--yes"])
        self.start_the_first_node()
        self.stop_brokers()
        self.start_brokers(self.brokers)

    def test_a_restore_waits_for_the_current_broker_and_for_corrections(self):
        current, outdated = self.brokers
        self.create("orders", [2, 1], {"retention.ms": wire.DAY_MS, "unclean.leader.election.enable": True})
        server = ["--bootstrap-server", current.addr]
        tool(CONFIGS, *server, "--alter", "--user", "mallory", "--add-config", "SCRAM-SHA-256=[password=secret]")
        rule = ["--allow-principal", "User:mallory", "--operation", "Read", "--topic", "orders"]
        tool(TOOLS + "AclCommand", *server, "--add", *rule)
        self.yakt("backup", self.folder / "backup")

        self.must(*self.block("correct", PAGE))
        outdated.stop()
        self.wait_until_current(current)
        current.send("orders", age_days=30)
        self.traffic.pause()
        self.restore()
        self.start_the_first_node()
        self.assertIn("mallory", self.yakt("kafka", "users", "list"))
        self.stop_brokers()
        history = self.must("cd machine-1", *self.block("history", PAGE))
        self.assertRegex(history, '(?s)"retention.ms","value":"-1".*REMOVE_USER_SCRAM.*REMOVE_ACCESS_CONTROL')
        self.must(*self.block("correct", PAGE))

        outdated.start().wait()
        time.sleep(3)  # The leader looks for unclean elections every second.
        self.assertNotEqual(self.leader_of("orders"), 2)
        self.start_brokers([current])
        self.wait_in_sync("orders")
        self.wait_for_retention(current)
        # With the ACL, only mallory could read this.
        self.assertEqual(current.offsets("orders"), (0, 1))
        self.assertNotIn("mallory", self.yakt("kafka", "users", "list"))
