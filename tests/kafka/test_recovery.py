"""The manual's procedure brings brokers back after a restore or a recovery."""

import shutil

from harness import PROGRAM, Case, Traffic, run, until


class Recovery(Case):
    def setUp(self):
        self.start_nodes(3)
        self.brokers = [self.broker(1, "4.0.2"), self.broker(2, "4.4.0")]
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

    def bring_back(self, remedy=lambda: None):
        """Starts node 1 from its directory, and then the brokers as the manual says."""
        self.start_node(1)
        self.wait_for_controllers([1])
        until("the node names the procedure", lambda: "__cluster_metadata-0" in self.nodes[1].output())
        for broker in self.brokers:
            broker.kill()
            shutil.rmtree(broker.directories[0] / "__cluster_metadata-0")
        remedy()
        for broker in self.brokers:
            broker.start().wait()
        self.wait_in_sync("t")
        self.traffic.finish()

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
        for node, process in self.nodes.items():
            process.kill()
            shutil.rmtree(self.folder / f"node-{node}")
        run([PROGRAM, "restore", self.folder / "backup", "-i", 1, "--data", self.folder / "node-1"])
        self.bring_back(remedy=lambda: shutil.copytree(second, first))
        self.assertGreater(min(it["leaderEpoch"] for it in self.partitions("t")), epoch)
        self.assertGreater(self.next_producer_id(), producer_id)
        for broker in self.brokers:
            self.assertEqual(len(list(broker.directories[0].glob("younger-0*-stray"))), 1)

    def test_a_recovery_keeps_the_messages(self):
        self.traffic.pause()
        for process in self.nodes.values():
            process.kill()
        run([PROGRAM, "recover", self.folder / "node-1", "--yes"])
        self.bring_back()
