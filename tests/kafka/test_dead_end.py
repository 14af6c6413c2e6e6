"""From Kafka 4.2 on, a broker stays with a former leader that only refuses its fetches."""

from harness import MARKS, Process, run, slow, until
from migration import RelayedCase

VOTE, DESCRIBE_QUORUM = (key.to_bytes(2, "big") for key in (52, 55))


@slow
class BlindMigration(RelayedCase):
    session_ms, is_returning, is_blind = 60_000, False, False

    def test_a_broker_finds_a_leader_that_the_node_cannot_name(self):
        self.start_behind_relays()
        self.wait_until_ready("takeover")
        run(self.kafka_command("takeover", "--yes"))
        self.wait_until_ready("handback")
        self.is_returning = True
        Process(self, "handback", self.kafka_command("handback", "--yes")).start()
        self.kafka_leader()
        self.assertTrue(self.is_blind)
        until("the broker follows Kafka", lambda: self.brokers[0].quorum_state()["leaderId"] in range(3), 30)
        self.create_in_kafka(next(MARKS), self.brokers)
        self.assert_no_faults(*self.servers.values())

    def hold(self, data, send):
        self.is_blind |= self.is_returning and data[4:6] == VOTE
        if self.is_blind and data[4:6] == DESCRIBE_QUORUM:
            raise ConnectionError
        send(data)
