"""Fixed estates and faults for the drill. No judge may excuse a loss in them."""

import dataclasses
import json
import unittest
import urllib.request

import drill
from harness import slow, until
from plan import Estate, NewAuthority, Outage, PowerLoss, Stop

USUAL = Estate(
    release="4.3.1",
    names_release=True,
    security="key",
    nodes=1,
    brokers=3,
    disks=1,
    racks=False,
    minimum=2,
    defaults="stored",
    unclean=False,
    healing=False,
    quota=None,
    tiers=False,
    compaction=False,
    transactions=False,
    kafka_rule=False,
)


@slow
class Stories(unittest.TestCase):
    class Story(drill.Drill):
        def new_authority(self, fault):
            """The brokers' fetches fail at the next leader, but their heartbeats arrive."""
            super().new_authority(fault)
            cluster = self.cluster

            def lagging():
                self.health_judge.change_metadata()
                problems = (cluster.report("health").get("metadata") or {}).get("problems", [])
                return [int(it["message"].split()[1]) for it in problems if it["kind"] == "lagging_broker"]

            blind = until("health names a broker that fetches nothing", lagging)[0]
            health, other = cluster.report("health"), next(it for it in cluster.brokers if it != blind)
            self.assertRegex(json.dumps(health), "a handshake from .* has failed")
            answer = cluster.attempt("brokers", "can-stop", other)
            self.assertEqual(answer.returncode, 1)
            self.assertIn(f"broker {blind} lags behind the metadata", answer.stdout + answer.stderr)
            url = f"https://{self.addr(health['leader'], 1)}/metrics"
            with urllib.request.urlopen(url, context=cluster.security.context()) as metrics:
                self.assertRegex(metrics.read().decode(), rf'yakt_broker_lag_seconds\{{broker="{blind}"\}} \d\d')

    def play(self, fault, **estate):
        story = self.Story(dataclasses.replace(USUAL, **estate), [fault])
        result = story.run(unittest.TestResult())
        self.assertEqual("".join(trace for _, trace in result.failures + result.errors), "")
        self.assertEqual(story.loss_judge.excused, 0)

    def test_a_secured_cluster_keeps_the_batches_that_one_broker_has(self):
        self.play(Outage([PowerLoss({1: "last", 2: "nothing", 3: "nothing"}, with_nodes=False)], [[1], [2, 3]]))

    def test_a_log_in_the_tier_wins_an_election(self):
        """Broker 3 returns with an empty log. The last batches of the others are only in the tier."""
        steps = [Stop([2]), *(PowerLoss({it: "nothing"}, with_nodes=False) for it in (1, 3))]
        self.play(Outage(steps, [[3, 1, 2]], absent=(3, "new-disks")), security="open", tiers=True)

    def test_brokers_that_reload_their_stores_are_named_and_can_restart(self):
        self.play(NewAuthority(reloads=True), security="ca", nodes=3)
