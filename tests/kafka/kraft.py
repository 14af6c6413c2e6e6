"""A cluster with Kafka's own controllers, formatted by its own release."""

import json
import re

from harness import HERE, USUAL, Process, Server, Toolbox, java, new_id, run, until
from manual import ManualCase

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
STORE_PASSWORD = "store-secret"


class KraftServer(Server):
    """A controller, a broker, or both. Its number is from 0 to 9."""

    def __init__(self, case, number, roles, further=""):
        super().__init__(case, f"kafka-{number}", number, case.release)
        self.case, self.directory = case, case.folder / f"kafka-{number}"
        self.controller_addr, self.secured_addr = case.controller_addr(number), f"127.0.0.1:{case.port + 70 + number}"
        self.configure(roles, further)
        case.servers[number] = self

    def configure(self, roles, further=""):
        listeners = [f"CONTROLLER://{self.controller_addr}"] * ("controller" in roles)
        if "broker" in roles:
            listeners += [f"PLAINTEXT://{self.addr}"] + [f"SASL_SSL://{self.secured_addr}"] * self.case.is_secured
        self.write(f"""
            process.roles={roles}
            node.id={self.number}
            log.dirs={self.directory}
            listeners={",".join(listeners)}
            {self.case.settings_of(self.number)}
            {further}
        """)

    def format(self, *flags):
        self.case.tool("StorageTool", "format", "-t", self.case.cluster_id, "-c", self.file, *flags)
        return self

    def quorum_state(self):
        return json.loads((self.directory / "__cluster_metadata-0/quorum-state").read_text())


