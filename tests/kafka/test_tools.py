"""Kafka's tools and clients work, through a broker and with --bootstrap-controller."""

import json
import os
import subprocess

from harness import CONFIGS, HERE, PROGRAM, ROOT, TOOLS, Case, tool, until

MOVES = TOOLS + "reassign.ReassignPartitionsCommand"


class Tools(Case):
    def test_the_tools_manage_the_cluster(self):
        self.start_nodes(3)
        brokers = [self.broker(1, "4.3.1", has_static_voters=True), self.broker(2, "4.4.0")]
        for broker in brokers:
            broker.wait()
        self.server = ["--bootstrap-server", brokers[0].addr]
        self.controller = ["--bootstrap-controller", self.addr(2, 2)]
        for check in (self.topics, self.configs, self.moves, self.features, self.quorum):
            with self.subTest(check.__name__):
                check()
        self.assertIn("read [committed]", tool(HERE / "Clients.java", brokers[0].addr, "orders"))
        tool(TOOLS + "TopicCommand", *self.server, "--delete", "--topic", "orders")
        self.assertEqual(self.ask("GET", "/describe_topic/orders")[0], 404)
        self.assertEqual(self.ask("DELETE", "/unregister_broker/2")[1]["code"], "harms_kafka")
        brokers[1].stop()
        tool(TOOLS + "ClusterTool", "unregister", *self.server, "--id", 2)
        self.assertEqual(self.get("/get_broker_by_id/2")["fields"]["brokerStatus"], "CLOSED")
        self.assert_no_faults(*brokers)

    def topics(self):
        topics = [TOOLS + "TopicCommand", *self.server, "--topic", "orders"]
        tool(*topics, "--create", "--replica-assignment", "1", "--config", "retention.ms=1000000")
        self.assertIn("already exists", tool(*topics, "--create", check=False))
        tool(*topics, "--alter", "--partitions", 3)
        self.assertRegex(tool(*topics, "--describe"), "PartitionCount: 3.*retention.ms=1000000")

    def configs(self):
        for route, entity, config in [
            (self.server, ["topics", "--entity-name", "orders"], "compression.type=zstd"),
            (self.server, ["brokers", "--entity-name", "1"], "listener.name.plaintext.max.connections=500"),
            (self.server, ["groups", "--entity-name", "readers"], "consumer.session.timeout.ms=50000"),
            (self.server, ["client-metrics", "--entity-name", "all"], "interval.ms=5000"),
            (self.controller, ["brokers", "--entity-default"], "log.cleaner.backoff.ms=20000"),
        ]:
            tool(CONFIGS, *route, "--entity-type", *entity, "--alter", "--add-config", config)
            describe = [CONFIGS, *route, "--entity-type", *entity, "--describe"]
            until(f"{config} is shown", lambda d=describe, c=config: c in tool(*d), seconds=20)

    def moves(self):
        plan = self.folder / "plan.json"
        plan.write_text(
            json.dumps({"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [2, 1]}]})
        )
        tool(MOVES, *self.server, "--reassignment-json-file", plan, "--execute", "--throttle", 1_000_000)
        self.wait_in_sync("orders")
        verified = tool(MOVES, *self.server, "--reassignment-json-file", plan, "--verify")
        self.assertRegex(verified, "(?s)is completed.*Clearing broker-level throttles")
        tool(MOVES, *self.controller, "--reassignment-json-file", plan, "--cancel")
        self.assertIn("No partition reassignments", tool(MOVES, *self.controller, "--list"))
        tool(TOOLS + "LeaderElectionCommand", *self.server, "--election-type", "preferred", "--all-topic-partitions")
        self.assertEqual(
            self.partitions("orders")[0]["leader"], self.get("/get_broker_by_id/2")["fields"]["internalUUID"]
        )

    def features(self):
        features = TOOLS + "FeatureCommand"
        levels = ["--feature", "metadata.version=29", "--feature", "share.version=1", "--feature", "streams.version=1"]
        tool(features, *self.server, "upgrade", *levels)
        described = tool(features, *self.controller, "describe")
        self.assertRegex(described, r"(?s)FinalizedVersionLevel: 4.2-IV1.*share.version[^\n]*FinalizedVersionLevel: 1")
        refusal = tool(features, *self.controller, "upgrade", "--feature", "metadata.version=33", check=False)
        self.assertIn("broker 1 does not support", refusal)

    def quorum(self):
        for route in (self.server, self.controller):
            status = tool(TOOLS + "MetadataQuorumCommand", *route, "describe", "--status")
            self.assertRegex(status, rf'(?s){self.cluster_id}.*CurrentVoters:.*"id": 3003.*CurrentObservers:.*"id": 2')

    def test_the_example_sends_and_reads_a_message(self):
        settings = {**os.environ, "YAKT": PROGRAM, "PORT": str(self.port - 1000)}
        done = subprocess.run([ROOT / "examples/kafka/run"], env=settings, capture_output=True, text=True, check=False)
        self.assertIn("hello from Kafka on YAKt", done.stdout, done.stderr)
        self.assertEqual(done.returncode, 0)
