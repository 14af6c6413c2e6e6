"""After crashes, a partition waits for evidence. The nodes run with their defaults."""

import itertools
import shutil
import signal
import time

import wire
from harness import AUTHORIZER, AUTHORIZER_FLAGS, Toolbox, slow, until
from test_elections import UNCLEAN, Brokers

MINIMUM = "min.insync.replicas"
ELR = "eligible.leader.replicas.version"


class Estate(Brokers):
    def start(self, count=2, further="", release="4.3.1", nodes=1):
        self.start_nodes(nodes)
        brokers = [self.broker(number, release, further=further) for number in range(1, count + 1)]
        for broker in brokers:
            broker.wait()
        return brokers

    def lose_power(self, *brokers):
        for broker in brokers:
            broker.kill()
        until("the brokers are fenced", lambda: all(self.status(it.number) == "FENCED" for it in brokers))

    def cut(self, broker, topic):
        """Drops the messages that the broker has not synced: all of them."""
        for file in (broker.directories[0] / f"{topic}-0").glob("*.log"):
            file.write_bytes(b"")

    def message(self, kind):
        def find():
            return [it["message"] for it in self.get("/describe_health").get("problems", []) if it["kind"] == kind]

        return until(f"health names {kind}", find)[0]

    def assert_waits(self, topic, broker):
        self.assertIn(f"for broker {broker.number}", self.message("waiting_partitions"))
        time.sleep(2)
        self.assertIsNone(self.leader_of(topic))


class Crashes(Estate):
    def test_a_crashed_leader_waits_for_the_follower_that_stopped_cleanly(self):
        self.flags = ["--kafka-release", "4.0"]
        first, second = self.start(further=f"{MINIMUM}=2")
        self.create("t", [1, 2])
        self.fill(first, ["t"], 10)
        second.stop()
        time.sleep(5)
        self.lose_power(first)
        self.cut(first, "t")
        first.start().wait()
        self.assert_waits("t", second)
        second.start().wait()
        self.assert_leads(second, "t", (0, 10))
        self.assertNotIn(ELR, self.levels())
        self.assertNotIn("unclean election", self.nodes[1].output())

    @slow
    def test_every_order_of_starts_keeps_all_messages_with_eligible_replicas(self):
        self.start_in_every_order("4.3.1")

    @slow
    def test_every_order_of_starts_keeps_all_messages_on_3_9(self):
        self.flags = ["--kafka-release", "3.9"]
        self.start_in_every_order("3.9.2")

    def start_in_every_order(self, release):
        """Each topic has its messages only on one broker. A minimum of 1 is Kafka's default."""
        brokers = self.start(3, release=release)
        for number, order in enumerate(itertools.permutations(brokers)):
            cases = itertools.product(brokers, (1, 2, 3))
            topics = {f"t{number}-{keeper.number}-{minimum}": (keeper, minimum) for keeper, minimum in cases}
            for topic, (_, minimum) in topics.items():
                self.create(topic, [1, 2, 3], {MINIMUM: minimum})
            self.fill(brokers[0], topics, 10)
            self.lose_power(*brokers)
            for broker, (topic, (keeper, _)) in itertools.product(brokers, topics.items()):
                if broker is not keeper:
                    self.cut(broker, topic)
            for broker in order:
                broker.start().wait()
            for topic, (keeper, _) in topics.items():
                self.assert_leads(keeper, topic, (0, 10))
                self.post(f"/delete_topic/{topic}", {})

    @slow
    def test_a_member_that_is_dead_for_good_needs_an_operator(self):
        first, second, third = self.start(3)
        self.create("repaired", [1, 2], {MINIMUM: 2})
        self.create("removed", [1, 3], {MINIMUM: 2})
        self.create("sole", [1])
        self.fill(first, ["repaired", "removed", "sole"], 10)
        self.lose_power(first, second, third)
        first.start().wait()
        self.assert_leads(first, "sole", (0, 10))
        self.assert_waits("removed", third)
        self.yakt("brokers", "remove", 3)
        until("the survivor leads", lambda: self.leader_of("removed") == 1)
        self.assert_waits("repaired", second)
        self.yakt("brokers", "repair", 2, "--yes")
        until("the survivor leads", lambda: self.leader_of("repaired") == 1)

    @slow
    def test_without_access_health_fails_and_nothing_is_guessed(self):
        self.flags = AUTHORIZER_FLAGS
        first, second = self.start(further=AUTHORIZER)
        for topic in ("elected", "ruled"):
            self.create(topic, [1, 2], {MINIMUM: 2})
        self.fill(first, ["elected", "ruled"], 10)
        tools = Toolbox(self).start()
        acls = ["AclCommand", "--bootstrap-server", first.addr, "--add", "--topic", "*"]
        tools.call(*acls, "--allow-principal", "User:ANONYMOUS", "--operation", "Write")
        self.assertRegex(self.message("unreadable_broker"), "Read on the topic elected.*After a power loss")
        self.lose_power(first, second)
        first.start()
        second.start().wait()
        self.assertIn("elect --all --unclean", self.message("waiting_partitions"))
        self.assertIn("GUESS", self.yakt("partitions", "elect", "elected", "--unclean", "--yes"))
        until("the operator's choice leads", lambda: self.leader_of("elected"))
        self.assertIsNone(self.leader_of("ruled"))
        self.assertIn("--yes", self.yakt("elections", "set", "--rule", "kafka", check=False))
        self.yakt("elections", "set", "--rule", "kafka", "--yes")
        until("the last leader returns", lambda: self.leader_of("ruled"))
        self.assertRegex(until("health passes", self.passing_health), "cannot read the logs of broker 1")

    @slow
    def test_a_quota_hides_no_missing_right(self):
        """An answer about all topics exceeds the quota of a whole window."""
        self.flags = AUTHORIZER_FLAGS
        first, _ = self.start(further=AUTHORIZER)
        tools = Toolbox(self).start()
        words = ["--entity-type", "users", "--entity-default", "--add-config", "consumer_byte_rate=100"]
        tools.call("ConfigCommand", "--bootstrap-server", first.addr, "--alter", *words)
        for number in range(60):
            self.create(f"t{number}", [1, 2])
        # The quota alone is no problem, in three rounds of calls.
        for _ in range(45):
            self.assertEqual(self.get("/describe_health").get("problems", []), [])
            time.sleep(1)
        acls = ["AclCommand", "--bootstrap-server", first.addr, "--add", "--topic", "*"]
        tools.call(*acls, "--allow-principal", "User:ANONYMOUS", "--operation", "Write")
        self.assertRegex(self.message("unreadable_broker"), "Read on the topic")

    def passing_health(self):
        try:
            return self.yakt("health")
        except AssertionError:
            return None

    @slow
    def test_a_quota_and_large_batches_hide_no_log(self):
        first, second, third = self.start(3)
        topics = [f"t{number}" for number in range(60)]
        for topic in topics:
            self.create(topic, [3, 1, 2])
        for stopped in (first, second):
            for topic in topics:
                third.offsets(topic)
                self.assertEqual(wire.produce(third.addr, topic, size=500_000), 0)
            stopped.stop()
        third.stop()
        first.start()
        second.start().wait()
        first.wait()
        tools = Toolbox(self).start()
        for rate, some in ((1_000_000, topics[:30]), (100, topics[30:])):
            words = ["--entity-type", "users", "--entity-default", "--add-config", f"consumer_byte_rate={rate}"]
            tools.call("ConfigCommand", "--bootstrap-server", first.addr, "--alter", *words)
            self.wait_until_current(second)
            for topic in some:
                self.yakt("configs", "set", f"topic:{topic}", *(f"{name}={it}" for name, it in UNCLEAN.items()))
            until("all have leaders", lambda some=some: all(map(self.leader_of, some)), 240)
            self.assertEqual([self.leader_of(it) for it in some], [2] * 30)


