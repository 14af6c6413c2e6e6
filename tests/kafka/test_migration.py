"""YAKt shadows running clusters, takes them over, and hands them back."""

import functools
import os
import re
import shutil
import signal
import subprocess
import threading
import time

import wire
from harness import MARKS, PROGRAM, ROOT, Case, Process, run, slow, until
from kraft import KraftCase, KraftServer
from migration import PAGE, MigrationCase
from relay import Relay


class RoundTrip(MigrationCase):
    """Kafka 4.4.0 with a dynamic quorum, and the commands of the manual."""

    def test_the_migration_works_as_written(self):
        self.start_kafka("4.4.0", voters=(1, 2, 3))
        self.start_load()
        shutil.copy(self.controllers[0].file, self.folder / "controller.properties")
        for node, line in enumerate("\n".join(self.block("shadow", PAGE)).replace("\\\n", "").splitlines(), 1):
            # On loopback, the first node makes no key.
            local = line.replace("--cluster-key cluster.key", "")
            self.nodes[node] = Process(self, f"node-{node}", self.shell(f"exec {local}")).start()
        self.wait_for_controllers([1, 2, 3])
        self.check("shadow")
        self.use_the_shadow()
        self.restore_the_backup()
        watch = Process(self, "watch", [PROGRAM, "watch", "--addr", self.addr(1, 1)]).start()
        watch.wait_for("orders")
        self.create_in_kafka("watched", self.brokers)
        watch.wait_for("watched")

        self.wait_until_ready("takeover")
        self.must(*self.block("takeover", PAGE))
        self.check("leading")
        self.create("by-yakt", [5])
        self.brokers[0].send("by-yakt")
        watch.wait_for("by-yakt")
        self.assertNotIn("-secret", watch.output())
        self.outlast_a_session()
        self.wait_until_healthy()
        self.kill_leader()

        self.wait_until_ready("handback")
        self.must(*self.block("handback", PAGE))
        self.check("shadow")
        self.assert_refuses_changes()
        self.outlast_a_session()
        self.switch("takeover")
        self.assertEqual(self.brokers[0].offsets("by-yakt"), (0, 1))
        self.finish()

    def assert_refuses_changes(self):
        for node in self.nodes:
            status, problem = self.ask("POST", "/create_topic", {"name": "refused", "assignments": [[5]]}, node)
            self.assertEqual((status, problem["code"]), (409, "not_in_control"))

    def use_the_shadow(self):
        self.wait_until_healthy()
        shown = self.must(*self.block("look", PAGE))
        self.assertRegex(shown, rf"(?s){self.cluster_id}.*shadow.*orders")
        self.assertEqual([self.status(5), self.status(6)], ["ALIVE"] * 2)
        self.assertEqual(self.partitions("moving")[0]["addingReplicas"], [6])
        self.assertNotIn("deleted", self.topics())
        self.assert_refuses_changes()

    def restore_the_backup(self):
        for node, process in self.nodes.items():
            process.kill()
            shutil.rmtree(self.folder / f"yakt-data/node-{node}")
        self.must("yakt restore kafka.backup")
        for process in self.nodes.values():
            process.start()
        self.wait_for_controllers([1, 2, 3])
        self.check("shadow")


@slow
class CombinedMigration(MigrationCase):
    """Kafka 3.9.2 with a static quorum. Two of its three voters are also the brokers."""

    session_ms = 30_000

    def test_combined_nodes_switch_and_end_as_plain_brokers(self):
        self.start_kafka("3.9.2", voters=(1, 2, 3), brokers=(1, 2), is_static=True, further="num.partitions=3")
        self.start_load()
        for node in (1, 2, 3):
            self.start_shadow(node)
        self.wait_for_controllers([1, 2, 3])
        absent = self.controllers[2]
        absent.kill()
        self.check("shadow")
        self.switch("takeover")
        self.admin("TopicCommand", "--create --topic by-default")
        self.assertEqual(len(self.partitions("by-default")), 3)
        # This voter has missed the seal, so it may stand in ever higher epochs.
        self.start_servers(absent)
        self.outlast_a_session()
        self.kill_leader()
        self.restart(self.brokers[0])

        self.switch("handback")
        self.outlast_a_session()
        self.restart(self.brokers[1])
        self.switch("takeover")
        self.retire_the_signposts()
        self.kill_leader()
        self.finish()

    def retire_the_signposts(self):
        self.assertNotEqual(self.attempt(*self.block("retire", PAGE))[0], 0)
        for broker in self.brokers:
            settings = re.sub("controller.quorum.voters.*", "", self.settings)
            self.settings = settings + "\n".join(self.block("broker", PAGE))
            broker.configure("broker")
            self.restart(broker)
        self.wait_until_ready("retire", "1,2,3")
        self.must(*self.block("retire", PAGE))
        self.controllers[2].kill()


