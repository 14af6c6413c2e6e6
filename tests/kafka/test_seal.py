"""A takeover proves that no voter of Kafka can lead again, whatever was cut off its log."""

import os
import re
import shutil
import signal
import time
from pathlib import Path

import wire
from firewall import FirewallCase
from harness import MARKS, PROGRAM, run, slow, until
from migration import MigrationCase


class SealCase(FirewallCase):
    session_ms = 120_000

    def start_with_a_deaf_voter(self, release):
        """Kafka cuts 21,000 records off the log of its former leader, which this returns."""
        # The leader must not resign before it has written them.
        self.start_gated(release, further="controller.quorum.fetch.timeout.ms=5000")
        deaf = self.kafka_leader()
        log = max((deaf.directory / "__cluster_metadata-0").glob("*.log"))
        size = log.stat().st_size + 21_000 * 50
        self.bar([deaf], self.controllers)
        self.bar([*self.controllers, *self.brokers], [deaf])
        for _ in range(3):
            self.addCleanup(wire.begin_quotas(deaf.controller_addr, f"lost-{next(MARKS)}", 7000).close)
        until("the leader has the records", lambda: log.stat().st_size > size)
        until("the others elect", lambda: self.kafka_leader() is not deaf)
        self.heal()
        deaf.wait_for("Truncated to offset")
        self.create_in_kafka(next(MARKS), self.brokers)
        self.wait_until_ready("takeover")
        return deaf

    def has_read_the_seal(self, server):
        return re.findall(r"Latest set of voters is \D*(\d+)", server.output())[-1:] == ["3001"]

    def assert_no_election_without_the_nodes(self):
        begins = [len(it.output()) for it in self.controllers]
        self.nodes[1].child.send_signal(signal.SIGSTOP)
        time.sleep(12)  # A voter would stand after at most 7 s.
        self.nodes[1].child.send_signal(signal.SIGCONT)
        for controller, begin in zip(self.controllers, begins, strict=True):
            self.assertNotIn("transition to Leader", controller.output()[begin:])
        self.create_in_kafka(next(MARKS), self.brokers)
        self.assert_no_faults(*self.servers.values())

    def wait_for_proofs(self):
        until("all voters are proven", lambda: all(it.get("sealed") for it in self.migration()["controllers"]))
        self.assertTrue(all(map(self.has_read_the_seal, self.controllers)))


class DeafVoter(SealCase):
    def test_the_seal_grows_until_it_is_read_on_4_4(self):
        self.take_over("4.4.0")

    @slow
    def test_the_seal_grows_until_it_is_read_on_3_9(self):
        self.take_over("3.9.2")

    def take_over(self, release):
        deaf = self.start_with_a_deaf_voter(release)
        self.expect("takeover --yes", 0, "YAKt controls the cluster")
        self.wait_for_proofs()
        self.assertRegex(self.nodes[1].output(), rf"controller={deaf.number} .*Missed")
        self.assert_no_election_without_the_nodes()
        self.wait_until_healthy()


