"""Firewalls and wrong addresses during a switch, and after it."""

import re
import signal
import time

import wire
from firewall import FirewallCase
from harness import MARKS, slow, until


class AbsentBroker(FirewallCase):
    def start_with_a_firewall(self):
        self.start_gated(brokers=(5, 6))
        self.create_in_kafka("orders", self.brokers)
        self.brokers[0].send("orders")
        self.bar(self.brokers[:1], self.nodes.values())

    def test_the_nodes_hand_back_and_no_message_is_lost(self):
        self.start_with_a_firewall()
        cut, before, count = self.brokers[0], until("the shadow has it", lambda: self.partitions("orders")), 1
        self.expect("takeover --yes --stopped 5", 1, "Nothing was changed.*broker 5: it has not stopped")
        self.assertEqual(self.migration()["phase"], "shadow")
        # The nodes need no command for that.
        command = self.begin("takeover")
        until("broker 6 arrives", lambda: self.migration()["absentBrokers"] == [5])
        command.kill()
        command = self.begin("takeover")
        self.assertIn("broker 5 has not arrived", self.problem("absent_broker"))
        for words in ("brokers drain 6 --yes", "kafka retire 0 --yes", "features set group.version 0"):
            self.assertIn("still waits for broker 5", self.yakt(*words.split(), check=False))
        self.create("both", [5, 6])
        self.create("alone", [5])
        self.assertEqual([self.leader_of("both"), self.leader_of("alone")], [6, None])
        while command.runs():
            self.assertEqual(wire.produce(cut.addr, "orders", acks=(1, -1)[count % 2]), 0)
            count += 1
            time.sleep(0.1)
        self.assertEqual(command.child.returncode, 1)
        self.assertIn("broker 5 did not arrive", command.output())
        cut.send("alone")
        self.assertEqual(self.partitions("orders"), before)

        self.heal()
        self.wait_until_ready("takeover")
        self.expect("takeover --yes", 0, "YAKt controls the cluster")
        cut.stop()
        until("the follower has every message", lambda: self.brokers[1].offsets("orders") == (0, count))
        self.assert_no_faults(*self.servers.values())

    @slow
    def test_without_a_handback_a_broker_is_fenced_only_after_its_confirmed_end(self):
        self.start_with_a_firewall()
        cut, count = self.brokers[0], 1
        self.controllers[2].kill()
        self.wait_until_ready("takeover")
        self.expect("takeover --yes", 1, "cannot hand back .*controller 2.*do not fence it.*--stopped 5")
        self.expect("takeover --stopped 5", 1, "broker 5: it has not stopped.*accepts connections")
        cut.child.send_signal(signal.SIGSTOP)
        self.expect("takeover --stopped 5", 1, "broker 5: it has not stopped")
        cut.child.send_signal(signal.SIGCONT)
        # This outlasts many sessions, and the two minutes after which release 0.5.0 fences.
        for _ in range(125):
            self.assertEqual(wire.produce(cut.addr, "orders", acks=1), 0)
            count += 1
            time.sleep(1)
        self.assertEqual((self.status(5), self.leader_of("orders")), ("ALIVE", 5))
        self.assertIn("--stopped 5", self.problem("absent_broker"))
        cut.send("orders")
        cut.kill()
        self.expect("takeover --stopped 5", 0, "YAKt controls the cluster")
        self.assertEqual(self.status(5), "FENCED")
        until("the follower has every message", lambda: self.brokers[1].offsets("orders") == (0, count + 1))


class SecuredAbsentBroker(FirewallCase):
    is_secured = True

    def settings_of(self, number):
        # The nodes could ask this listener.
        return re.sub(r"(advertised.listeners=.*)PLAINTEXT://[^,]*,", r"\1", super().settings_of(number))

    @slow
    def test_the_nodes_find_a_broker_at_a_listener_with_tls_and_sasl(self):
        self.start_gated()
        self.expect("takeover --yes --stopped 5", 1, f"broker 5: .*{self.brokers[0].secured_addr} accepts")


