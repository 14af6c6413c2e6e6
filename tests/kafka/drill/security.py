"""The ways to secure an estate, as docs/kafka.md, docs/operations/certificates.md and docs/kafka/listener.md have them."""

import shutil
import ssl
import time

from kraft import PLAIN

HOST = "127.0.0.1"
OAUTH = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"


def await_reload():
    """The manual promises that nodes load changed files within two seconds."""
    time.sleep(3)


class Open:
    """Loopback without credentials."""

    # The name of the brokers' listener, and the message with which a client signs in.
    listener, login = "PLAINTEXT", None

    def __init__(self, cluster):
        self.cluster, self.folder, self.yakt = cluster, cluster.folder, cluster.yakt
        self.is_askable = True

    def prepare(self):
        pass

    def command_flags(self):
        return []

    def node_flags(self, _node):
        return []

    def broker_settings(self, _number):
        """The lines after those of `yakt kafka config`."""
        return ""

    def context(self):
        return None

    def tls(self, authority, certificate=None):
        context = ssl.create_default_context(cafile=authority)
        if certificate:
            context.load_cert_chain(certificate)
        return context


class Key(Open):
    listener = "SSL"

    def prepare(self):
        self.key = self.folder / "cluster.key"
        self.cluster.offline("key", "create", self.key)
        self.distribute()

    def distribute(self):
        for node in self.cluster.node_ids:
            shutil.copy(self.key, self.folder / f"node-{node}.key")
        self.cluster.offline("cert", "client", "admin", "--role", "admin", "--force", "--dir", self.folder, *self.command_flags())

    def command_flags(self):
        return ["--cluster-key", self.key]

    def node_flags(self, node):
        return ["--cluster-key", self.folder / f"node-{node}.key"]

    def context(self):
        return self.tls(self.key, self.folder / "admin.pem")

    def renew(self, broker):
        broker.append(self.yakt("kafka", "config", "--broker-id", broker.number, "--host", HOST, "--only-certificate"))

    def replacement(self):
        """Replaces the key. It yields whenever the brokers must load their files."""
        for step in ("prepare", "switch", "finish"):
            self.cluster.offline("key", step, *self.command_flags())
            self.distribute()
            await_reload()
            for broker in self.cluster.brokers.values():
                self.renew(broker)
            # The last round would only make the brokers refuse the old key too.
            if step != "finish":
                yield


class Authority(Open):
    """Certificates of another CA. All processes read them in the folder `tls`."""

    listener = "SSL"

    def prepare(self):
        self.files, self.authority = self.folder / "tls", self.folder / "pki"
        self.files.mkdir()
        self.cluster.offline("cert", "ca", "--dir", self.authority)
        self.trust(self.authority)
        self.issue_to_others()

    def install(self, name, content):
        (self.files / "new").write_text(content)
        (self.files / "new").rename(self.files / name)

    def trust(self, *authorities):
        self.install("ca.pem", "".join((it / "ca.pem").read_text() for it in authorities))

    def issue(self, name, *words):
        self.cluster.offline("cert", *words, "--force", "--dir", self.authority)
        self.install(f"{name}.pem", (self.authority / f"{name}.pem").read_text())

    def issue_to_others(self):
        self.issue("admin", "client", "admin", "--role", "admin")
        for node in self.cluster.node_ids:
            self.issue(f"node-{node}", "node", f"node-{node}", "--host", HOST)

    def issue_to_broker(self, number):
        self.issue(f"broker-{number}", "broker", number, "--host", HOST)

    def command_flags(self):
        return ["--tls-ca", self.files / "ca.pem", "--tls-cert", self.files / "admin.pem"]

    def node_flags(self, node):
        return ["--tls-ca", self.files / "ca.pem", "--tls-cert", self.files / f"node-{node}.pem"]

    def broker_settings(self, number):
        self.issue_to_broker(number)
        return ""

    def context(self):
        return self.tls(self.files / "ca.pem", self.files / "admin.pem")

    def renew(self, broker):
        self.issue_to_broker(broker.number)

    def replacement(self):
        """Replaces the CA. It yields whenever the brokers must load their files."""
        former, self.authority = self.authority, self.authority.with_name(self.authority.name + "-next")
        self.cluster.offline("cert", "ca", "--dir", self.authority)
        self.trust(former, self.authority)
        await_reload()
        yield
        self.issue_to_others()
        for broker in self.cluster.brokers.values():
            self.renew(broker)
        await_reload()
        yield
        self.trust(self.authority)
        await_reload()

    def stores(self, number):
        """The dynamic configs that make a broker load its stores again."""
        files = {"truststore": "ca.pem", "keystore": f"broker-{number}.pem"}
        return {
            f"listener.name.{listener}.ssl.{store}.location": self.files / file
            for listener in ("controller", "ssl")
            for store, file in files.items()
        }


class Sasl(Authority):
    """The nodes have a controller's file. Only their Kafka port is secured."""

    listener, login = "INTERNAL", b"\0admin\0admin-secret"

    def prepare(self):
        super().prepare()
        kind = self.cluster.estate.security
        self.is_askable = kind == "sasl"
        plain = f'{PLAIN} username="admin" password="admin-secret" user_admin="admin-secret";'
        mechanism = "OAUTHBEARER" if kind == "oauth" else "PLAIN"
        self.of_controllers = f"""
            controller.listener.names=CONTROLLER
            listener.security.protocol.map=CONTROLLER:SASL_SSL,INTERNAL:SASL_SSL
            sasl.enabled.mechanisms=PLAIN
            sasl.mechanism.controller.protocol=PLAIN
            listener.name.controller.plain.sasl.jaas.config={plain}
            authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
            super.users=User:admin
            ssl.truststore.type=PEM
            ssl.truststore.location={self.files}/ca.pem
            ssl.keystore.type=PEM
        """
        self.of_brokers = f"""
            inter.broker.listener.name=INTERNAL
            sasl.mechanism.inter.broker.protocol={mechanism}
            listener.name.internal.sasl.enabled.mechanisms=PLAIN{",OAUTHBEARER" * (kind == "oauth")}
            listener.name.internal.plain.sasl.jaas.config={plain}
            listener.name.internal.oauthbearer.sasl.jaas.config={OAUTH} unsecuredLoginStringClaim_sub="admin";
        """
        self.write_controller_files(self.of_brokers * (kind != "sasl-bare"))

    def write_controller_files(self, further):
        for node in self.cluster.node_ids:
            own = f"ssl.keystore.location={self.files}/node-{node}.pem"
            settings = [self.of_controllers, own, further, self.cluster.defaults_in_files()]
            (self.folder / f"controller-{node}.properties").write_text("\n".join(settings))

    def command_flags(self):
        return []

    def node_flags(self, node):
        return ["--kafka-properties", self.folder / f"controller-{node}.properties"]

    def broker_settings(self, number):
        self.issue_to_broker(number)
        return f"{self.of_controllers}{self.of_brokers}\nssl.keystore.location={self.files}/broker-{number}.pem"

    def context(self):
        return self.tls(self.files / "ca.pem")


KINDS = {"open": Open, "key": Key, "ca": Authority, "sasl": Sasl, "sasl-bare": Sasl, "oauth": Sasl}
