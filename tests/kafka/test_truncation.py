"""After a truncation, a process of Kafka ignores the control records below the former end of its log."""

import functools
import re
import signal
import threading
import time

import wire
from harness import MARKS, Process, run, slow, until
from migration import RelayedCase

BEGIN_QUORUM_EPOCH = (53).to_bytes(2, "big")
# The records of each request. The first seal has about 11,000.
SHORT, LONG = (20,), (6000, 6000)


@slow
class BusyMigration(RelayedCase):
    session_ms = 60_000

    def test_replicas_with_uncommitted_records_learn_the_new_voters(self):
        self.gate, self.has_won = threading.Event(), threading.Event()
        # Without no-ops, the followers' votes suffice, so the leader does not notice the election.
        self.start_behind_relays("metadata.max.idle.interval.ms=0")
        for records, is_leader_needed in (SHORT, True), (LONG, True), (LONG, False):
            self.take_over(records, is_leader_needed)
            self.assert_first_voter(3001)
            if not is_leader_needed:
                self.restart_the_old_voters()
            self.wait_until_ready("handback")
            run(self.kafka_command("handback", "--yes"))
            self.assert_first_voter(0)
        self.let_kafka_cut_its_leader()
        self.wait_until_ready("takeover")
        run(self.kafka_command("takeover", "--yes"))
        self.assert_first_voter(3001)
        self.assertNotIn("busy-", self.admin("ConfigCommand", "--describe --entity-type clients"))

    def hold(self, data, send):
        if data[4:6] == BEGIN_QUORUM_EPOCH and (3001).to_bytes(4, "big") in data:
            self.has_won.set()
            self.gate.wait()
        send(data)

    def take_over(self, records, is_leader_needed):
        """The old leader and the broker append `records` between YAKt's election and its announcement."""
        self.wait_until_ready("takeover")
        leader = self.kafka_leader()
        self.gate.clear()
        self.has_won.clear()
        switch = Process(self, "takeover", self.kafka_command("takeover", "--yes")).start()
        self.assertTrue(self.has_won.wait(90), switch.output())
        self.append(leader, records, self.brokers[0])
        late = self.controllers[leader.number - 1] if is_leader_needed else leader
        late.child.send_signal(signal.SIGSTOP)
        self.gate.set()
        self.assertEqual(switch.child.wait(180), 0, switch.output())
        late.child.send_signal(signal.SIGCONT)

    def append(self, leader, records, witness):
        log = max((witness.directory / "__cluster_metadata-0").glob("*.log"))
        for count in records:
            size = log.stat().st_size + 40 * count
            with wire.begin_quotas(leader.controller_addr, f"busy-{next(MARKS)}", count):
                until("the log has the uncommitted records", lambda size=size: log.stat().st_size > size)

    def let_kafka_cut_its_leader(self):
        leader = self.kafka_leader()
        followers = [it for it in self.controllers if it is not leader]
        for follower in followers:
            follower.kill()
        self.append(leader, (9900,), leader)
        leader.child.send_signal(signal.SIGSTOP)
        for follower in followers:
            follower.start()
        until("the others elect", lambda: self.kafka_leader() is not leader, 120)
        leader.child.send_signal(signal.SIGCONT)
        leader.wait_for("Truncated to offset")

    def assert_first_voter(self, voter):
        def knows(server):
            return re.findall(r"Latest set of voters is \D*(\d+)", server.output())[-1:] == [str(voter)]

        for server in self.servers.values():
            until(f"{server.log.stem} knows the voter {voter}", functools.partial(knows, server))
        self.create_in_kafka(next(MARKS), self.brokers)
        self.assert_no_faults(*self.servers.values())

    def restart_the_old_voters(self):
        """They elect no leader, even while all nodes are down."""
        for process in (*self.nodes.values(), *self.controllers):
            process.kill()
        for controller in [it.start() for it in self.controllers]:
            controller.wait_for("Completed transition to")
        time.sleep(10)  # Voters would stand after at most 8 s.
        for controller in self.controllers:
            self.assertNotRegex(controller.output(), "transition to (Prospective|Candidate|Leader)")
        for node in self.nodes.values():
            node.start()
        self.assert_first_voter(3001)