@slow
class WrongAddress(FirewallCase):
    def advertise(self, node, addr):
        command = self.nodes[node].command
        command[command.index("--kafka-advertise") + 1] = addr
        self.restart_node(self.nodes[node])

    def test_it_is_named_and_its_node_passes_the_lead_on(self):
        self.start_gated(nodes=3)
        self.create_in_kafka("orders", self.brokers)
        self.advertise(2, self.addr(3, 3))
        self.assertRegex(self.problem("wrong_address"), "node 2: .*another process answers")
        self.expect("takeover --yes", 1, "node 2: .*--kafka-advertise")
        self.advertise(2, self.addr(2, 3))
        self.wait_until_ready("takeover")
        self.expect("takeover --yes", 0, "YAKt controls the cluster")
        before = self.partitions("orders")

        self.advertise(2, self.addr(2, 4))
        self.assertRegex(self.problem("wrong_address"), "node 2: .*cannot connect")
        self.assert_passes_on(2)
        # Only the broker cannot reach this one.
        self.yakt("transfer", "--node", 1)
        self.bar(self.brokers, [self.nodes[3]])
        self.assert_passes_on(3)
        self.assertEqual(self.partitions("orders"), before, "no broker was fenced")

        self.brokers[0].kill()
        self.yakt("transfer", "--node", 2)
        until("a dead broker is fenced after one round", lambda: self.status(5) == "FENCED")
        self.assertNotEqual(self.leader(), 2)

    def assert_passes_on(self, node):
        self.yakt("transfer", "--node", node)
        self.nodes[node].wait_for("passes the lead on")
        self.create_in_kafka(next(MARKS), self.brokers)
        time.sleep(self.session_ms / 1000)  # A leader that hears nothing would fence only then.
        self.assertNotEqual(self.leader(), node)


@slow
class StuckSwitch(FirewallCase):
    session_ms = 120_000

    def test_the_commands_name_the_trouble_and_its_repair(self):
        self.start_gated()
        self.controllers[2].kill()
        until("the checks warn", lambda: "can prevent a fallback" in self.command("takeover", "--dry-run")[1])
        self.bar(self.controllers[1:2], self.nodes.values())
        command = self.begin("takeover")
        command.wait_for("Controller 1 .* does not fetch.* connect to .*Controller 2 .* start it")
        self.heal()
        self.assertEqual(command.child.wait(120), 0, command.output())

        self.bar(self.controllers[2:], self.nodes.values())
        self.controllers[2].start()
        self.assertIn("controller 2 answers, but fetches nothing", self.problem("idle_signpost"))
        self.expect("status", 0, "not fetching")
        self.heal()
        self.wait_until_healthy()

        self.wait_until_ready("handback")
        self.bar(self.controllers, self.controllers)
        status, output = self.command("handback", "--timeout", "15")
        self.assertEqual((status, "Kafka's controllers lead" in output), (1, False), output)
        self.assertIn("be able to connect to each other", output)
        self.heal()
        self.expect("handback", 0, "Kafka's controllers lead")


@slow
class BrokersFiles(FirewallCase):
    session_ms = 30_000

    def test_a_broker_that_died_before_the_seal_starts_and_a_handback_names_its_file(self):
        self.start_gated(further="controller.quorum.fetch.timeout.ms=4000")
        self.create_in_kafka("orders", self.brokers)
        broker = self.brokers[0]
        broker.send("orders")
        self.bar([broker], self.nodes.values())
        command = self.begin("takeover")
        until("the broker knows the leader", lambda: broker.quorum_state()["leaderEpoch"] > 1 << 20)
        broker.kill()
        self.expect("takeover --stopped 5", 0, "YAKt controls the cluster")
        self.assertEqual((self.status(5), command.child.wait(60)), ("FENCED", 0))
        self.heal()
        self.settings = re.sub("controller.quorum.voters.*", "", self.settings)
        broker.configure("broker", f"controller.quorum.bootstrap.servers={self.addr(1, 3)}")
        self.start_servers(broker)
        self.assertIn("transitioning to unattached instead of follower", broker.output())
        self.assertEqual(broker.offsets("orders"), (0, 1))

        self.yakt("guard-rails", "set", "--max-partitions", 4)
        self.wait_until_ready("handback")
        dangers = "warning: broker 5: the file names none of Kafka's voters.*warning: guard rails end"
        self.expect("handback --dry-run", 0, dangers)
        self.expect("handback", 0, dangers)
        until("the status names them", lambda: re.search(dangers, self.command("status")[1], re.DOTALL))
