"""The commands of docs/kafka.md lead to a secured cluster that needs no further step."""

import http.client
import re
import ssl

from harness import LEVELS_4_4, Process, until
from manual import ManualCase

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"
MESSAGES = "--num-records 10 --record-size 10 --throughput -1"


class KeyedCase(ManualCase):
    def connect(self, node):
        context = ssl.create_default_context(cafile=self.folder / "cluster.key")
        context.load_cert_chain(self.folder / "tester.pem")
        return http.client.HTTPSConnection(self.addr(node, 1), timeout=10, context=context)

    def attempt(self, *lines):
        return super().attempt(f"export YAKT_ADDR={self.addr(1, 1)} YAKT_CLUSTER_KEY=cluster.key", *lines)

    def commands(self, name):
        """The commands of a block, each as one line."""
        return "\n".join(self.block(name)).replace("\\\n", "").splitlines()

    def start_the_nodes(self, *preparation):
        # The first node creates the key only beyond loopback.
        key = "yakt-data/node-1/cluster.key"
        self.must(f"yakt key create {key}", f"cp {key} .", "yakt cert client tester --role admin")
        for node, line in enumerate(self.commands("nodes"), 1):
            self.nodes[node] = Process(self, f"node-{node}", self.shell(*preparation, f"exec {line}")).start()
        self.wait_for_controllers([1, 2, 3])

    def start_broker(self, number, *preparation):
        """The broker gets only its file. The commands of `preparation` may change that."""
        [write], (store, start) = self.commands("broker file"), self.commands("broker")
        write = write.replace("--broker-id 1", f"--broker-id {number}").replace("9092", str(self.port + 80 + number))
        machine = f"machine-{number}"
        self.must(write, *preparation, f"mkdir {machine}", f"mv server.properties {machine}", f"cd {machine}", store)
        return Process(self, f"broker-{number}", self.shell(f"cd {machine}", f"exec {start}")).start()

    def wait_for(self, broker):
        until("the broker starts", lambda: "Kafka Server started" in broker.output() or not broker.runs())
        self.assertTrue(broker.runs(), broker.output()[-3000:])

    def client(self, name, broker=1):
        return f"--bootstrap-server 127.0.0.1:{self.port + 80 + broker} --command-config {name}.properties"


class Manual(KeyedCase):
    def test_the_steps_work_as_written(self):
        count = {name: len(self.commands(name)) for name in ("nodes", "broker file", "broker", "use")}
        self.assertEqual(count["nodes"] + 3 * (count["broker file"] + count["broker"]) + count["use"], 15)
        self.start_the_nodes()
        settings = [f"echo {line} >> server.properties" for line in self.block("settings", "kafka/troubleshoot")]
        brokers = [self.start_broker(1), self.start_broker(2), self.start_broker(3, *settings)]
        for broker in brokers:
            self.wait_for(broker)
        self.assertRegex(self.must(*self.block("use")), r"(?s)Created topic orders.*User:CN=alice")
        self.assertRegex(self.must(*self.block("defaults")), r"(?s)LeaderId: +300\d.*ALIVE")
        self.assertEqual(self.levels(), LEVELS_4_4)
        for node in self.nodes:
            self.assertIn(self.addr(node, 2), (self.folder / "machine-1/server.properties").read_text())
        self.must("yakt kafka config --client alice > alice.properties")
        create = f"kafka-topics.sh {self.client('alice')} --create --topic"
        self.must(f"{create} orders-of-alice")
        self.assertIn("TopicAuthorizationException", self.attempt(f"{create} payments")[1])
        self.lose_power(*brokers[:2])
        self.heal(brokers[2])
        self.assert_no_faults(*brokers)

    def lose_power(self, first, second):
        """The last leader returns without its messages, and with a certificate that ends soon."""
        self.create("kept", [1, 2])
        self.wait_in_sync("kept")
        self.must(f"kafka-producer-perf-test.sh {self.client('admin')} --topic kept {MESSAGES}")
        for number, broker in ((2, second), (1, first)):
            broker.kill()
            until("the broker is fenced", lambda n=number: self.status(n) == "FENCED")
        (self.folder / f"machine-1/kafka-data/kept-0/{0:020}.log").write_bytes(b"")
        [renew] = self.block("renewal", "operations/secure")
        self.must("faketime -f -20h " + renew.replace(">> ", "--days 1 >> machine-1/"))
        for broker in (first, second):
            self.wait_for(broker.start())
        self.wait_in_sync("kept")
        self.assertIn("kept:0:10", self.must(f"kafka-get-offsets.sh {self.client('admin')} --topic kept"))
        self.assertIn("the certificate of broker 1 expires", self.attempt("yakt health")[1])

    def heal(self, third):
        self.create("healed", [3, 1])
        self.wait_in_sync("healed")
        disks = self.get("/describe_disks")
        self.assertEqual((len(disks["directories"]), disks["unchecked"]), (3, None))
        self.must("yakt heal on --after 10s")
        third.kill()
        until("the replica is replaced", lambda: sorted(self.partitions("healed")[0]["replicas"]) == [1, 2], 180)



class Passwords(KeyedCase):
    def test_users_and_tokens_work_as_written(self):
        secret, variable = self.block("token key", "kafka/tokens")
        self.must(secret)
        self.start_the_nodes(variable, "export YAKT_NODE_KAFKA_SUPER_USERS=User:broker-2")
        self.must("echo second-secret >broker-2.password", *self.block("sasl user", "kafka/users"))
        with_secret = self.block("token broker", "kafka/tokens")
        first = self.start_broker(1, *with_secret)
        self.wait_for(first)
        self.must(*(it.replace("CN=alice,OU=kafka", "alice") for it in self.commands("use")), "yakt key ca > ca.pem")

        # The second broker signs in with a password, and its clients use SCRAM.
        clients = f"127.0.0.1:{self.port + 83}"
        settings = "\n".join(self.block("sasl broker", "kafka/users")).replace("PASSWORD", "second-secret")
        (self.folder / "further.properties").write_text(f"""{settings}
            listeners=SSL://127.0.0.1:{self.port + 82},SASL_SSL://{clients}
            sasl.enabled.mechanisms=SCRAM-SHA-512
            listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={SCRAM} required;
        """)
        (self.folder / "alice.properties").write_text(f"""
            security.protocol=SASL_SSL
            ssl.truststore.type=PEM
            ssl.truststore.location=ca.pem
            sasl.mechanism=SCRAM-SHA-512
            sasl.jaas.config={SCRAM} required username="alice" password="alice-secret";
        """)
        admin = self.client("admin")
        self.must(
            f"kafka-configs.sh {admin} --alter --user alice --add-config 'SCRAM-SHA-512=[password=alice-secret]'",
            f"kafka-configs.sh {admin} --alter --user alice --add-config producer_byte_rate=1024",
            f"kafka-configs.sh {admin} --alter --broker 1 --add-config listener.name.other.ssl.key.password=key-secret",
        )
        second = self.start_broker(2, *with_secret, "cat further.properties >> server.properties")
        self.wait_for(second)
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
