"""Kafka's controllers store texts as people type them."""

import wire
from harness import PROGRAM, Process, run, slow, until
from migration import MigrationCase
from support.codec import BROKER, TOPIC


class Inherited(MigrationCase):
    @slow
    def test_inherited_values_count_as_they_do_in_kafka(self):
        self.start_kafka("4.3.1", voters=[0], further="min.insync.replicas=2")
        first, second = self.brokers
        values = {
            "padded": ("min.insync.replicas", "1 "),
            "capital": ("unclean.leader.election.enable", "True"),
            "spaced": ("unclean.leader.election.enable", "true "),
        }
        for topic, (name, value) in values.items():
            self.create_in_kafka(topic, self.brokers)
            wire.set_config(first.addr, TOPIC, topic, "min.insync.replicas", "1")
            wire.set_config(first.addr, TOPIC, topic, name, value)
        self.start_shadow(1, "--kafka-properties", self.controllers[0].file)
        self.wait_until_ready("takeover")
        run(self.kafka_command("takeover", "--yes"))
        self.assertIn('topic spaced is "true ", which counts as false', self.yakt("health", check=False))

        second.stop()
        for _ in range(10):
            first.send("padded")
        first.stop()
        self.start_servers(second)
        until("an unclean election is held", lambda: self.leader_of("capital") == second.number)
        self.assertEqual([self.leader_of(it) for it in ("padded", "spaced")], [None, None])
        self.start_servers(first)
        self.wait_in_sync("padded")
        self.assertEqual(first.offsets("padded"), (0, 10))
        self.assert_no_faults(*self.brokers)

    def test_no_stored_text_prevents_a_rescue(self):
        self.start_with_odd_rack("4.3.1")
        self.rescue_odd_configs()

    @slow
    def test_no_feature_that_was_turned_off_prevents_a_rescue(self):
        self.start_with_odd_rack("3.9.2")
        self.tool("FeatureCommand", "--bootstrap-server", self.brokers[0].addr, "disable", "--feature", "no such one")
        self.rescue_odd_configs()

    def start_with_odd_rack(self, release):
        self.start_kafka(release, voters=[0], brokers=[5], further=r"broker.rack=east\twing")

    def rescue_odd_configs(self):
        broker, controller = self.servers[5], self.servers[0]
        for name, value in ("once set", "1"), ("once set", None), ("still set", "a-secret"), ("n" * 300, "1"):
            wire.set_config(broker.addr, BROKER, "", name, value)
        wire.set_config(broker.addr, BROKER, "05", "log.retention.ms", "864000000")
        self.create_in_kafka("kept", [broker])
        broker.send("kept")
        controller.kill()

        data = ["--data", self.folder / "node-1"]
        said = run([PROGRAM, "kafka", "import", broker.directory, controller.directory, *data, "--yes"])
        for omission in '"still set" of all brokers', "nnn", 'of broker "05"', "Broker 5 loses a part of its rack":
            self.assertIn(omission, said)
        self.assertNotRegex(said, "once set|a-secret")
        command = [PROGRAM, "node", "-i", 1, "-a", self.addr(1), *data, "--kafka", controller.controller_addr]
        self.nodes[1] = Process(self, "node-1", command).start()
        self.wait_until_current(broker)
        broker.send("kept")
        self.assertEqual(broker.offsets("kept"), (0, 2))
        self.assert_no_faults(broker)
