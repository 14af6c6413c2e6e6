"""prometheus.yml, alerts.yml and dashboard.json, with a real Prometheus."""

import contextlib
import http.client
import json
import re
import shutil
import unittest
import urllib.parse

import files
from harness import KAFKA, PATIENCE, PROMETHEUS, Case, Host, output, run, until
from support.codec import frame

METRIC = re.compile(r"\b(?:(?:yakt|process|kafka)_\w+|up)\b")
# Version 0 of Kafka's request ApiVersions, without a client id.
API_VERSIONS = frame(18, 0, b"", correlation=1)


class Rules(unittest.TestCase):
    def test_promtool_accepts_the_rules(self):
        output(run(["promtool", "check", "rules", "--lint-fatal", files.EXAMPLES / "alerts.yml"]))

    def test_every_rule_passes_its_test(self):
        output(run(["promtool", "test", "rules", files.EXAMPLES / "alerts_test.yml"]))
        tested = set(re.findall(r"- alertname: (\w+)", files.text("alerts_test.yml")))
        self.assertEqual(tested, set(re.findall(r"- alert: (\w+)", files.text("alerts.yml"))))


class Prometheus(Case):
    def start_prometheus(self):
        site = self.site
        script = files.readme("client") + files.readme("prometheus")
        until("Prometheus has a token", lambda: site.shell(script).returncode == 0)
        self.server = server = Host(site, "prometheus")
        for file in (site.pki / "ca.pem", site.pki / "prometheus.token", files.EXAMPLES / "alerts.yml"):
            shutil.copy(file, server.root)
        # A rate needs two scrapes, which would take half a minute.
        settings = server.local(files.text("prometheus.yml")).replace("_interval: 15s", "_interval: 2s")
        server.path("prometheus.yml").write_text(settings)
        server.command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series"]
        server.command.append(f"--web.listen-address={server.ip}:{PROMETHEUS}")
        server.start()

    def get(self, path):
        assert self.server.runs(), self.server.output()[-2000:]
        connection = http.client.HTTPConnection(self.server.ip, PROMETHEUS, timeout=PATIENCE)
        with contextlib.closing(connection):
            connection.request("GET", f"/api/v1/{path}")
            answer = connection.getresponse()
            body = answer.read()
        if answer.status == 503:
            raise OSError("Prometheus is starting")
        assert answer.status == 200, f"{path}: {body}"
        return json.loads(body)["data"]

    def values(self, query):
        """The numbers that `query` returns. The quantile of an idle histogram is not a number."""
        series = self.get(f"query?query={urllib.parse.quote(query)}")["result"]
        return [float(it["value"][1]) for it in series if it["value"][1] != "NaN"]

    def declarations(self, metric):
        return self.get(f"metadata?metric={metric}")

    def cause_traffic(self):
        """A write, a snapshot and a request of Kafka's protocol."""
        site, node = self.site, self.site.nodes[0]
        self.writes += 1
        site.shell(files.readme("client").replace("yakt health", f"yakt tokens create t{self.writes} --role read"))
        node.ask("POST", "/cluster/snapshot", token=site.token())
        with node.connect(KAFKA, identity=site.pki / "tool.pem") as kafka:
            kafka.sendall(API_VERSIONS)
            kafka.recv(4)

    def test_the_dashboard_and_the_rules_find_their_data(self):
        site, self.writes = self.site, 0
        site.add_machines()
        # The nodes try each other's Kafka addresses, so each must advertise the name in its certificate.
        for node in site.nodes:
            node.variables["YAKT_NODE_KAFKA"] = f"{node.name}:5012"
        output(site.shell("yakt cert client tool --role admin --dir pki --cluster-key pki/cluster.key"))
        site.start()
        self.start_prometheus()
        until("Prometheus scrapes five nodes", lambda: self.values("sum(up)") == [5])

        dashboard = json.loads(files.text("dashboard.json"))
        (variable,) = [it for it in dashboard["templating"]["list"] if it["name"] == "job"]
        metric, label = re.fullmatch(r"label_values\((\w+), (\w+)\)", variable["query"]).groups()
        (job,) = self.get(f"label/{label}/values?match[]={metric}")
        queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
        self.assertTrue(queries)
        for query in (it.replace("$job", job).replace("$__rate_interval", "5m") for it in queries):
            until(f"{query} returns data", lambda query=query: self.values(query) or self.cause_traffic())

        def rules():
            return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]

        until("every rule is evaluated", lambda: {rule["health"] for rule in rules()} == {"ok"})
        for rule in rules():
            for name in METRIC.findall(rule["query"]):
                # This cluster has no broker, so the nodes only declare the metrics of single brokers.
                find = self.declarations if name.startswith("yakt_broker_lag") else self.values
                until(f"{name} of {rule['name']} exists", lambda name=name, find=find: find(name))
        # A misspelt value of a label would silence a rule, too.
        for selector in re.findall(r'\w+\{\w+="[^}]+\}', " ".join(rule["query"] for rule in rules())):
            self.assertTrue(self.values(selector), selector)
