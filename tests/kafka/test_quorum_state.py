"""A broker may have stored a leader whose address its log lacks. An answer without an error would end it."""

from harness import Case, slow


@slow
class LostVoters(Case):
    def test_a_broker_starts_without_its_log_and_keeps_its_messages(self):
        self.start_nodes(1)
        broker = self.broker(1)
        topic = self.wait_until_current(broker)
        broker.send(topic)
        broker.stop()
        for file in (broker.directories[0] / "__cluster_metadata-0").glob("0*"):
            file.unlink()
        broker.start().wait()
        self.assertIn("transitioning to unattached instead of follower", broker.output())
        self.assertEqual(broker.offsets(topic), (0, 1))
