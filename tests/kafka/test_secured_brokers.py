"""A node finds the brokers' listener, its login and its stores in the controllers' file."""

from harness import USUAL, Broker, Toolbox, slow, until
from kraft import PLAIN, SCRAM, KraftCase


@slow
class SecuredBrokers(KraftCase):
    def begin(self, settings, client, *flags):
        """Starts a node, and a broker with one listener and some messages."""
        self.file, self.settings = self.folder / "shared.properties", f"controller.listener.names=CONTROLLER{settings}"
        self.file.write_text(self.settings)
        self.flags, self.tools = ["--kafka-properties", self.file, *flags], Toolbox(self).start()
        self.start_nodes(1, self.session_ms)
        (self.folder / "password").write_text("inner-secret")
        self.yakt("kafka", "users", "set", "inner", "--password-file", self.folder / "password")
        broker = Broker(self, 1, USUAL, self.yakt("kafka", "config", "--broker-id", 1) + self.settings)
        broker.file.write_text(broker.file.read_text().replace("PLAINTEXT://", "INTERNAL://"))
        broker.start().wait()
        self.create("t", [1])
        file = self.folder / "client.properties"
        file.write_text(f"{client}\nbootstrap.servers={broker.addr}")
        messages = "--topic t --num-records 10 --record-size 1000 --throughput -1"
        self.tool("ProducerPerformance", *messages.split(), "--producer.config", file)
        self.size = sum(it.stat().st_size for it in broker.directories[0].glob("t-0/*.log"))
        self.assertGreater(self.size, 10_000)

    def restart_with(self, further, *flags):
        self.nodes[1].kill()
        self.file.write_text(f"{self.settings}\n{further}")
        self.nodes[1].command += flags
        self.nodes[1].start()

    def assert_sizes(self):
        until("a plan has the sizes", lambda: self.get("/plan_moves")["brokers"][0].get("bytes") == [self.size] * 2)
        self.assertNotIn("-secret", self.nodes[1].log.read_text())

    def assert_note(self, text):
        until(f"a plan says: {text}", lambda: text in self.get("/plan_moves").get("sizesNote", ""))

    def test_the_brokers_have_another_login_than_the_controllers(self):
        """Bitnami's chart has such a file."""
        inner, outer = (f'username="{it}" password="{it}-secret" user_{it}="{it}-secret";' for it in ("inner", "outer"))
        settings = f"""
            listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT
            inter.broker.listener.name=INTERNAL
            sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
            sasl.mechanism.controller.protocol=PLAIN
            sasl.mechanism.inter.broker.protocol=PLAIN
            listener.name.controller.sasl.enabled.mechanisms=PLAIN
            listener.name.controller.plain.sasl.jaas.config={PLAIN} {outer}
            listener.name.internal.plain.sasl.jaas.config={PLAIN} {inner}
            listener.name.internal.scram-sha-256.sasl.jaas.config={SCRAM} {inner}
        """
        client = f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} {inner}"
        self.begin(settings, client, "--kafka-security-protocol=SASL_PLAINTEXT")
        self.assert_sizes()
        self.restart_with("sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256")
        self.assert_sizes()
        self.restart_with("sasl.mechanism.inter.broker.protocol=GSSAPI")
        self.assert_note("only with PLAIN or SCRAM")
        self.restart_with("inter.broker.listener.name=OTHER", "--kafka-broker-listener=INTERNAL")
        self.assert_sizes()
        self.restart_with("listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,INTERNAL:SASL_SSL")
        self.assert_note("has SASL_PLAINTEXT, but --kafka-properties states SASL_SSL")

    def stores(self):
        return [it.strip() for it in self.secure().splitlines() if it.strip().startswith("ssl.")]

    def test_only_the_brokers_have_tls(self):
        """The examples of Apache's image have such a file."""
        stores = "\n".join(self.stores())
        settings = f"""
            listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:SSL
            inter.broker.listener.name=INTERNAL
            ssl.client.auth=required
            {stores}
        """
        self.begin(settings, f"security.protocol=SSL\n{stores}")
        self.assert_sizes()
        self.restart_with(f"ssl.truststore.location={self.folder}/absent.p12")
        self.assert_note("absent.p12")

    def test_the_listener_has_a_login_and_stores_of_its_own(self):
        stores = "\n".join(f"listener.name.internal.{it}" for it in self.stores())
        login = f'sasl.jaas.config={SCRAM} username="inner" password="inner-secret";'
        settings = f"""
            listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:SASL_SSL
            inter.broker.listener.name=INTERNAL
            sasl.enabled.mechanisms=SCRAM-SHA-512
            sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
            listener.name.internal.scram-sha-512.{login}
            {stores}
        """
        self.begin(settings, f"{self.trust()}\nsecurity.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n{login}")
        self.assert_sizes()
        self.restart_with("listener.name.internal.ssl.keystore.location=")
        self.assert_sizes()