class KraftCase(ManualCase):
    """Kafka's servers are in `servers` by their ids, and in the lists `controllers` and `brokers`."""

    session_ms = 15_000
    # With TLS, SASL and ACLs. The brokers keep a plain listener, whose clients are anonymous.
    is_secured = False
    # The further flags of the first format.
    format_flags = ()

    def controller_addr(self, number):
        return f"127.0.0.1:{self.port + 60 + number}"

    def settings_of(self, _number):
        return self.settings

    def start_kafka(self, release=USUAL, voters=(0, 1, 2), brokers=(5, 6), is_static=False, further=""):
        """An id in both lists is a combined node."""
        self.release, self.servers = release, {}
        self.tools = Toolbox(self, release).start()
        quorum = ",".join(f"{it}@" * is_static + self.controller_addr(it) for it in voters)
        self.settings = f"""
            controller.listener.names=CONTROLLER
            controller.quorum.{"voters" if is_static else "bootstrap.servers"}={quorum}
            broker.session.timeout.ms={self.session_ms}
            initial.broker.registration.timeout.ms=180000
            offsets.topic.replication.factor={min(2, len(brokers))}
            transaction.state.log.replication.factor={min(2, len(brokers))}
            transaction.state.log.min.isr=1
            num.network.threads=1
            num.io.threads=2
            {self.secure() if self.is_secured else ""}
            {further}
        """
        first = ",".join(f"{it}@{self.controller_addr(it)}:{new_id()}" for it in voters)
        for number in sorted({*voters, *brokers}):
            roles = ",".join(["broker"] * (number in brokers) + ["controller"] * (number in voters))
            flags = ["--initial-controllers", first] * (number in voters and not is_static)
            KraftServer(self, number, roles).format(*flags, *self.format_flags)
        self.controllers, self.brokers = ([self.servers[it] for it in ids] for ids in (voters, brokers))
        # A broker that loses the first batch in an early election never learns the voters.
        self.start_servers(*self.controllers)
        self.start_servers(*(it for it in self.brokers if it not in self.controllers))

    def start_servers(self, *servers):
        for server in [it.start() for it in servers]:
            server.wait()

    def secure(self):
        """Makes an authority and a certificate with Java's own tool. Returns the servers' settings."""
        keys, authority = self.folder / "keys.p12", self.folder / "ca.der"
        for store, words in (
            (keys, "-genkeypair -alias ca -dname CN=ca -keyalg EC -ext bc:c"),
            (keys, "-genkeypair -alias server -dname CN=server -keyalg RSA -signer ca -ext san=ip:127.0.0.1"),
            (keys, f"-exportcert -alias ca -file {authority}"),
            (keys, "-delete -alias ca"),
            (self.folder / "trust.p12", f"-importcert -alias ca -file {authority} -noprompt"),
        ):
            run(["keytool", *words.split(), "-keystore", store, "-storepass", STORE_PASSWORD])
        users = " ".join(f'user_{it}="{it}-secret"' for it in ("admin", "alice"))
        login = f'{PLAIN} \\\n username="admin" password="admin-secret" \\\n {users};'
        return f"""{self.trust()}
            ssl.keystore.type=PKCS12
            ssl.keystore.location={keys}
            ssl.keystore.password={STORE_PASSWORD}
            listener.security.protocol.map=CONTROLLER:SASL_SSL,SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT
            inter.broker.listener.name=SASL_SSL
            sasl.enabled.mechanisms=PLAIN
            sasl.mechanism.controller.protocol=PLAIN
            sasl.mechanism.inter.broker.protocol=PLAIN
            listener.name.sasl_ssl.plain.sasl.jaas.config={login}
            listener.name.controller.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
            listener.name.controller.plain.sasl.jaas.config={login}
            listener.name.controller.scram-sha-512.sasl.jaas.config={SCRAM} username="carol" password="carol-secret";
            authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
            super.users=User:admin
            delegation.token.secret.key=token-secret
        """

    def trust(self):
        return f"""
            ssl.truststore.type=PKCS12
            ssl.truststore.location={self.folder}/trust.p12
            ssl.truststore.password={STORE_PASSWORD}
        """

    def bootstrap_servers(self):
        return ",".join(it.secured_addr if self.is_secured else it.addr for it in self.brokers)

    def client_file(self, user="admin"):
        login = f"""{self.trust()}
            security.protocol=SASL_SSL
            sasl.mechanism=PLAIN
            sasl.jaas.config={PLAIN} username="{user}" password="{user}-secret";
        """
        file = self.folder / f"{user}.properties"
        file.write_text(login * self.is_secured)
        return file

    def tool(self, name, *words, check=True):
        """The output of a tool of the cluster's release, such as `TopicCommand`."""
        return self.tools.call(name, *words, check=check)

    def admin(self, name, words, user="admin", check=True):
        """Runs a tool against the brokers."""
        route = ["--bootstrap-server", self.bootstrap_servers(), "--command-config", self.client_file(user)]
        return self.tool(name, *route, *words.split(), check=check)

    def create_in_kafka(self, topic, *assignments):
        """Creates a topic through a broker, and waits until its replicas have it."""
        lists = ",".join(":".join(str(it.number) for it in replicas) for replicas in assignments)
        self.admin("TopicCommand", f"--create --topic {topic} --replica-assignment {lists}")
        folders = [it.directory / f"{topic}-{n}" for n, replicas in enumerate(assignments) for it in replicas]
        until(f"the brokers have {topic}", lambda: all(it.exists() for it in folders))

    def move(self, topic, replicas, flags="--execute --additional"):
        partition = {"topic": topic, "partition": 0, "replicas": [it.number for it in replicas]}
        plan = self.folder / "move.json"
        plan.write_text(json.dumps({"version": 1, "partitions": [partition]}))
        return self.admin("ReassignPartitionsCommand", f"--reassignment-json-file {plan} {flags}")

    def kafka_leader(self):
        """Waits until one of Kafka's controllers leads, and a majority of them knows it."""

        def leader():
            named = [it.quorum_state()["leaderId"] for it in self.controllers if it.runs()]
            return next((it for it in self.controllers if named.count(it.number) * 2 > len(self.controllers)), None)

        return until("a controller of Kafka leads", leader)

    def populate(self):
        """Writes many kinds of records."""
        self.create_in_kafka("orders", self.brokers, self.brokers[::-1])
        configs = "retention.ms=-1,min.insync.replicas=1,segment.ms=600000"
        self.admin("ConfigCommand", f"--alter --topic orders --add-config {configs}")
        # The tool deletes a config only if a broker shows it. A broker that has the next topic does.
        self.create_in_kafka("deleted", self.brokers)
        self.admin("TopicCommand", "--delete --topic deleted")
        self.admin("TopicCommand", "--alter --topic orders --partitions 3")
        for change in (
            "--topic orders --delete-config segment.ms",
            "--broker-defaults --add-config log.retention.ms=864000000",
            f"--broker {self.brokers[0].number} --add-config listener.name.other.ssl.key.password=key-secret",
            "--entity-type client-metrics --entity-name all --add-config interval.ms=60000",
            "--user alice --client-defaults --add-config consumer_byte_rate=1000000",
            "--ip 192.0.2.1 --add-config connection_creation_rate=10",
            "--user carol --add-config SCRAM-SHA-512=[password=carol-secret]",
            "--user mallory --add-config SCRAM-SHA-256=[password=mallory-secret]",
            "--user mallory --delete-config SCRAM-SHA-256",
        ):
            self.admin("ConfigCommand", f"--alter {change}")
        if self.is_secured:
            for change in (
                "--add --allow-principal User:alice --topic alice- --resource-pattern-type prefixed",
                "--add --deny-principal User:alice --topic alice-denied",
                "--add --allow-principal User:ANONYMOUS --topic orders",
                "--add --allow-principal User:carol --cluster --operation ClusterAction",
                "--add --allow-principal User:mallory --group readers",
                "--remove --force --allow-principal User:mallory --group readers",
            ):
                self.admin("AclCommand", change)
            token = self.admin("DelegationTokenCommand", "--create --max-life-time-period -1", user="alice")
            self.token_password = re.search(r" (\S{88}) ", token)[1]


