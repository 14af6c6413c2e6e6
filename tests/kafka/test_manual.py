"""The commands of docs/kafka.md and docs/operations/secure.md lead to running clusters."""

import os
import re
import shlex
import subprocess

from harness import PROGRAM, ROOT, TOOLS, USUAL, Case, Process, java, until

SCRIPTS = {
    "kafka-storage.sh": "kafka.tools.StorageTool",
    "kafka-server-start.sh": "kafka.Kafka",
    "kafka-acls.sh": TOOLS + "AclCommand",
    "kafka-configs.sh": "kafka.admin.ConfigCommand",
    "kafka-topics.sh": TOOLS + "TopicCommand",
    "kafka-metadata-quorum.sh": TOOLS + "MetadataQuorumCommand",
}
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"


class Manual(Case):
    def setUp(self):
        (self.folder / "yakt").symlink_to(PROGRAM)
        for name, main in SCRIPTS.items():
            (self.folder / name).write_text(f'#!/bin/sh\nexec {shlex.join(java(USUAL, "info"))} {main} "$@"\n')
            os.chmod(self.folder / name, 0o755)

    def block(self, name, page="kafka"):
        """The lines of a marked block, with this test's addresses."""
        text = re.search(rf"(?s)<!-- test: {name} -->\n```\w+\n(.*?)\n```", (ROOT / f"docs/{page}.md").read_text())[1]
        text = re.sub(r"10\.0\.0\.(\d):501(\d)", lambda it: self.addr(int(it[1]), int(it[2])), text)
        text = text.replace("10.0.0.11:9092", f"127.0.0.1:{self.port + 81}")
        return re.sub(r"10\.0\.0\.(\d+|\$n)", "127.0.0.1", text).splitlines()

    def shell(self, *lines):
        return ["bash", "-ec", "\n".join([f"cd {self.folder}", f"PATH={self.folder}:$PATH", *lines])]

    def test_the_steps_work_as_written(self):
        for node, line in enumerate(self.block("nodes"), 1):
            self.nodes[node] = Process(self, f"node-{node}", self.shell(f"exec {line}")).start()
        self.wait_for_controllers([1, 2, 3])
        *preparation, start = self.block("broker")
        settings = [f"echo {line} >> server.properties" for line in self.block("settings")]
        broker = Process(self, "broker", self.shell(*preparation, *settings, f"exec {start}")).start()
        until("the broker starts", lambda: "Kafka Server started" in broker.output() or not broker.runs())
        used = subprocess.run(self.shell(*self.block("use")), capture_output=True, text=True, check=False)
        self.assertEqual(used.returncode, 0, used.stderr[-2000:])
        self.assertRegex(used.stdout, r"(?s)Created topic orders.*LeaderId: +300\d.*ALIVE")

    def attempt(self, *lines):
        """The status and the output of commands that sign in as the manual's admin."""
        signed_in = self.block("sign in", "operations/secure")[0]
        done = subprocess.run(self.shell(signed_in, *lines), capture_output=True, text=True, timeout=180, check=False)
        return done.returncode, done.stdout + done.stderr

    def must(self, *lines):
        status, output = self.attempt(*lines)
        self.assertEqual(status, 0, output[-3000:])
        return output

    def start_broker(self, name, *lines):
        *preparation, start = lines
        self.must(*preparation)
        broker = Process(self, name, self.shell(f"exec {start}")).start()
        until("the broker starts", lambda: "Kafka Server started" in broker.output() or not broker.runs())
        self.assertTrue(broker.runs(), broker.output()[-3000:])
        return broker

    def test_the_secured_cluster_works_as_written(self):
        self.must(*self.block("certificates", "operations/secure"))
        (self.folder / "yakt.toml").write_text("\n".join(self.block("secured file", "operations/secure")))
        [line] = self.block("secured node", "operations/secure")
        for node in range(1, 6):
            own = line.replace("-i 1", f"-i {node}").replace("node-1", f"node-{node}")
            own = own.replace(self.addr(1, 2), self.addr(node, 2))
            self.nodes[node] = Process(self, f"node-{node}", self.shell(f"exec {own}")).start()
        until("all nodes are controllers", lambda: self.attempt("yakt kafka status")[1].count("CONTROLLER") == 5)
        self.must(*self.block("sign in", "operations/secure"))
        self.must("echo second-secret >broker-2.password", *self.block("sasl user", "security"))
        first = self.start_broker("broker-1", *self.block("secured broker", "operations/secure"))
        self.assertIn("Created topic orders", self.must(*self.block("secured use", "operations/secure")))

        # The second broker has no certificate for the nodes, and its clients use SCRAM.
        (self.folder / "pki/broker-2.pem").symlink_to("broker-1.pem")
        clients = f"127.0.0.1:{self.port + 83}"
        settings = (self.folder / "server.properties").read_text() + "\n".join(self.block("sasl broker", "security"))
        (self.folder / "second.properties").write_text(f"""{settings.replace("PASSWORD", "second-secret")}
            node.id=2
            log.dirs=second-data
            listeners=SSL://127.0.0.1:{self.port + 82},SASL_SSL://{clients}
            sasl.enabled.mechanisms=SCRAM-SHA-512
            listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={SCRAM} required;
        """)
        (self.folder / "alice.properties").write_text(f"""
            security.protocol=SASL_SSL
            ssl.truststore.type=PEM
            ssl.truststore.location=pki/ca.pem
            sasl.mechanism=SCRAM-SHA-512
            sasl.jaas.config={SCRAM} required username="alice" password="alice-secret";
        """)
        admin = f"--bootstrap-server 127.0.0.1:{self.port + 81} --command-config admin.properties"
        self.must(
            f"kafka-configs.sh {admin} --alter --user alice --add-config 'SCRAM-SHA-512=[password=alice-secret]'",
            f"kafka-configs.sh {admin} --alter --user alice --add-config producer_byte_rate=1024",
            f"kafka-configs.sh {admin} --alter --broker 1 --add-config listener.name.other.ssl.key.password=key-secret",
        )
        storage = "kafka-storage.sh format --cluster-id=$(yakt kafka status | sed -n 's/^cluster id //p')"
        second = self.start_broker(
            "broker-2", f"{storage} --config second.properties", "kafka-server-start.sh second.properties"
        )
        create = f"kafka-topics.sh --bootstrap-server {clients} --command-config alice.properties --create --topic"
        self.must(f"{create} orders-of-alice")
        self.assertIn("TopicAuthorizationException", self.attempt(f"{create} payments")[1])
        described = self.must(f"kafka-configs.sh {admin} --describe --user alice")
        self.assertRegex(described, r"(?s)producer_byte_rate=1024.*SCRAM-SHA-512=iterations")
        shown = self.attempt("yakt configs describe broker:1 --all --json", "timeout 2 yakt watch")[1]
        self.assertIn("orders-of-alice", shown)
        self.assertNotIn("-secret", shown + "".join(node.output() for node in self.nodes.values()))
        for broker in (first, second):
            self.assertNotRegex(broker.output(), "metadata (loading|publishing) fault|fatal fault")