class Files(Estate):
    def test_the_files_of_the_brokers_decide_the_defaults(self):
        self.flags = ["--kafka-release", "4.3"]
        first, second = self.start(further=f"{MINIMUM}=2\ndefault.replication.factor=2")
        self.post("/create_topic", {"name": "t", "partitions": 1})
        self.assertEqual(len(self.partitions("t")[0]["replicas"]), 2)
        until("eligible replicas are on", lambda: ELR in self.levels())
        self.assertRegex(self.yakt("configs", "describe", "brokers"), rf"{MINIMUM}\s+2")
        second.stop()
        first.offsets("t")
        until("acks=all needs two copies", lambda: wire.produce(first.addr, "t") == wire.NOT_ENOUGH_REPLICAS)
        self.yakt("configs", "set", "brokers", f"{MINIMUM}=1")
        self.assertIn("overrides up to 2 in the files of brokers 1", self.message("overridden_minimum"))

    @slow
    def test_without_a_release_only_eligible_replicas_are_added(self):
        self.start(1)
        until("eligible replicas are on", lambda: ELR in self.levels())
        self.assertEqual(self.levels()["metadata.version"], 25)

    @slow
    def test_without_answers_eligible_replicas_stay_off(self):
        self.flags = ["--kafka-release", "4.3", "--kafka-broker-listener", "MISSING"]
        self.start(further=f"{MINIMUM}=2")
        self.assertIn("no listener MISSING", self.message("unreadable_broker"))
        self.assertNotIn(ELR, self.levels())
        self.assertIn(f"configs set brokers {MINIMUM}=N", self.yakt("features", "set", ELR, 1, check=False))


class LostRecords(Estate):
    @slow
    def test_a_node_that_returns_to_a_snapshot_learns_of_its_loss(self):
        first, second = self.start()
        self.create("t", [1, 2])
        self.fill(first, ["t"], 1)
        data, snapshot = self.folder / "node-1", self.folder / "snapshot"
        self.nodes[1].child.send_signal(signal.SIGSTOP)
        shutil.copytree(data, snapshot)
        self.nodes[1].child.send_signal(signal.SIGCONT)
        second.stop()
        self.fill(first, ["t"], 9)
        self.create("late", [1])
        self.fill(first, ["late"], 1)
        first.stop()
        self.nodes[1].kill()
        shutil.rmtree(data)
        snapshot.rename(data)
        self.start_node(1)
        self.wait_for_controllers([1])
        # The offsets catch up before the brokers call.
        for number in range(60):
            self.yakt("configs", "set", "topic:t", f"retention.bytes={10**9 + number}")
        first.start()
        second.start()
        until("both are witnesses", lambda: self.problems().count("lost_records") == 2)
        self.assertIn("yakt brokers dismiss 1", self.message("lost_records"))
        self.assertIn("deletions are held", self.yakt("topics", "delete", "t", check=False))
        self.assertIn("jobs are held", self.yakt("topics", "replicate", "t", "--replication-factor", 1, check=False))
        self.yakt("configs", "reset", "topic:t", "retention.bytes")
        self.assertTrue((first.directories[0] / "late-0").exists())
        for broker in (second, first):
            self.assertIn("--yes", self.yakt("brokers", "dismiss", broker.number, check=False))
            self.yakt("brokers", "dismiss", broker.number, "--yes")
            broker.kill()
            shutil.rmtree(broker.directories[0] / "__cluster_metadata-0")
            broker.start().wait()
        self.assert_leads(first, "t", (0, 10))
        until("no problem is left", lambda: not self.problems())
