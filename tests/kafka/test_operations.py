"""The controller's plans and answers agree with what real brokers store and do."""

import wire
from harness import USUAL, Traffic, slow, until
from operations import OperationsCase

# A broker applies a move just before its throttle, so a small partition could arrive in between.
MESSAGES = 400


class Operations(OperationsCase):
    flags = ("--kafka-release", "4.4")

    def test_plans_and_answers_agree_with_the_brokers(self):
        self.start_cluster(nodes=1, brokers=2)
        checks = [self.sizes, self.cancelled_throttle, self.factor, self.cordon, self.guard_rails, self.history]
        for check in [*checks, self.loss, self.minimum, self.repair]:
            with self.subTest(check.__name__):
                check()
        self.assert_no_faults(*self.brokers.values())

    def topics(self, words, check=True):
        return self.admin("TopicCommand", words, check)

    def create_filled(self, topic, broker):
        self.create(topic, [broker])
        self.brokers[broker].offsets(topic)
        messages = f"--num-records {MESSAGES} --record-size 10000 --throughput -1"
        self.admin("ProducerPerformance", f"--topic {topic} {messages}")

    def sizes(self):
        self.create_filled("big", 1)
        size = self.stored_bytes(1, "big")
        self.assertGreater(size, MESSAGES * 10_000)
        until(
            "the plan counts the bytes",
            lambda: self.json("yakt brokers drain 1 --dry-run")["total"].get("bytes") == size,
        )

    def cancelled_throttle(self):
        job = self.json("yakt topics replicate big --replication-factor 2 --throttle 2KB --detach")["id"]
        for broker in self.brokers:
            self.wait_for_rate(broker, 2000)
        until("the copy begins", lambda: self.stored_bytes(2, "big"))
        self.assertEqual(self.job(job)["bytesTotal"], self.stored_bytes(1, "big"))
        self.must(f"yakt jobs cancel {job}")
        self.wait_for_no_throttle("big")
        self.assertEqual(self.replicas("big"), [[1]])

    def factor(self):
        # With the cancelled throttle still in force, this copy would take half an hour.
        self.must("yakt topics replicate big --replication-factor 2")
        size = self.stored_bytes(1, "big")
        self.assertEqual((self.replicas("big"), self.stored_bytes(2, "big")), ([[1, 2]], size))
        self.must("yakt topics replicate big --replication-factor 1")
        until("one copy is left", lambda: sorted(self.stored_bytes(it, "big") for it in self.brokers) == [0, size])
        self.assertEqual(self.brokers[self.leader_of("big")].offsets("big"), (0, MESSAGES))

    def cordon(self):
        self.must("yakt brokers cordon 2")
        self.topics("--create --topic placed --partitions 4")
        refusals = [
            self.topics(f"--create --topic both {it} 2", False)
            for it in ("--replica-assignment", "--replication-factor")
        ]
        self.must("yakt brokers uncordon 2")
        self.topics("--create --topic both --replication-factor 2")
        self.assertEqual(self.replicas("placed"), [[1]] * 4)
        for refusal in refusals:
            self.assertIn("cordon", refusal)

    def guard_rails(self):
        self.must(
            "yakt guard-rails set --min-replication-factor 2 --max-partitions 3", "yakt guard-rails protect 'pay-*'"
        )
        self.topics("--create --topic pay-in --replication-factor 2 --partitions 3")
        self.wait_until_known("pay-in")
        for words in [
            "--create --topic thin --replication-factor 1",
            "--create --topic wide --replication-factor 2 --partitions 4",
            "--alter --topic pay-in --partitions 4",
            "--delete --topic pay-in",
        ]:
            self.assertIn("PolicyViolationException", self.topics(words, check=False))
        self.assertEqual(self.replicas("pay-in"), [[1, 2]] * 3)
        self.must("yakt guard-rails set --min-replication-factor off", "yakt guard-rails unprotect 'pay-*'")

    def wait_until_known(self, topic):
        """Kafka's tool first looks a topic up, at any broker."""
        for broker in self.brokers.values():
            broker.wait_for(f"Created log for partition {topic}-0")

    def history(self):
        self.topics("--create --topic brief --replication-factor 2 --config retention.ms=1000000")
        self.wait_until_known("brief")
        self.admin("ConfigCommand", "--alter --topic brief --add-config retention.ms=2000000")
        self.topics("--delete --topic brief")
        entries = self.json("yakt history --topic brief")["entries"]
        self.assertEqual([it["action"] for it in entries], ["delete_topic", "alter_configs", "create_topic"])
        self.assertEqual({(it["via"], it["address"]) for it in entries}, {("broker", "127.0.0.1")})
        self.assertEqual(entries[1]["changes"], [{"field": "retention.ms", "before": "1000000", "after": "2000000"}])

    def loss(self):
        """Broker 2 stops for good, when it alone has the last message of `ahead`."""
        first, second = self.brokers.values()
        for topic in ("big", "both", "pay-in"):
            self.must(f"yakt topics delete {topic}")
        for topic, replicas, minimum in [
            ("strict", [1, 2], 2),
            ("lax", [1, 2], 1),
            ("single", [1], 2),
            ("lost", [2], 1),
        ]:
            self.create(topic, replicas, {"min.insync.replicas": minimum})
            self.brokers[replicas[0]].send(topic)
        # A throttle keeps the new replica of `ahead` outside the ISR.
        self.create_filled("ahead", 2)
        self.must("yakt topics replicate ahead --replication-factor 2 --throttle 2KB --detach")
        until("the copy begins", lambda: self.stored_bytes(first.number, "ahead"))
        effects = {it["topic"]: it["effect"] for it in self.get("/can_stop_brokers?brokers=2")["partitions"]}
        second.stop()
        self.wait_until_current(first)
        self.assertEqual(effects, {"strict": "belowMinIsr", "lost": "offline", "ahead": "offline"})

    def minimum(self):
        errors = {topic: wire.produce(self.brokers[1].addr, topic) for topic in ("strict", "lax", "single")}
        self.assertEqual(errors, {"strict": wire.NOT_ENOUGH_REPLICAS, "lax": 0, "single": 0})
        self.assertEqual([topic for topic in errors if self.partitions(topic)[0].get("belowMinIsr")], ["strict"])
        self.assertEqual(self.get("/describe_health")["belowMinIsr"], 1)
        self.assertIn("strict", self.must("yakt partitions list --below-min-isr"))

    def repair(self):
        survivor = self.brokers[1]
        until("the broker counts as lost", lambda: self.get("/plan_repair?brokers=2"))
        self.assertIn("--yes", self.refusal("yakt brokers repair 2 </dev/null"))
        self.assertEqual([self.leader_of(topic) for topic in ("lost", "ahead")], [None, None])
        self.must("yakt brokers repair 2 --yes")
        for topic in ("lost", "ahead"):
            survivor.send(topic)
        self.assertEqual(survivor.offsets("lost"), (0, 1))
        self.assertIn(survivor.offsets("ahead")[1], range(2, MESSAGES))
        for topic in ("lost", "ahead"):
            self.nodes[1].wait_for(f'unclean election partition="{topic}-0"')


