"""Elections that may lose messages choose the newest log."""

import re
import shutil
import signal
import time

import wire
from harness import PROGRAM, TOOLS, Case, run, slow, tool, until

UNCLEAN = {"unclean.leader.election.enable": "true"}


class Brokers(Case):
    def begin(self, release, directories, session_ms=4000):
        self.flags = ["--kafka-release", release]
        self.start_nodes(1, session_ms)
        brokers = [self.broker(number, release, count) for number, count in enumerate(directories, 1)]
        for broker in brokers:
            broker.wait()
        return brokers

    def fill(self, broker, topics, count, acks=-1):
        for topic in topics:
            broker.offsets(topic)
            for _ in range(count):
                if acks == 1:
                    self.assertEqual(wire.produce(broker.addr, topic, acks=1), 0)
                else:
                    broker.send(topic)

    def crash(self, *brokers):
        for broker in brokers:
            broker.kill()
            until("the broker is fenced", lambda it=broker: self.status(it.number) == "FENCED")

    def assert_leads(self, broker, topic, offsets):
        self.assertEqual(until(f"{topic} has a leader", lambda: self.leader_of(topic)), broker.number, topic)
        until(f"{topic} has the offsets {offsets}", lambda: broker.offsets(topic) == offsets)


class Elections(Brokers):
    def test_the_newest_log_beats_the_longest_on_4_4(self):
        self.newest_beats_longest("4.4.0")

    @slow
    def test_the_newest_log_beats_the_longest_on_3_9(self):
        self.newest_beats_longest("3.9.2")

    def newest_beats_longest(self, release):
        first, second, third = self.begin(release, [1, 1, 1])
        topics = ["command", "http", "tool", "config", "named", "repair"]
        for topic in topics:
            self.create(topic, [1, 2, 3], {"min.insync.replicas": 2})
        self.fill(first, topics, 1)
        # Each follower has one fetch under way, which this topic answers.
        self.create("decoy", [1, 2, 3])
        self.fill(first, ["decoy"], 1)
        for follower in (second, third):
            follower.child.send_signal(signal.SIGSTOP)
        self.fill(first, ["decoy"], 3, acks=1)
        self.fill(first, topics, 20, acks=1)
        first.kill()
        for follower in (second, third):
            follower.child.send_signal(signal.SIGCONT)
        self.fill(second, topics, 10)
        self.crash(third, second)
        first.start()
        third.start().wait()
        first.wait()

        logs = "broker 3 has epoch 1, offset 11; broker 1 has epoch 0, offset 21"
        self.assertIn(logs, self.yakt("partitions", "elect", "command", "--unclean", "--dry-run"))
        self.assertIsNone(self.leader_of("command"))
        self.yakt("partitions", "elect", "command", "--unclean", "--yes")
        name = {"topicUUID": self.partitions("http")[0]["topicUUID"], "partitionId": 0}
        self.post("/elect_leaders", {"electionType": "UNCLEAN", "partitions": [name]})
        words = ["--election-type", "unclean", "--topic", "tool", "--partition", 0]
        tool(TOOLS + "LeaderElectionCommand", "--bootstrap-server", first.addr, *words)
        self.yakt("configs", "set", "topic:config", "unclean.leader.election.enable=true")
        until("the controller elects", lambda: self.leader_of("config"))
        named = self.yakt("partitions", "elect", "named", "--unclean", "--leader", 1, "--yes")
        self.assertIn("broker 3 has a NEWER log", named)
        self.assertIn(f"broker 3 has the newest log ({logs})", self.yakt("brokers", "repair", 2, "--yes"))
        self.assert_leads(first, "named", (0, 21))
        for topic in set(topics) - {"named"}:
            self.assert_leads(third, topic, (0, 11))
            history = self.yakt("history", "--topic", topic, "--json")
            self.assertIn("broker 3 (epoch 1, offset 11), broker 1 (epoch 0, offset 21)", history)
        self.assert_no_faults(first, third)

    @slow
    def test_a_moved_folder_regains_its_claim_on_4_3(self):
        self.moved_folder("4.3.1")

    @slow
    def test_a_moved_folder_regains_its_claim_on_3_9(self):
        self.moved_folder("3.9.2")

    def moved_folder(self, release):
        first, second = self.begin(release, [2, 1])
        kept, dropped = first.directories
        configs = {"moved": {}, "unclean": UNCLEAN, "expired": {}, "lost": {}, "sole": {}}
        for topic, own in configs.items():
            self.create(topic, [1] if topic == "sole" else [1, 2], own)
        self.fill(first, configs, 1)
        second.stop()
        first.stop()
        for folder in (kept / f"{topic}-0" for topic in configs):
            if folder.exists():
                shutil.move(folder, dropped)
        first.start().wait()
        self.fill(first, configs, 10)
        self.yakt("configs", "set", "topic:expired", "retention.ms=1")
        until("retention empties the log", lambda: first.offsets("expired") == (11, 11))
        self.yakt("configs", "reset", "topic:expired", "retention.ms")
        first.stop()
        for topic in set(configs) - {"lost"}:
            shutil.move(dropped / f"{topic}-0", kept)
        with first.file.open("a") as file:
            print(f"log.dirs={kept}", file=file)
        first.start()
        second.start().wait()
        first.wait()
        for topic in ("moved", "unclean", "sole"):
            self.assert_leads(first, topic, (0, 11))
        self.assert_leads(first, "expired", (11, 11))
        self.assertIsNone(self.leader_of("lost"))
        self.assertIn("broker 1 has an empty log", self.yakt("partitions", "elect", "lost", "--unclean", "--yes"))
        self.assert_leads(second, "lost", (0, 1))

    @slow
    def test_without_answers_a_disk_that_was_replaced_long_ago_beats_an_unfinished_copy(self):
        first, second, third = self.begin("4.3.1", [1, 1, 1])
        self.nodes[1].kill()
        self.flags += ["--kafka-broker-listener", "MISSING"]
        self.start_node(1)
        self.wait_for_controllers([1])
        self.create("t", [1, 2])
        self.fill(first, ["t"], 10)
        second.stop()
        shutil.rmtree(second.directories[0])
        second.format()
        second.start().wait()
        self.wait_in_sync("t")
        second.stop()
        third.stop()
        move = {"topicUUID": self.partitions("t")[0]["topicUUID"], "partitionId": 0, "replicas": [3, 2]}
        self.post("/reassign_partition", move)
        self.crash(first)
        second.start()
        third.start().wait()
        second.wait()
        said = self.yakt("partitions", "elect", "t", "--unclean", "--yes")
        self.assertRegex(said, r"(?s)no listener MISSING.*GUESS")
        self.assert_leads(second, "t", (0, 10))

    @slow
    def test_a_late_election_waits_for_a_paused_broker(self):
        first, second, third = self.begin("4.3.1", [1, 1, 1], session_ms=12_000)
        self.create("t", [1, 2, 3])
        for broker in (second, third, first):
            self.fill(first, ["t"], 5)
            broker.stop()
        second.start()
        third.start().wait()
        second.wait()
        third.child.send_signal(signal.SIGSTOP)
        self.assertIn("broker 3 has just dropped out", self.yakt("partitions", "elect", "t", "--unclean", check=False))
        third.child.send_signal(signal.SIGCONT)
        until("broker 3 is back", lambda: self.status(3) != "FENCED")
        # The waits that count from the last changes must have ended.
        time.sleep(30)
        third.child.send_signal(signal.SIGSTOP)
        self.yakt("configs", "set", "topic:t", "unclean.leader.election.enable=true")
        time.sleep(6)
        third.child.send_signal(signal.SIGCONT)
        self.assert_leads(third, "t", (0, 10))

    @slow
    def test_a_repair_waits_for_a_moved_folder(self):
        first, second, third = self.begin("4.3.1", [1, 1, 1])
        self.create("t", [1, 2, 3])
        third.stop()
        second.stop()
        self.fill(first, ["t"], 10)
        first.stop()
        former = first.directories[0].rename(self.folder / "former")
        first.format()
        shutil.move(former / "t-0", first.directories[0])
        first.start().wait()
        first.stop()
        second.start().wait()
        self.assertIn("broker 1 may have its records", self.yakt("brokers", "repair", 3, "--yes", check=False))
        first.start().wait()
        self.yakt("brokers", "repair", 3, "--yes")
        self.assert_leads(first, "t", (0, 10))

    @slow
    def test_the_last_known_leader_yields_to_a_newer_log(self):
        first, second = self.begin("4.4.0", [1, 1])
        self.create("t", [1, 2], {"min.insync.replicas": 2})
        self.fill(first, ["t"], 10)
        self.crash(second, first)
        (first.directories[0] / "t-0" / f"{0:020}.log").write_bytes(b"")
        first.start().wait()
        second.start().wait()
        self.assert_leads(second, "t", (0, 10))