@slow
class InterruptedMigration(MigrationCase):
    """Kafka 4.4.0 with a static quorum, and five nodes behind relays."""

    # The frozen broker must stay within its session.
    session_ms = 90_000

    def test_switches_end_without_their_leader_and_a_lagging_broker_misses_nothing(self):
        self.start_kafka("4.4.0", is_static=True)
        self.start_load()
        self.is_blocked, self.fatal_phase, self.relaying = False, None, threading.Lock()
        for node in range(1, 6):
            port = self.port + 10 * node
            Relay(self, port + 3, port + 2, on_answer=functools.partial(self.pass_on, node))
            self.start_shadow(node, "--kafka-advertise", self.addr(node, 3))
        self.wait_for_controllers(self.nodes)
        # It joins last, so the clients' partitions and coordinators are on the other brokers.
        lagging = KraftServer(self, 7, "broker").format()
        self.start_servers(lagging)
        self.brokers.append(lagging)
        self.guard(lagging)
        self.check("shadow")
        self.fall_back_behind_a_firewall()
        for self.reaches_a_voter in (True, False):
            self.interrupt("takeover", "sealing", "leading", lagging)
            self.interrupt("handback", "returning", "shadow", lagging)
        self.finish()

    def fall_back_behind_a_firewall(self):
        """The voters elect YAKt, but cannot fetch its seal."""
        self.wait_until_ready("takeover")
        self.is_blocked = True
        self.assertIn("fell back", run(self.kafka_command("takeover", "--yes"), check=False))
        self.check("shadow")
        self.is_blocked = False

    def pass_on(self, node, data, send):
        """Kills the node when it first sends the record of the new voters."""
        # The nodes still reach each other.
        if self.is_blocked and b"metadata.version" not in data:
            raise ConnectionResetError
        with self.relaying:
            # That record has the listener of each voter. Other answers name at most the leader's.
            if self.fatal_phase and data.count(b"CONTROLLER") >= 3:
                _, own = self.ask("GET", "/describe_kafka?consistency=stale", node=node)
                if own["migration"]["phase"] == self.fatal_phase:
                    self.nodes[node].kill()
                    self.fatal_phase = None
                    if self.reaches_a_voter:
                        send(data)
            if self.nodes[node].runs():
                send(data)

    def interrupt(self, command, fatal_phase, goal, lagging):
        topic, keeper = next(MARKS), self.brokers[0]
        self.create_in_kafka(topic, [lagging, keeper])
        lagging.send(topic)
        self.wait_until_ready(command)
        self.freeze_and_move(lagging, topic, keeper)
        self.fatal_phase = fatal_phase
        switch = Process(self, command, self.kafka_command(command, "--yes")).start()
        until("a node dies", lambda: self.fatal_phase is None, 180)
        until("the phase ends", lambda: self.migration()["phase"] in ("leading", "shadow"), 180)
        # A takeover is done only when this broker has arrived.
        self.assertTrue((lagging.directory / f"{topic}-0").exists())
        lagging.child.send_signal(signal.SIGCONT)
        switch.child.wait(180)
        [killed] = [it for it in self.nodes.values() if not it.runs()]
        outcome = self.migration()
        self.assertEqual(switch.child.returncode == 0, outcome["phase"] == goal, switch.output())
        self.restart_node(killed)
        if outcome["phase"] != goal:
            # Kafka's voters without the seal were faster than YAKt's next leader.
            self.assertEqual((outcome["phase"], bool(outcome["setback"])), ("shadow", True))
            self.wait_until_ready(command)
            run(self.kafka_command(command, "--yes"))
        self.check(goal)
        until("the broker gives up its replica", lambda: not (lagging.directory / f"{topic}-0").exists())
        self.assertEqual(keeper.offsets(topic), (0, 1))

    def freeze_and_move(self, lagging, topic, keeper):
        lagging.child.send_signal(signal.SIGSTOP)
        if self.phase == "leading":
            # The broker may get a part of this change from YAKt, and the rest from Kafka.
            self.post("/create_topic", {"name": next(MARKS), "assignments": [[keeper.number]] * 70})
        time.sleep(1)  # Its last fetch waits 500 ms for news.
        wire.move(keeper.addr, topic, keeper.number)
        keeper.offsets(topic)


@slow
class RescueManual(KraftCase):
    def test_rescue_and_export_work_as_written(self):
        self.start_kafka(voters=(1, 2, 3), brokers=(5,))
        self.create_in_kafka("orders", self.brokers)
        self.brokers[0].send("orders")
        shutil.copy(self.controllers[0].file, self.folder / "controller.properties")
        self.lose_the_controllers()
        *rescue, start = self.block("import", "kafka/rescue")
        self.must(*rescue)
        node = Process(self, "node-1", self.shell(f"exec {start.replace('127.0.0.1:5010', self.addr(1))}")).start()
        self.create_in_kafka("rescued", self.brokers)

        self.must("export YAKT_CLUSTER_KEY=cluster.key", *self.block("export", PAGE))
        node.stop()
        self.start_the_export()
        self.lose_the_controllers()
        self.must(*self.block("export copies", "kafka/rescue"))
        self.start_the_export()
        self.assertEqual([self.brokers[0].offsets(it) for it in ("orders", "rescued")], [(0, 1), (0, 0)])
        self.assert_no_faults(*self.servers.values())

    def lose_the_controllers(self):
        for controller in self.controllers:
            controller.kill()
        self.must("rm -rf kafka-[123] copies exported", "mkdir -p copies/5")
        self.must("cp -r kafka-5/{meta.properties,__cluster_metadata-0} copies/5")

    def start_the_export(self):
        for controller in self.controllers:
            shutil.move(self.folder / f"exported/{controller.number}", controller.directory)
        self.start_servers(*self.controllers)
        self.create_in_kafka(next(MARKS), self.brokers)


class MigrationExample(Case):
    def test_the_example_makes_the_round_trip(self):
        settings = {**os.environ, "YAKT": PROGRAM, "PORT": str(self.port)}
        script = ROOT / "examples/kafka/migrate"
        done = subprocess.run([script], env=settings, capture_output=True, text=True, timeout=600, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertRegex(done.stdout, r"(?s)LeaderId: +1\n.*LeaderId: +300\d\n.*LeaderId: +1\n")
        self.assertIn("under Kafka\nunder YAKt\nunder Kafka again\n", done.stdout)