class Repair(OperationsCase):
    flags = ("--kafka-release", "3.9")

    @slow
    def test_the_longest_log_leads_and_every_partition_takes_writes(self):
        self.start_nodes(1, session_ms=9000)
        self.brokers = {number: self.broker(number, it) for number, it in enumerate([USUAL, "3.9.2", USUAL], 1)}
        short, long, lost = self.brokers.values()
        for broker in (short, long, lost):
            broker.wait()
        self.post("/create_topic", {"name": "many", "assignments": [[3]] * 20})
        self.create("t", [3, 1, 2])
        for end in (short.stop, long.stop, lost.kill):
            lost.send("t")
            end()
        for broker in (short.start(), long.start()):
            broker.wait()
        until("the lost broker is fenced", lambda: self.status(3) == "FENCED")

        self.assertIn("repaired 21 partitions", self.must("yakt brokers repair 3 --yes"))
        self.assertEqual(self.leader_of("t"), 2)
        self.assertEqual(long.offsets("t"), (0, 2))
        Traffic(self, [short, long], "many").finish()
        self.assertNotIn("sizesNote", self.json("yakt topics replicate t --replication-factor 2"))
        self.assertEqual(self.replicas("t"), [[1, 2]])
        self.must("yakt brokers remove 3", "yakt health")
        self.assert_no_faults(short, long)