class LeftOutBroker(Brokers):
    """An import lacks the folder of broker 2, whose metadata is ahead. Then both brokers take messages."""

    session_ms = 4000

    def rescue(self, *words):
        self.nodes[1].kill()
        shutil.rmtree(self.folder / "node-1")
        command = self.import_command("node-1", *words)
        # This operator names each broker without a copy as lost.
        said = run(command, check=False)
        if lost := re.search(r"add --lost (\S+)", said):
            said = run([*command, "--lost", lost[1]])
        self.assertIn("imported", said)
        self.start_node(1, session_ms=self.session_ms)
        self.wait_for_controllers([1])

    def import_command(self, target, *words):
        flags = ["--data", self.folder / target, "--session-timeout", self.session_ms, "--yes"]
        return [PROGRAM, "kafka", "import", *words, *flags]

    def diverge(self, lost=(), meanwhile=lambda: None):
        first, second, *others = self.begin("4.3.1", [1] * (2 + len(lost)), self.session_ms)
        self.first, self.second = first, second
        self.create("ones", [1, 2])
        self.create("twos", [2, 1])
        self.create("contested", [1, 2, *lost])
        self.crash(*others)
        self.fill(first, ["ones", "contested"], 1)
        self.fill(second, ["twos"], 1)
        first.child.send_signal(signal.SIGSTOP)
        until("broker 2 leads alone", lambda: self.status(1) == "FENCED")
        self.create("late", [2])
        self.fill(second, ["late"], 1)
        meanwhile()
        self.nodes[1].kill()
        first.child.send_signal(signal.SIGCONT)
        first.wait_for("could not be established", len(first.output()))
        self.rescue(first.directories[0])
        until("health names the broker", lambda: "broker 2 has other metadata" in self.yakt("health", check=False))
        self.create("new", [2, 1])
        self.fill(first, ["new", "ones"], 10)
        self.fill(second, ["twos", "contested"], 10)
        for broker in (1, 2):
            self.assertFalse(self.get(f"/can_stop_brokers?brokers={broker}&acceptUnavoidable=true")["canStop"])
        refusal = self.yakt("brokers", "can-stop", 2, "--accept-unavoidable", check=False)
        self.assertIn("broker 2 cannot stop: see the warning", refusal)
        self.assertEqual([self.leader_of(it) for it in ("new", "ones", "twos")], [1, 1, 2])

    def restart_without_metadata(self, broker):
        broker.stop()
        (broker.directories[0] / "__cluster_metadata-0").rename(self.folder / "aside")
        broker.start().wait()

    def assert_nothing_is_lost(self):
        for broker, topic in ((self.first, "ones"), (self.second, "twos"), (self.second, "contested")):
            self.assert_leads(broker, topic, (0, 11))
            self.wait_in_sync(topic)
            broker.send(topic)
        self.assertEqual(set(self.problems()) - {"outdated_broker"}, set())
        self.assert_no_faults(self.first, self.second)

    @slow
    def test_a_second_import_keeps_the_messages_and_topics_of_both_sides(self):
        self.diverge()
        self.nodes[1].kill()
        folders = [self.first.directories[0], self.second.directories[0]]
        self.assertIn("import with --again", run(self.import_command("unused", *folders), check=False))
        self.rescue(*folders, "--again")
        self.assertEqual(self.problems()[:2], ["disputed_partitions", "diverged_broker"])
        self.assertIn("broker 1 still has other", self.yakt("partitions", "elect", "ones", "--unclean", check=False))
        words = ["--election-type", "unclean", "--topic", "ones", "--partition", 0]
        refusal = tool(TOOLS + "LeaderElectionCommand", "--bootstrap-server", self.second.addr, *words, check=False)
        self.assertIn("EligibleLeadersNotAvailable", refusal)
        self.assertIsNone(self.leader_of("ones"))
        self.restart_without_metadata(self.first)
        self.assert_nothing_is_lost()
        for topic in ("ones", "twos", "contested"):
            self.assertIn(f"{topic}-0 logs", self.yakt("history", "--topic", topic))
        self.assert_leads(self.first, "new", (0, 10))
        self.assert_leads(self.second, "late", (0, 1))

    @slow
    def test_a_second_import_of_only_the_refused_folder_compares_logs_too(self):
        self.diverge()
        self.first.kill()
        self.rescue(self.second.directories[0])
        self.restart_without_metadata(self.first)
        self.assert_nothing_is_lost()

    @slow
    def test_a_broker_that_has_followed_the_import_causes_no_dispute(self):
        first, second = self.begin("4.3.1", [1, 1])
        self.create("t", [1, 2])
        self.fill(first, ["t"], 1)
        self.nodes[1].kill()
        self.rescue(shutil.copytree(self.folder / "node-1", self.folder / "copy"))
        self.create("new", [2])
        self.fill(second, ["new"], 1)
        self.restart_without_metadata(second)
        self.wait_in_sync("t")
        self.assertNotIn("(epoch 0, offset 1)", self.yakt("history", "--topic", "t", "--json"))

    def test_a_restart_of_the_refused_broker_without_its_metadata_compares_logs(self):
        # The former session outlasts the start, so the broker has the metadata long before it can register.
        self.session_ms = 12_000
        self.diverge()
        self.restart_without_metadata(self.second)
        self.assertIn("duplicate_broker", self.nodes[1].output())
        self.assert_nothing_is_lost()

    @slow
    def test_the_refused_broker_keeps_its_messages_although_it_was_unregistered(self):
        self.diverge()
        self.crash(self.second)
        self.post("/unregister_broker/2", {})
        (self.second.directories[0] / "__cluster_metadata-0").rename(self.folder / "aside")
        self.second.start().wait()
        self.assert_nothing_is_lost()

    @slow
    def test_a_second_import_takes_the_refused_broker_although_it_was_unregistered(self):
        self.diverge()
        self.crash(self.second)
        self.post("/unregister_broker/2", {})
        self.create("last", [1])
        self.fill(self.first, ["last"], 1)
        self.nodes[1].kill()
        folders = [self.first.directories[0], self.second.directories[0]]
        self.assertIn("import with --again", run(self.import_command("unused", *folders), check=False))
        self.rescue(*folders, "--again")
        self.second.start().wait()
        self.restart_without_metadata(self.first)
        self.assert_nothing_is_lost()
        self.assert_leads(self.second, "late", (0, 1))

    @slow
    def test_the_logs_of_a_partition_that_both_sides_have_added_contradict_each_other(self):
        def grow(leader, follower, count):
            topic = self.partitions("ones")[0]["topicUUID"]
            replicas = [leader.number, follower.number]
            self.post("/create_partitions", {"topicUUID": topic, "partitions": 2, "assignments": [replicas]})
            until("the new partition is led", lambda: wire.offsets(leader.addr, "ones", 1))
            self.assertEqual([wire.produce(leader.addr, "ones", partition=1) for _ in range(count)], [0] * count)

        self.diverge(meanwhile=lambda: grow(self.second, self.first, 3))
        grow(self.first, self.second, 5)
        self.nodes[1].kill()
        self.rescue(self.first.directories[0], self.second.directories[0], "--again")
        self.restart_without_metadata(self.first)
        self.nodes[1].wait_for('only an operator can choose.*partition="ones-1"')
        self.yakt("partitions", "elect", "ones", 1, "--unclean", "--leader", 2, "--yes")
        until("the chosen log is served", lambda: wire.offsets(self.second.addr, "ones", 1) == (0, 3))
        self.assert_nothing_is_lost()

    @slow
    def test_only_an_operator_chooses_between_logs_that_contradict_each_other(self):
        self.diverge()
        self.fill(self.first, ["contested"], 1, acks=1)
        self.nodes[1].kill()
        self.rescue(self.first.directories[0], self.second.directories[0], "--again")
        self.restart_without_metadata(self.first)
        self.assert_leads(self.first, "ones", (0, 11))
        self.nodes[1].wait_for('only an operator can choose.*partition="contested-0"')
        self.assertIsNone(self.leader_of("contested"))
        self.assertIn("disputed_partitions", self.problems())
        plan = self.yakt("partitions", "elect", "--all", "--unclean", "--dry-run")
        self.assertIn("may LACK messages of broker 2", plan)
        self.yakt("partitions", "elect", "contested", 0, "--unclean", "--leader", 2, "--yes")
        self.assert_nothing_is_lost()

    @slow
    def test_contradicting_logs_are_named_although_a_third_replica_is_lost(self):
        self.diverge(lost=[3])
        self.fill(self.first, ["contested"], 1, acks=1)
        self.nodes[1].kill()
        self.rescue(self.first.directories[0], self.second.directories[0], "--again")
        self.restart_without_metadata(self.first)
        self.assert_leads(self.first, "ones", (0, 11))
        plan = self.yakt("partitions", "elect", "contested", "--unclean", "--dry-run")
        self.assertIn("may LACK messages of broker 2", plan)
        self.yakt("partitions", "elect", "contested", "--unclean", "--leader", 2, "--yes")
        self.assert_leads(self.second, "contested", (0, 11))
