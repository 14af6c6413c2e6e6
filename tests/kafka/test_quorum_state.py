"""Kafka exits if it has stored a leader whose address its log lacks. The manual has the remedy."""

from harness import Case, slow, until


@slow
class LostVoters(Case):
    def test_a_broker_starts_without_its_quorum_state_and_keeps_its_messages(self):
        self.start_nodes(1)
        broker = self.broker(1)
        topic = self.wait_until_current(broker)
        broker.send(topic)
        broker.stop()
        state = broker.directories[0] / "__cluster_metadata-0/quorum-state"
        for file in state.parent.glob("0*"):
            file.unlink()
        broker.start().wait_for("Expected to be Follower, but the current state is Unattached")
        until("the broker exits", lambda: not broker.runs())
        broker.kill()
        state.unlink()
        broker.start().wait()
        self.assertEqual(broker.offsets(topic), (0, 1))
