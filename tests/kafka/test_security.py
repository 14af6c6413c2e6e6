"""TLS and SASL between nodes and Kafka's own code, in both directions."""

from harness import PROGRAM, ROOT, Process, until
from kraft import SCRAM, KraftCase

STORES = ROOT / "tests/processes/security/stores"
MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512"]


class Security(KraftCase):
    is_secured = True

    def start_alone(self, node, settings, *flags):
        """Starts a cluster of one node, with the controller's file and further `settings`."""
        file = self.folder / f"node-{node}.properties"
        file.write_text(self.controllers[0].file.read_text() + settings)
        command = [PROGRAM, "node", "-i", node, "-a", self.addr(node), "--data", self.folder / f"node-{node}"]
        command += ["--kafka", self.addr(node, 2), "--kafka-properties", file, *flags]
        self.nodes = {node: Process(self, f"node-{node}", command).start()}

    def describe(self, node, settings):
        """Asks a node with Kafka's tool."""
        file = self.folder / "caller.properties"
        file.write_text(settings)
        route = ["--bootstrap-controller", self.addr(node, 2), "--command-config", file]
        return self.tool("MetadataQuorumCommand", *route, "describe", "--status", check=False)

    def test_nodes_and_kafka_accept_each_other(self):
        login = f'{SCRAM} username="admin" password="scram-secret";'
        lines = [f"listener.name.controller.{it.lower()}.sasl.jaas.config={login}" for it in MECHANISMS]
        lines += [f"listener.name.controller.sasl.enabled.mechanisms=PLAIN,{','.join(MECHANISMS)}"]
        self.start_kafka(voters=[1], brokers=[1], further="\n".join(lines))
        for mechanism in MECHANISMS:
            self.admin("ConfigCommand", f"--alter --user admin --add-config {mechanism}=[password=scram-secret]")
        self.create_in_kafka("orders", self.brokers)
        for node, mechanism in enumerate(["PLAIN", *MECHANISMS], 1):
            settings = f"sasl.mechanism.controller.protocol={mechanism}"
            self.start_alone(node, settings, "--kafka-shadow", self.controller_addr(1))
            until(f"a shadow follows with {mechanism}", lambda: self.partitions("orders"))
            self.assertNotIn("-secret", self.nodes[node].output())
            self.nodes[node].kill()

        self.start_alone(4, "")
        self.wait_for_controllers([4])
        (self.folder / "password").write_text("scram-secret")
        self.yakt("kafka", "users", "set", "admin", "--password-file", self.folder / "password")
        plain = self.client_file().read_text()
        for settings in [plain, *(f"{plain}sasl.mechanism={it}\nsasl.jaas.config={login}" for it in MECHANISMS)]:
            self.assertRegex(self.describe(4, settings), r"LeaderId:\s+3004")
            self.assertIn("password is wrong", self.describe(4, settings.replace('-secret";', '";')))

        # Many guides to Kafka produce certificates of version 1.
        old = f"""
            security.protocol=SSL
            ssl.keystore.type=PEM
            ssl.keystore.location={STORES}/v1.pem
            ssl.truststore.location={STORES}/trust.p12
            ssl.truststore.password=hidden
            ssl.endpoint.identification.algorithm=
            ssl.client.auth=required
        """
        self.start_alone(5, old, "--kafka-security-protocol=SSL", "--kafka-super-users=User:CN=localhost")
        self.wait_for_controllers([5])
        for version in ("TLSv1.2", "TLSv1.3"):
            self.assertRegex(self.describe(5, f"{old}ssl.enabled.protocols={version}"), r"LeaderId:\s+3005")