@slow
class SilentVoter(SealCase):
    def test_a_deaf_voter_that_sleeps_through_the_takeover_cannot_win(self):
        deaf = self.start_with_a_deaf_voter("3.9.2")
        deaf.child.send_signal(signal.SIGSTOP)
        self.expect("takeover --yes", 0, "YAKt controls the cluster")
        others = ",".join(str(it.number) for it in self.controllers if it is not deaf)
        self.expect(f"handback --yes --controllers {others}", 1, f"add --stopped {deaf.number}")
        # It can fetch, but cannot be probed.
        self.bar([self.nodes[1]], [deaf])
        deaf.child.send_signal(signal.SIGCONT)
        self.assertIn(f"--stopped {deaf.number}", self.problem("unproven_seal"))
        self.assertFalse(self.has_read_the_seal(deaf))
        self.expect(f"takeover --stopped {deaf.number}", 1, "it has not stopped")
        self.assert_no_election_without_the_nodes()
        self.heal()
        self.wait_for_proofs()
        self.assert_no_election_without_the_nodes()

    def test_a_confirmed_end_lets_a_handback_leave_a_voter_out(self):
        self.start_gated()
        self.controllers[2].kill()
        self.wait_until_ready("takeover")
        self.expect("takeover --yes", 0, "YAKt controls the cluster")
        self.expect("handback --controllers 0,1 --stopped 9", 1, "9 is the id of neither")
        # None of these three commands stores its confirmation.
        self.expect("handback --controllers 0,1,7 --stopped 2", 1, "Nothing was changed")
        status, output = self.answer("n", "handback --controllers 0,1 --stopped 2")
        self.assertRegex(f"{status} {output}", r"(?s)^1 .*controller 2: left out while silent.*Return the lead.*nothing was changed")
        self.expect("handback --controllers 0,1 --stopped 2 --dry-run", 0, "all checks passed")
        self.expect("handback --controllers 0,1 --yes", 1, "add --stopped 2")
        self.expect("retire 2", 0, "no signpost among 2")
        self.expect("handback", 1, "add --stopped 2")
        self.expect("handback --stopped 2", 0, "Kafka's controllers lead")

    def test_a_firewall_that_rejects_both_ways_proves_no_end(self):
        self.start_gated()
        hidden = next(it for it in self.controllers if it is not self.kafka_leader())
        self.gates[hidden].reject([*self.servers.values(), self.nodes[1]])
        self.bar([hidden], [self.nodes[1]])
        self.expect("takeover --yes", 0, "YAKt controls the cluster")
        others = ",".join(str(it.number) for it in self.controllers if it is not hidden)
        self.expect(f"handback --controllers {others}", 1, f"add --stopped {hidden.number}")
        hidden.kill()
        self.expect(f"handback --controllers {others} --stopped {hidden.number}", 0, "Kafka's controllers lead")


@slow
class FormattedVoter(SealCase):
    """The only controller of a cluster at the levels of Kafka 4.0."""

    format_flags = ("--release-version", "4.0")
    settings_of = MigrationCase.settings_of

    def format_again(self, *flags, is_static=False):
        self.start_kafka("4.3.1", voters=[0], brokers=[5], is_static=is_static)
        self.create_in_kafka("orders", self.brokers)
        self.start_shadow(1)
        self.wait_for_controllers([1])
        self.wait_until_ready("takeover")
        self.expect("takeover --yes", 0, "YAKt controls the cluster")
        controller = self.controllers[0]
        controller.kill()
        shutil.rmtree(controller.directory)
        self.start_servers(controller.format(*flags))
        return controller

    def assert_hands_back(self):
        self.wait_until_healthy()
        self.wait_until_ready("handback")
        self.expect("handback", 0, "Kafka's controllers lead")
        self.create_in_kafka(next(MARKS), self.brokers)
        route = ["--bootstrap-controller", self.controllers[0].controller_addr]
        self.assertRegex(self.tool("FeatureCommand", *route, "describe"), r"FinalizedVersionLevel: 4\.0-IV3")
        self.assert_no_faults(*self.brokers)

    def test_a_standalone_one_is_refused_until_it_begins_a_new_log(self):
        controller = self.format_again("--standalone")
        self.assertIn("controller 0", self.problem("foreign_log"))
        self.restart_node(self.nodes[1])
        until("it has the cluster's later records", lambda: self.has_read_the_seal(controller))
        self.expect("handback", 1, "controller 0: .*directory id.*metadata.version is at level 30, not 25")
        self.expect("retire 0", 1, "log of another quorum")
        controller.kill()
        (controller.directory / "__cluster_metadata-0").rename(self.folder / "aside")
        self.start_servers(controller)
        self.assert_hands_back()

    def test_a_static_one_is_refused_although_its_levels_are_equal(self):
        controller = self.format_again(*self.format_flags, is_static=True)
        self.assertIn("controller 0", self.problem("foreign_log"))
        until("it has the cluster's later records", lambda: self.has_read_the_seal(controller))
        self.expect("handback", 1, "controller 0: .*quorum of its own")

    def test_one_without_initial_controllers_is_accepted(self):
        self.format_again("--no-initial-controllers")
        self.assert_hands_back()


