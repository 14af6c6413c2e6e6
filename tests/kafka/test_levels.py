"""A cluster rises from Kafka 3.9 to 4.4, and then has the features of that release."""

import wire
from harness import (
    AUTHORIZER,
    AUTHORIZER_FLAGS,
    LEVELS_4_4,
    TOOLS,
    USUAL,
    Process,
    java,
    tool,
    until,
)
from manual import ManualCase


class Levels(ManualCase):
    cluster_id = "an odd id.1"

    def test_a_cluster_of_3_9_rises_to_4_4(self):
        self.flags = ["--kafka-release", "3.9", *AUTHORIZER_FLAGS]
        self.start_nodes(1)
        self.only = self.broker(1, "3.9.2", further=f"{AUTHORIZER}\nmetadata.log.max.snapshot.interval.ms=1000")
        self.only.wait()
        self.server = ["--bootstrap-server", self.only.addr]
        self.assertEqual(self.levels(), {"kraft.version": 1, "metadata.version": 21})
        self.create("t", [1])
        self.only.send("t")
        self.assertIn("broker 1 does not support", self.yakt("features", "set", "metadata.version", 25, check=False))

        self.only.stop()
        self.only.release = USUAL
        self.only.start().wait()
        self.assertIn("UnsupportedVersionException", self.deny_loopback(check=False))
        self.must(*self.block("raise", "kafka/features"))
        self.assertEqual(self.levels(), LEVELS_4_4)
        self.only.send("t")
        self.assertEqual(self.only.offsets("t"), (0, 2))
        self.assertLessEqual({38, 39, 40, 80, 81}, wire.api_keys(self.only.addr))
        for check in (self.ranges, self.observer, self.cordon, self.idle_snapshots):
            with self.subTest(check.__name__):
                check()
        self.assert_no_faults(self.only)

    def deny_loopback(self, check=True):
        rule = ["--topic", "t", "--deny-principal", "User:*", "--deny-host", "127.0.0.0/8"]
        operations = ["--operation", "Write", "--operation", "Delete"]
        return tool(TOOLS + "AclCommand", *self.server, "--add", *rule, *operations, check=check)

    def ranges(self):
        acls = [TOOLS + "AclCommand", *self.server, "--add", "--allow-principal", "User:*"]
        tool(*acls, "--topic", "t")
        # Without an ACL of its own, the cluster allows everybody to delete every topic.
        operations = ("ClusterAction", "Alter", "AlterConfigs")
        tool(*acls, "--cluster", *(f"--operation={it}" for it in operations))
        self.only.send("t")
        self.deny_loopback()
        self.wait_until_current(self.only)
        self.assertEqual(wire.produce(self.only.addr, "t"), wire.TOPIC_AUTHORIZATION_FAILED)
        refusal = tool(TOOLS + "TopicCommand", *self.server, "--delete", "--topic", "t", check=False)
        self.assertIn("TopicAuthorizationException", refusal)
        self.assertEqual(self.ask("GET", "/describe_topic/t")[0], 200)

    def observer(self):
        def registered():
            return [it["id"] for it in self.get("/describe_kafka").get("registeredControllers", [])]

        file = self.folder / "controller.properties"
        file.write_text(f"""
            process.roles=controller
            node.id=100
            listeners=CONTROLLER://{self.addr(2, 2)}
            controller.listener.names=CONTROLLER
            controller.quorum.bootstrap.servers={self.addr(1, 2)}
            log.dirs={self.folder}/controller
        """)
        tool("kafka.tools.StorageTool", "format", "-t", self.cluster_id, "-c", file, "--no-initial-controllers")
        controller = Process(self, "controller", [*java(USUAL, "info"), "kafka.Kafka", file]).start()
        until("it reads its registration", lambda: "Our registration has been persisted" in controller.output())
        self.assertEqual(registered(), [100])
        self.create("observed", [1])
        until("it replays a topic", lambda: "TopicRecord for topic observed" in controller.output())
        self.assert_no_faults(controller)
        controller.kill()
        tool(TOOLS + "ClusterTool", "unregister-controller", *self.server, "--id", 100)
        self.assertEqual(registered(), [])

    def cordon(self):
        def can_place():
            topic = {"name": "placed", "partitions": 1, "replicationFactor": 1}
            return self.ask("POST", "/create_topic?validateOnly=true", topic)[0] < 300

        self.assertTrue(can_place())
        self.must(*self.block("cordon", "kafka/disks"))
        until("the broker takes no replica", lambda: not can_place())
        self.assertEqual(len(self.get("/get_broker_by_id/1")["fields"]["cordonedLogDirs"]), 1)
        self.yakt("configs", "reset", "broker:1", "cordoned.log.dirs")
        until("the broker takes replicas again", can_place)

    def idle_snapshots(self):
        def newest():
            return max(self.only.directories[0].glob("__cluster_metadata-0/*.checkpoint"))

        # The last change may still cause the first one.
        for _ in range(2):
            before = newest()
            until("the idle broker takes a snapshot", lambda b=before: newest() > b)
