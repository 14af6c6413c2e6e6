"""The commands of docs/kafka.md and docs/operations/secure.md lead to running clusters."""

import re

from harness import LEVELS_4_4, Process, until
from manual import ManualCase

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"


class Manual(ManualCase):
    def test_the_steps_work_as_written(self):
        for node, line in enumerate(self.block("nodes"), 1):
            self.nodes[node] = Process(self, f"node-{node}", self.shell(f"exec {line}")).start()
        self.wait_for_controllers([1, 2, 3])
        *preparation, start = self.block("broker")
        settings = [f"echo {line} >> server.properties" for line in self.block("settings", "kafka/troubleshoot")]
        broker = Process(self, "broker", self.shell(*preparation, *settings, f"exec {start}")).start()
        until("the broker starts", lambda: "Kafka Server started" in broker.output() or not broker.runs())
        self.assertRegex(self.must(*self.block("use")), r"(?s)Created topic orders.*LeaderId: +300\d.*ALIVE")
        self.assertEqual(self.levels(), LEVELS_4_4)
        for node in self.nodes:
            self.assertIn(self.addr(node, 2), (self.folder / "server.properties").read_text())


class SecuredManual(ManualCase):
    def attempt(self, *lines):
        """Signs in as the manual's admin first."""
        return super().attempt(self.block("sign in", "operations/secure")[0], *lines)

    def start_broker(self, name, *lines):
        *preparation, start = lines
        self.must(*preparation)
        broker = Process(self, name, self.shell(f"exec {start}")).start()
        until("the broker starts", lambda: "Kafka Server started" in broker.output() or not broker.runs())
        self.assertTrue(broker.runs(), broker.output()[-3000:])
        return broker

    def test_the_secured_cluster_works_as_written(self):
        self.must(*self.block("certificates", "operations/secure"))
        (self.folder / "yakt.toml").write_text("\n".join(self.block("secured file", "operations/secure")) + "\n")
        self.must(*self.block("token key", "kafka/tokens"))
        [line] = self.block("secured node", "operations/secure")
        for node in range(1, 6):
            own = line.replace("-i 1", f"-i {node}").replace("node-1", f"node-{node}")
            own = own.replace(self.addr(1, 2), self.addr(node, 2))
            self.nodes[node] = Process(self, f"node-{node}", self.shell(f"exec {own}")).start()
        until("all nodes are controllers", lambda: self.attempt("yakt kafka status")[1].count("CONTROLLER") == 5)
        self.must(*self.block("sign in", "operations/secure"))
        self.must("echo second-secret >broker-2.password", *self.block("sasl user", "security"))
        *preparation, start = self.block("secured broker", "operations/secure")
        first = self.start_broker("broker-1", *preparation, *self.block("token broker", "kafka/tokens"), start)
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
        self.sign_in_with_a_token(clients)
        self.must(f"{create.replace('--create', '--delete')} orders-of-alice")
        self.assertRegex(self.must("yakt history --topic orders-of-alice --action delete_topic"), "User:alice")
        self.assert_no_faults(first, second)

    def sign_in_with_a_token(self, clients):
        created = self.must(*self.block("token", "kafka/tokens"))
        name, password = re.search(r"(?m)^(\S{22}) +(\S{88}) +User:alice", created).groups()
        login = "\n".join(self.block("token client", "kafka/tokens")).replace("TOKENID", name).replace("HMAC", password)
        (self.folder / "token.properties").write_text((self.folder / "alice.properties").read_text() + login)
        route = f"--bootstrap-server {clients} --command-config"
        create = f"kafka-topics.sh {route} token.properties --create --topic"
        self.must(f"{create} orders-by-token")
        expire = f"--expire --expiry-time-period -1 --hmac {password}"
        self.must(f"kafka-delegation-tokens.sh {route} alice.properties {expire}")
        self.assertIn("SaslAuthenticationException", self.attempt(f"{create} orders-too-late")[1])
