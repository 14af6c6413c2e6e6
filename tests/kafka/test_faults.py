"""Brokers of three releases keep every acknowledged message through faults."""

import shutil
import signal

from harness import PROGRAM, Case, Traffic, run, until

# Each of these accepts every large number.
NUMBERS = [
    "delete.retention.ms",
    "file.delete.delay.ms",
    "flush.messages",
    "flush.ms",
    "index.interval.bytes",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.index.bytes",
    "segment.jitter.ms",
    "segment.ms",
]
RECORDS_IN_MEMORY = 20_000


class Faults(Case):
    def outrun_the_memory(self):
        for number in range(RECORDS_IN_MEMORY // len(NUMBERS) + 20):
            configs = [{"name": name, "operation": "SET", "value": 2_000_000 + number} for name in NUMBERS]
            self.post("/alter_configs", {"resourceType": "TOPIC", "resourceName": "idle", "configs": configs})

    def test_every_acknowledged_message_is_read_once(self):
        self.start_nodes(5)
        brokers = [self.broker(1, "4.0.2"), self.broker(2, "4.3.1", directories=2), self.broker(3, "4.4.0")]
        for broker in brokers:
            broker.wait()
        oldest, split, newest = brokers
        self.post("/create_topic", {"name": "idle", "assignments": [[1]]})
        lists = [[1, 2, 3], [2, 3, 1], [3, 1, 2], [2, 1, 3]]
        topic = self.post("/create_topic", {"name": "t", "assignments": lists, "configs": {"min.insync.replicas": 2}})
        traffic = Traffic(self, brokers, "t")

        def recover():
            self.wait_in_sync("t")
            traffic.advance()
            self.assertEqual([broker.runs() for broker in brokers], [True] * 3)

        def assign(assignments):
            for number, replicas in enumerate(assignments):
                self.yakt("partitions", "move", "t", number, "--to", ",".join(map(str, replicas)))
            until("the partitions have moved", lambda: [it["replicas"] for it in self.partitions("t")] == assignments)

        def stored(broker):
            return sum(broker in it["replicas"] for it in self.partitions("t"))

        assign([[1, 2]] * 4)
        self.yakt("rebalance", "--max-moves", 2)
        self.assertGreaterEqual(stored(3), 2)
        traffic.advance()
        self.assertIn("is empty", self.yakt("brokers", "drain", 1))
        self.assertEqual(stored(1), 0)
        assign(lists)
        recover()

        for number in range(3):
            leader = self.nodes[self.leader()]
            leader.kill()
            self.leader()
            self.post("/create_topic", {"name": f"after-{number}", "assignments": [[1, 2, 3]]})
            for broker in brokers:
                until("a broker follows the new leader", lambda b=broker, n=number: f"after-{n}-0" in b.output())
            leader.start()
            recover()

        oldest.kill()
        until("the killed broker is fenced", lambda: self.status(1) == "FENCED")
        traffic.advance()
        oldest.start().wait()
        recover()

        newest.stop()
        self.assertIn("The controller has asked us to exit controlled shutdown", newest.output())
        traffic.advance()
        newest.start().wait()
        recover()

        oldest.child.send_signal(signal.SIGSTOP)
        self.outrun_the_memory()
        until("the frozen broker is fenced", lambda: self.status(1) == "FENCED")
        oldest.child.send_signal(signal.SIGCONT)
        self.wait_until_current(oldest)
        self.assertNotIn("after downloading snapshot", oldest.output())
        recover()

        for replicas in ([2, 3], [3, 2, 1]):
            move = {"topicUUID": topic["fields"]["topicUUID"], "partitionId": 0, "replicas": replicas}
            self.post("/reassign_partition", move)
            until("the partition has moved", lambda r=replicas: self.partitions("t")[0]["replicas"] == r)
            recover()

        # A replaced node tells the brokers its address through the metadata.
        follower = self.leader() % 5 + 1
        self.nodes.pop(follower).kill()
        run([PROGRAM, "remove", self.addr(self.leader(), 1), "--node", follower])
        self.start_node(6, join=self.leader())
        self.wait_for_controllers(sorted(self.nodes))
        run([PROGRAM, "transfer", self.addr(6, 1), "--node", 6])

        # The second directory does not hold the broker's copy of the metadata.
        failed = split.directories[1]
        lost = [int(folder.name[2:]) for folder in failed.glob("t-?")]
        self.assertTrue(lost)
        shutil.move(failed, self.folder / "failed")
        failed.touch()
        until(
            "its replicas leave",
            lambda: [it["partitionId"] for it in self.partitions("t") if 2 not in it["ISR"]] == sorted(lost),
        )
        self.assertEqual(self.status(2), "ALIVE")
        traffic.advance()

        for node in self.nodes.values():
            node.kill()
        traffic.advance()
        for node in self.nodes.values():
            node.start()
        self.leader()
        self.post("/create_topic", {"name": "last", "assignments": [[1, 2, 3]]})
        for broker in brokers:
            until("a broker follows the restarted nodes", lambda b=broker: "last-0" in b.output())
        traffic.finish()
        self.assertEqual([broker.runs() for broker in brokers], [True] * 3)
        self.assert_no_faults(*brokers)
