"""A cluster for an operator's work, which is judged by the brokers' own files and answers."""

import json
import re

from harness import Toolbox, until
from manual import ManualCase

# A broker checks its throttle between fetches. Small ones keep it close to a low rate.
SETTINGS = """
    replica.fetch.max.bytes=40000
    replica.fetch.response.max.bytes=40000
    replica.fetch.backoff.ms=200
    initial.broker.registration.timeout.ms=180000
    num.network.threads=1
    num.io.threads=2
"""
RATES = ["follower.replication.throttled.rate", "leader.replication.throttled.rate"]
LISTS = ["follower.replication.throttled.replicas", "leader.replication.throttled.replicas"]


class OperationsCase(ManualCase):
    def start_cluster(self, nodes, brokers):
        self.start_nodes(nodes, session_ms=9000)
        self.tools = Toolbox(self).start()
        self.brokers = {number: self.broker(number, further=SETTINGS) for number in range(1, brokers + 1)}
        for broker in self.brokers.values():
            broker.wait()

    def shell(self, *lines):
        return super().shell("export YAKT_ADDR=" + ",".join(self.addr(node, 1) for node in self.nodes), *lines)

    def json(self, command):
        return json.loads(self.must(f"{command} --json 2>stderr || {{ cat stderr; false; }}"))

    def refusal(self, command):
        status, output = self.attempt(command)
        self.assertEqual(status, 1, output)
        return output

    def running_brokers(self):
        return [number for number, broker in self.brokers.items() if broker.runs()]

    def admin(self, name, words, check=True):
        """Runs one of Kafka's tools through a broker."""
        server = self.brokers[self.running_brokers()[0]].addr
        return self.tools.call(name, "--bootstrap-server", server, *words.split(), check=check)

    def job(self, number):
        return self.get(f"/get_jobs?id={number}")["jobs"][0]

    def replicas(self, topic):
        return [sorted(it["replicas"]) for it in self.partitions(topic)]

    def stored_bytes(self, broker, topic):
        """The size of a topic's segments on a broker's disk."""
        return sum(it.stat().st_size for it in self.brokers[broker].directories[0].glob(f"{topic}-?/*.log"))

    def throttles(self, entity):
        """The throttles that a broker reports for `--broker ID` or `--topic NAME`."""
        return dict(
            re.findall(r"(?m)^ +(\S+\.throttled\.\w+)=(\S*)", self.admin("ConfigCommand", f"--describe {entity}"))
        )

    def wait_for_rate(self, broker, rate):
        expected = dict.fromkeys(RATES, str(rate))
        until(f"broker {broker} has the rate {rate}", lambda: self.throttles(f"--broker {broker}") == expected)

    def wait_for_no_throttle(self, topic):
        for entity in [f"--topic {topic}", *(f"--broker {it}" for it in self.running_brokers())]:
            until(f"{entity} has no throttle", lambda it=entity: not self.throttles(it))