class Load:
    """The clients of `Load.java`, and a throttled move from the first broker to the second."""

    def __init__(self, case):
        self.case, (self.source, self.target) = case, case.brokers[:2]
        case.create_in_kafka("load", [self.source, self.target], [self.target, self.source])
        file = case.folder / "load.properties"
        file.write_text(f"{case.client_file().read_text()}\nbootstrap.servers={case.bootstrap_servers()}")
        self.process = Process(case, "load", [*java(case.release, "warn"), HERE / "Load.java", file]).start()
        case.create_in_kafka("moving", [self.source])
        # A throttle lets one fetch of 1 MiB pass every 11 s.
        messages = "--topic moving --num-records 100 --record-size 900000 --throughput -1"
        case.tool("ProducerPerformance", *messages.split(), "--producer.config", file)
        case.move("moving", [self.target], "--execute --throttle 1")
        self.advance()

    def advance(self):
        """Waits until each client has begun and finished another step."""
        begin = len(self.process.output())
        for verb in ("produced", "consumed", "wrote"):
            self.process.wait_for(rf"(?sm)^{verb} .*^{verb} ", begin)

    def topics(self):
        """The topics whose creation was acknowledged so far."""
        return set(re.findall(r"wrote (\S+)\n", self.process.output())[::20])

    def finish_move(self):
        case = self.case
        case.assertIn("moving-0", case.admin("ReassignPartitionsCommand", "--list"))
        throttles = "leader.replication.throttled.replicas,follower.replication.throttled.replicas"
        case.admin("ConfigCommand", f"--alter --topic moving --delete-config {throttles}")
        until("the move ends", lambda: not (self.source.directory / "moving-0").exists())
        until("its messages are there", lambda: "moving:0:100\n" in case.admin("GetOffsetShell", "--topic moving"))

    def finish(self):
        self.advance()
        self.process.tell("finish")
        self.process.wait_for("nothing was lost")