@slow
class ReleasedSeal(SealCase):
    def take_over_with_the_release(self):
        self.program = Path(os.environ["YAKT_RELEASES"], "0.4.0", "yakt")
        deaf = self.start_with_a_deaf_voter("3.9.2")
        self.expect("takeover --yes", 0, "leading")
        self.create_in_kafka(next(MARKS), self.brokers)
        self.assertFalse(self.has_read_the_seal(deaf))
        self.nodes[1].command[0] = PROGRAM
        return deaf

    def test_an_upgrade_seals_the_voter_that_0_4_0_has_missed(self):
        deaf = self.take_over_with_the_release()
        deaf.child.send_signal(signal.SIGSTOP)
        self.create_in_kafka(next(MARKS), self.brokers)
        self.restart_node(self.nodes[1])
        self.expect("takeover --yes", 1, f"controller {deaf.number} .* could become a second leader")
        self.expect(f"retire {deaf.number}", 1, "without having read the seal")
        deaf.child.send_signal(signal.SIGCONT)
        self.wait_for_proofs()
        self.assert_no_election_without_the_nodes()
        self.wait_until_healthy()

    def start_two_quorums(self):
        deaf = self.take_over_with_the_release()
        self.create_in_kafka("orders", self.brokers)
        self.brokers[0].send("orders")
        self.nodes[1].kill()
        until("the deaf voter leads", lambda: self.kafka_leader() is deaf)
        self.restart_node(self.nodes[1])
        self.assertRegex(self.problem("rival_quorum"), rf"controller {deaf.number} leads a second quorum.*so stop ")
        self.expect("takeover --yes", 1, "second quorum")
        self.assert_no_faults(*self.controllers)
        for controller in self.controllers:
            controller.kill()

    def assert_one_quorum_has_the_message(self):
        self.create_in_kafka(next(MARKS), self.brokers)
        self.assertEqual(self.brokers[0].offsets("orders"), (0, 1))
        self.assert_no_faults(*self.brokers)

    def test_a_rival_is_named_and_the_nodes_go_on_without_it(self):
        self.start_two_quorums()
        broker = self.brokers[0]
        broker.kill()
        (broker.directory / "__cluster_metadata-0").rename(self.folder / "aside")
        self.settings = re.sub("controller.quorum.voters.*", "", self.settings)
        broker.configure("broker", f"controller.quorum.bootstrap.servers={self.addr(1, 3)}")
        until("its session is over", lambda: self.status(5) == "FENCED", 180)
        self.start_servers(broker)
        self.expect("retire 0,1,2", 1, "without having read the seal")
        self.expect("takeover --stopped 0,1,2", 0, "leading")
        self.expect("retire 0,1,2", 0, "no signpost")
        self.assert_one_quorum_has_the_message()
        self.wait_until_healthy()

    def test_a_rescue_ends_two_quorums(self):
        self.start_two_quorums()
        node, data = self.nodes[1], self.folder / "rescued"
        node.kill()
        run([PROGRAM, "kafka", "import", *(it.directory for it in self.servers.values()), "--data", data, "--yes"])
        addrs = ["--kafka", self.controllers[0].controller_addr, "--kafka-advertise", f"127.0.0.1:{self.port + 90}"]
        node.command = [PROGRAM, "node", "-i", "1", "-a", self.addr(1), "--data", str(data), *addrs]
        node.start()
        self.assert_one_quorum_has_the_message()
