"""Ordinary actions of an operator cost no acknowledged message."""

import shutil
import signal
import time

import wire
from harness import CONFIGS, Case, slow, tool, until


class Messages(Case):
    def test_brokers_of_4_0_keep_their_messages(self):
        self.check_all("4.0.2", self.partial_file)

    @slow
    def test_brokers_of_3_9_keep_their_messages(self):
        self.check_all("3.9.2", self.partial_file)

    @slow
    def test_brokers_of_4_4_keep_their_messages_with_eligible_leaders(self):
        self.check_all("4.4.0", self.unclean_restart, self.missing_records)

    @slow
    def test_a_move_onto_a_failed_directory_keeps_the_outdated_copy(self):
        self.flags = ["--kafka-release", "4.0.2"]
        self.start_nodes(3)
        first, second = self.broker(1, "4.0.2", directories=2), self.broker(2, "4.0.2")
        first.wait()
        second.wait()
        for topic in ("a", "b"):
            self.create(topic, [1, 2])
            first.send(topic)
        second.stop()

        # The second directory does not hold the broker's copy of the metadata.
        failed = first.directories[1]
        topic = next(failed.glob("?-0")).name[0]
        shutil.move(failed, self.folder / "failed")
        failed.touch()
        until("the partition is offline", lambda: self.leader_of(topic) is None)
        self.assertEqual(self.partitions(topic)[0]["ISR"], [1])
        second.start().wait()
        move = {"topicUUID": self.partitions(topic)[0]["topicUUID"], "partitionId": 0, "replicas": [1]}
        self.post("/reassign_partition", move)
        self.wait_until_current(second)
        self.assertEqual(self.partitions(topic)[0]["replicas"], [1, 2])
        self.yakt("partitions", "elect", topic, "--unclean", "--yes")
        self.assertEqual(second.offsets(topic), (0, 1))

    def check_all(self, release, *further):
        self.flags = ["--kafka-release", release]
        self.start_nodes(3)
        self.first, self.second = self.broker(1, release), self.broker(2, release)
        self.first.wait()
        self.second.wait()
        for check in (self.retention, self.paused_leader, self.new_disk, *further):
            check()
        self.assert_no_faults(self.first, self.second)

    def retention(self):
        """A broker's file keeps messages for a week, and the metadata keeps them for ever."""
        self.yakt("configs", "set", "brokers", "log.retention.ms=-1")
        for config in ("num.io.threads=32", "max.connections.per.ip.overrides=gone.invalid:5"):
            self.assertEqual(self.refusal("BROKER", "", config), "invalid_config")
        defaults = ["--entity-type", "brokers", "--entity-default", "--alter", "--add-config"]
        tool(CONFIGS, "--bootstrap-server", self.first.addr, *defaults, "num.io.threads=12")
        self.create("by-default", [1])

        self.create("not-tiered", [1], {"retention.ms": wire.DAY_MS})
        self.assertEqual(self.refusal("TOPIC", "not-tiered", "remote.storage.enable=true"), "invalid_config")
        self.yakt("configs", "set", "topic:not-tiered", "retention.ms=-1")

        self.create("again", [1], {"retention.ms": 1000})
        self.yakt("topics", "delete", "again", "--yes")
        self.create("again", [1])

        self.wait_until_current(self.first)
        topics = ("by-default", "not-tiered", "again")
        for topic in topics:
            self.first.send(topic, age_days=30)
        self.first.stop()
        self.first.start().wait()
        self.wait_for_retention(self.first)
        self.assertEqual([self.first.offsets(topic) for topic in topics], [(0, 1)] * 3)

    def refusal(self, kind, owner, config):
        name, value = config.split("=")
        configs = [{"name": name, "operation": "SET", "value": value}]
        body = {"resourceType": kind, "resourceName": owner, "configs": configs}
        return self.ask("POST", "/alter_configs", body)[1].get("code")

    def move_away_from_paused(self, topic, loses_archives):
        self.create(topic, [1, 2])
        self.first.send(topic)
        self.first.child.send_signal(signal.SIGSTOP)
        until("the paused broker is fenced", lambda: self.status(1) == "FENCED")
        self.yakt("partitions", "move", topic, 0, "--to", 2)
        until("the partition has moved", lambda: self.partitions(topic)[0]["replicas"] == [2])
        for node in self.nodes:
            self.assertEqual(self.ask("GET", "/describe_kafka", node=node)[0], 200)
            self.assertEqual(self.ask("POST", "/cluster/snapshot", node=node)[0], 204)
        for node in self.nodes.values():
            node.kill()
        for file in self.folder.glob("node-?/yakt.records.*") if loses_archives else []:
            file.unlink()
        for node in self.nodes.values():
            node.start()
        self.first.child.send_signal(signal.SIGCONT)
        self.wait_for_controllers(self.nodes)
        self.wait_until_current(self.first)

    def assert_moved_away(self, topic):
        error = wire.produce(self.first.addr, topic, acks=1)
        self.assertIn(error, (wire.NOT_LEADER_OR_FOLLOWER, wire.UNKNOWN_TOPIC_OR_PARTITION))
        self.assertEqual(self.second.offsets(topic), (0, 1))
        self.assertEqual(self.problems(), [])

    def paused_leader(self):
        self.move_away_from_paused("moved", loses_archives=False)
        self.assert_moved_away("moved")

    def missing_records(self):
        self.move_away_from_paused("missed", loses_archives=True)
        self.assertIn("restart broker 1", self.yakt("health", check=False))
        self.first.stop()
        self.first.start().wait()
        self.assert_moved_away("missed")

    def new_disk(self):
        """The last leader returns without its messages. The other member of the last full ISR must lead."""
        self.create("disk", [1, 2], {"min.insync.replicas": 2})
        self.create("unclean", [1, 2], {"min.insync.replicas": 2})
        for topic in ("disk", "unclean"):
            self.first.send(topic)
        self.second.stop()
        self.first.stop()
        shutil.rmtree(self.first.directories[0])
        self.second.start()
        self.first.format()
        self.second.wait()
        self.first.start().wait()
        self.yakt("configs", "set", "topic:unclean", "unclean.leader.election.enable=true")
        for topic in ("disk", "unclean"):
            self.wait_in_sync(topic)
            self.assertEqual(self.leader_of(topic), 2)
            self.second.send(topic)
            self.assertEqual(self.second.offsets(topic), (0, 2))

    def unclean_restart(self):
        """The last leader loses the messages that it had not synced, and returns first."""
        self.create("power", [1, 2], {"min.insync.replicas": 2})
        self.first.send("power")
        self.second.stop()
        self.first.kill()
        (self.first.directories[0] / "power-0" / f"{0:020}.log").write_bytes(b"")
        self.first.start().wait()
        self.assertIsNone(self.leader_of("power"))
        self.assertEqual(self.partitions("power")[0]["eligibleLeaderReplicas"], [2])
        self.second.start().wait()
        self.wait_in_sync("power")
        self.second.send("power")
        self.assertEqual(self.second.offsets("power"), (0, 2))

    def partial_file(self):
        """After a fetch has timed out, this broker asks only the follower that its file names."""
        follower = self.leader() % 3 + 1
        self.second.stop()
        with self.second.file.open("a") as file:
            print(f"controller.quorum.bootstrap.servers={self.addr(follower, 2)}", file=file)
        self.second.start().wait()
        self.second.child.send_signal(signal.SIGSTOP)
        time.sleep(4)
        self.second.child.send_signal(signal.SIGCONT)
        # The answer to the interrupted fetch could bring the first change.
        for _ in range(2):
            self.wait_until_current(self.second)
