"""Imports and exports of Kafka's folders, under running brokers."""

import re
import shutil

from harness import HERE, PROGRAM, Process, Traffic, run, slow, tool, until
from kraft import KraftCase, KraftServer

# A rescue skips these numbers.
SKIPPED = re.compile(r"(?:leaderEpoch|partitionEpoch|nextProducerId)=(\d+)")


class Folders(KraftCase):
    def begin(self, release, is_static=False):
        self.start_kafka(release, voters=[0], is_static=is_static)
        self.populate()
        self.traffic = Traffic(self, self.brokers, "orders")
        self.copies = [it.directory for it in self.brokers]

    def start_at_the_old_address(self, *flags):
        command = [PROGRAM, "node", "-i", 1, "-a", self.addr(1), "--data", self.folder / "node-1"]
        self.nodes[1] = Process(self, "node-1", [*command, "--kafka", self.controller_addr(0), *flags]).start()
        self.wait_for_controllers([1])

    def rescue(self, *sources):
        for lost in [*self.controllers, *self.nodes.values()]:
            lost.kill()
        data = self.folder / "node-1"
        if data.exists():
            shutil.rmtree(data)
        run([PROGRAM, "kafka", "import", *sources, "--data", data, "--session-timeout", self.session_ms, "--yes"])
        self.start_at_the_old_address(*["--kafka-properties", self.servers[0].file] * self.is_secured)

    def export(self, name, numbers, *flags):
        """Returns the controllers of a new export, with the settings that the command prints."""
        voters = ",".join(f"{it}@{self.controller_addr(it)}" for it in numbers)
        words = [self.folder / name, "--controllers", voters, "--addr", self.addr(1, 1), "--yes", *flags]
        quorum = re.search(r"controller\.quorum\..*", run([PROGRAM, "kafka", "export", *words]))[0]
        self.controllers = [KraftServer(self, it, "controller") for it in numbers]
        for it in self.controllers:
            it.directory = self.folder / name / str(it.number)
            it.configure("controller", f"controller.quorum.voters=\n{quorum}")
        return self.controllers

    def assert_controlled(self, topic):
        self.create_in_kafka(topic, self.brokers)
        self.traffic.advance()

    def assert_same_metadata(self, original, export):
        """Compares a controller's whole log with a checkpoint."""
        files = [*original.glob("*/*.log"), *export.glob("*/*.checkpoint")]
        before, after = (
            sorted(it for it in image.splitlines() if not it.startswith("RegisterController"))
            for image in tool(HERE / "Image.java", *files).split("image\n")[1:]
        )
        self.assertGreater(len({it.split("(")[0] for it in before}), 7)
        self.assertEqual(*({SKIPPED.sub("", it) for it in image} for image in (before, after)))
        for old, new in zip(SKIPPED.findall(str(before)), SKIPPED.findall(str(after)), strict=True):
            self.assertGreaterEqual(int(new), int(old) + 1000)

    def finish(self):
        self.traffic.finish()
        self.assert_no_faults(*self.brokers, *self.controllers)
        for controller in self.controllers:
            self.assertNotIn("Fencing broker", controller.output())

    def there_and_back(self, release):
        self.begin(release)
        original = self.servers[0].directory
        self.rescue(*self.copies, original)
        until("the brokers follow", lambda: all(it.quorum_state()["leaderId"] == 3001 for it in self.brokers))
        self.assert_same_metadata(original, self.export("unused", [1])[0].directory)
        self.yakt("kafka", "thaw", "--yes")
        self.assert_controlled("rescued")

        # The brokers' files do not name this controller.
        self.start_servers(*self.export("export", [1]))
        self.assert_controlled("exported")
        until("the node is a shadow", lambda: self.get("/get_topic_by_name/exported"))

    def test_brokers_follow_a_rescue_and_then_an_export(self):
        self.there_and_back("4.4.0")
        self.finish()

    @slow
    def test_a_secured_cluster_is_rescued_again_from_the_backup_of_its_shadow(self):
        self.is_secured = True
        self.there_and_back("4.3.1")
        self.yakt("backup", self.folder / "backup")
        self.assertIn("is a shadow", run([PROGRAM, "restore", self.folder / "backup", "--data", self.folder / "drill"]))
        self.rescue(self.folder / "backup", *self.copies)
        self.assert_controlled("again")
        self.finish()

    @slow
    def test_a_stale_folder_deletes_no_topic_and_a_static_quorum_returns(self):
        self.begin("3.9.2", is_static=True)
        stale = shutil.copytree(self.servers[0].directory, self.folder / "stale")
        self.create_in_kafka("late", self.brokers)
        self.brokers[0].send("late")
        self.rescue(stale, "--lost", "5,6")
        self.nodes[1].wait_for("yakt kafka import")
        self.traffic.advance()
        self.rescue(stale, *self.copies)
        self.assert_controlled("rescued")
        self.assertEqual(self.brokers[0].offsets("late"), (0, 1))

        controllers = self.export("export", [0], "--static")
        self.nodes[1].kill()
        self.start_servers(*controllers)
        self.assert_controlled("exported")
        self.finish()

    @slow
    def test_three_controllers_continue_from_the_folders_of_static_brokers(self):
        self.begin("3.9.2", is_static=True)
        lost = self.servers[0]
        lost.kill()
        with self.assertRaisesRegex(AssertionError, "lack the copy of broker 6"):
            self.export("export", [0, 1, 2], "--from", self.copies[0])
        controllers = self.export("export", [0, 1, 2], "--from", *self.copies)
        self.assert_same_metadata(lost.directory, controllers[0].directory)
        self.start_servers(*controllers)
        self.assert_controlled("exported")
        for server in (self.kafka_leader(), self.brokers[0]):
            server.stop()
            server.start().wait()
        self.assert_controlled("restarted")
        self.finish()

    @slow
    def test_a_controller_continues_from_a_stopped_node(self):
        self.begin("4.4.0")
        self.rescue(*self.copies)
        self.assert_controlled("rescued")
        self.nodes[1].kill()
        self.start_servers(*self.export("export", [0], "--from", self.folder / "node-1", *self.copies))
        self.assert_controlled("exported")
        self.finish()

    @slow
    def test_a_combined_node_becomes_a_broker_and_then_takes_both_roles_again(self):
        self.start_kafka(voters=[0], brokers=[0])
        node = self.servers[0]
        self.create_in_kafka("kept", [node])
        node.send("kept")
        self.rescue(node.directory)
        # On its old folder, it would stay a voter, and elect itself.
        (node.directory / "__cluster_metadata-0").rename(self.folder / "old")
        node.configure("broker")
        self.start_servers(node)
        node.send("kept")

        exported = self.export("export", [0], "--combined")[0].directory
        for process in (node, self.nodes[1]):
            process.kill()
        (node.directory / "__cluster_metadata-0").rename(self.folder / "aside")
        node.configure("broker,controller", f"metadata.log.dir={exported}")
        self.start_servers(node)
        self.assertEqual(node.offsets("kept"), (0, 2))
        self.assert_no_faults(node)
