"""After a truncation, a process of Kafka ignores the control records below the former end of its log."""

import functools
import re
import signal
import threading
import time

import wire
from harness import MARKS, Process, run, slow, until
from migration import MigrationCase
from relay import Relay

BEGIN_QUORUM_EPOCH = (53).to_bytes(2, "big")
# The first seal has 1,024 records.
SHORT, LONG = 20, 1100


@slow
class BusyMigration(MigrationCase):
    session_ms = 60_000

    def test_replicas_with_uncommitted_records_learn_the_new_voters(self):
        self.gate, self.has_won = threading.Event(), threading.Event()
        for voter in range(3):
            Relay(self, self.port + 90 + voter, self.port + 60 + voter, on_request=self.hold)
        # Without no-ops, the followers' votes suffice, so the leader does not notice the election.
        settings = f"""
            controller.quorum.voters={",".join(f"{it}@127.0.0.1:{self.port + 90 + it}" for it in range(3))}
            controller.quorum.election.timeout.ms=4000
            controller.quorum.fetch.timeout.ms=4000
            metadata.max.idle.interval.ms=0
        """
        self.start_kafka(brokers=(5,), is_static=True, further=settings)
        self.start_shadow(1)
        self.wait_for_controllers([1])
        for records, is_leader_needed in (SHORT, True), (LONG, True), (LONG, False):
            self.take_over(records, is_leader_needed)
            self.assert_first_voter(3001)
            if not is_leader_needed:
                self.restart_the_old_voters()
            self.wait_until_ready("handback")
            run(self.kafka_command("handback", "--yes"))
            self.assert_first_voter(0)
        self.assertNotIn("busy-", self.admin("ConfigCommand", "--describe --entity-type clients"))

    def settings_of(self, number):
        return self.settings + f"advertised.listeners=CONTROLLER://127.0.0.1:{self.port + 90 + number}" * (number < 3)

    def hold(self, data, send):
        if data[4:6] == BEGIN_QUORUM_EPOCH and (3001).to_bytes(4, "big") in data:
            self.has_won.set()
            self.gate.wait()
        send(data)

    def take_over(self, records, is_leader_needed):
        """The old leader and the broker append `records` between YAKt's election and its announcement."""
        self.wait_until_ready("takeover")
        leader, folder = self.kafka_leader(), self.brokers[0].directory / "__cluster_metadata-0"
        self.gate.clear()
        self.has_won.clear()
        switch = Process(self, "takeover", self.kafka_command("takeover", "--yes")).start()
        self.assertTrue(self.has_won.wait(90), switch.output())
        log = max(folder.glob("*.log"))
        size = log.stat().st_size
        with wire.begin_quotas(leader.controller_addr, records):
            until("the broker has the uncommitted records", lambda: log.stat().st_size > size + 40 * records)
        late = self.controllers[leader.number - 1] if is_leader_needed else leader
        late.child.send_signal(signal.SIGSTOP)
        self.gate.set()
        self.assertEqual(switch.child.wait(180), 0, switch.output())
        late.child.send_signal(signal.SIGCONT)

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
