"""Nodes, brokers and Kafka's tools as child processes on loopback."""

import http.client
import itertools
import json
import os
import re
import subprocess
import unittest
from pathlib import Path

import wire
from support.cases import scratch_folder, slow  # noqa: F401 (the tests import `slow` from here)
from support.codec import new_id
from support.processes import Logged, capture, classpath, until

HERE = Path(__file__).parent
ROOT = HERE.parent.parent
PROGRAM = os.environ["YAKT_PROGRAM"]
USUAL = "4.4.0"
TOOLS = "org.apache.kafka.tools."
CONFIGS = TOOLS + "ConfigCommand"
AUTHORIZER_FLAGS = ["--kafka-authorizer", "--kafka-allow-everyone-if-no-acl-found"]
AUTHORIZER = """
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    allow.everyone.if.no.acl.found=true
"""
LEVELS_4_4 = {
    "eligible.leader.replicas.version": 1,
    "group.version": 1,
    "kraft.version": 1,
    "metadata.version": 33,
    "share.version": 2,
    "streams.version": 1,
    "transaction.version": 2,
}
# These ports are below the range from which the system chooses.
PORTS = itertools.count(int(os.environ.get("YAKT_KAFKA_PORT", "19000")), 100)
MARKS = (f"mark-{number}" for number in itertools.count())


def java(release, level):
    log = f"-Dorg.slf4j.simpleLogger.defaultLogLevel={level}"
    quick = ["-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-PrintWarnings", "-Xverify:none"]
    return ["java", *quick, log, "-Dorg.slf4j.simpleLogger.showDateTime=true", "-cp", classpath(release)]


def run(command, check=True, seconds=180):
    done = capture(command, seconds)
    if check and done.returncode:
        raise AssertionError(f"{command[-6:]} failed:\n{done.stdout[-6000:]}{done.stderr[-3000:]}")
    return done.stdout + done.stderr


def tool(main, *words, release=USUAL, check=True):
    return run([*java(release, "error"), main, *words], check)


class Process(Logged):
    def __init__(self, case, name, command):
        super().__init__(case.folder / f"{name}.log")
        self.command = command
        case.processes.append(self)

    def start(self):
        # Kafka's test jars write a log into the working directory.
        self.launch(self.command, stdin=subprocess.PIPE, cwd=self.log.parent)
        return self

    def tell(self, line):
        self.child.stdin.write(f"{line}\n".encode())
        self.child.stdin.flush()

    def wait_for(self, pattern, begin=0):
        """The first match in the output after its first `begin` characters."""

        def search():
            return re.search(pattern, self.output()[begin:])

        until(f"{self.log.stem} prints {pattern}", lambda: search() or not self.runs(), 180)
        assert search(), f"{self.log.stem} has exited:\n{self.output()[-3000:]}"
        return search()

    def stop(self):
        self.child.terminate()
        self.child.wait(60)
        self.kill()

    def kill(self):
        super().kill()
        if self.child:
            self.child.stdin.close()


class Toolbox(Process):
    """One JVM for many calls of Kafka's tools."""

    def __init__(self, case, release=USUAL):
        super().__init__(case, "tools", [*java(release, "error"), HERE / "Tools.java"])

    def call(self, name, *words, check=True):
        begin = len(self.output())
        self.tell("\t".join(map(str, [name, *words])))
        output, status = self.wait_for(r"(?s)\A(.*)\nstatus (-?\d+)\n", begin).groups()
        assert status == "0" or not check, f"{name} {words} failed:\n{output[-3000:]}"
        return output


class Server(Process):
    """A process of `kafka.Kafka`."""

    # The command that runs the JVM.
    prefix = ()

    def __init__(self, case, name, number, release):
        super().__init__(case, name, None)
        self.number, self.release, self.addr = number, release, f"127.0.0.1:{case.port + 80 + number}"
        self.file = case.folder / f"{name}.properties"

    def write(self, settings):
        self.file.write_text(f"""
            broker.heartbeat.interval.ms=500
            offsets.topic.num.partitions=1
            transaction.state.log.num.partitions=1
            group.initial.rebalance.delay.ms=0
            log.cleaner.dedupe.buffer.size=4000000
            {settings}
        """)

    def start(self):
        self.command = [*self.prefix, *java(self.release, "info"), "kafka.Kafka", self.file]
        return super().start()

    def wait(self):
        self.wait_for("Kafka Server started")
        assert self.runs(), self.output()[-2000:]

    def offsets(self, topic):
        return until(f"{self.log.stem} leads {topic}", lambda: wire.offsets(self.addr, topic))

    def send(self, topic, age_days=0):
        """Stores one message with acks=all. The broker may still have to learn of its ISR."""

        def is_stored():
            error = wire.produce(self.addr, topic, age_days=age_days)
            assert error in (0, wire.NOT_ENOUGH_REPLICAS), f"a message for {topic} got the error {error}"
            return not error

        self.offsets(topic)
        until(f"{topic} has enough replicas", is_stored)


class Broker(Server):
    def __init__(self, case, number, release, settings, directories=1):
        super().__init__(case, f"broker-{number}", number, release)
        self.cluster_id = case.cluster_id
        self.directories = [case.folder / f"broker-{number}-{n}" for n in range(directories)]
        self.write(f"""{settings}
            listeners=PLAINTEXT://{self.addr}
            log.dirs={",".join(map(str, self.directories))}
            replica.high.watermark.checkpoint.interval.ms=1000
            offsets.topic.replication.factor=2
            transaction.state.log.replication.factor=2
            # A starting broker must read the dynamic defaults before it applies a retention.
            log.initial.task.delay.ms=10000
            log.retention.check.interval.ms=500
        """)
        self.format()

    def format(self, directories=None):
        """Does the work of kafka-storage.sh without the start of a JVM. The manual's tests use the tool."""
        for directory in directories or self.directories:
            directory.mkdir()
            lines = ["version=1", f"cluster.id={self.cluster_id}", f"node.id={self.number}", f"directory.id={new_id()}"]
            (directory / "meta.properties").write_text("\n".join(lines))


class Case(unittest.TestCase):
    """A test with its own folder and ports. The folder stays after a failure."""

    cluster_id = "eWFrdC10ZXN0LWNsdXN0ZQ"
    # The program and the further flags of new nodes.
    program, flags = PROGRAM, ()

    def run(self, result=None):
        self.port, self.processes, self.nodes = next(PORTS), [], {}
        with scratch_folder("yakt-kafka-", result) as self.folder:
            try:
                return super().run(result)
            finally:
                for process in self.processes:
                    process.kill()

    def addr(self, node, offset=0):
        return f"127.0.0.1:{self.port + 10 * node + offset}"

    def start_node(self, node, join=None, session_ms=4000):
        command = [self.program, "node", "-i", node, "-a", self.addr(node), "--data", self.folder / f"node-{node}"]
        command += ["--kafka", self.addr(node, 2), "--cluster-id", self.cluster_id, *self.flags]
        command += ["--kafka-session-timeout", session_ms]
        command += ["-e", f"{join}/{self.addr(join)}"] if join else []
        self.nodes[node] = Process(self, f"node-{node}", command).start()

    def start_nodes(self, count, session_ms=4000):
        for node in range(1, count + 1):
            self.start_node(node, join=1 if node > 1 else None, session_ms=session_ms)
        self.wait_for_controllers(range(1, count + 1))

    def wait_for_controllers(self, nodes):
        def are_known():
            known = [it["node"] for it in self.get("/describe_kafka")["controllers"]]
            return known == [it["id"] for it in self.get("/cluster")["nodes"] if it["voter"]] == list(nodes)

        until("the nodes are voters and controllers", are_known)

    def running_node(self):
        return next(node for node, process in self.nodes.items() if process.runs())

    def connect(self, node):
        return http.client.HTTPConnection(self.addr(node, 1), timeout=10)

    def ask(self, method, path, body=None, node=None):
        connection = self.connect(node or self.running_node())
        try:
            connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
            answer = connection.getresponse()
            return answer.status, json.load(answer) if "json" in answer.getheader("Content-Type", "") else None
        finally:
            connection.close()

    def get(self, path):
        return self.post(path, None, "GET")

    def post(self, path, body, method="POST"):
        status, answer = self.ask(method, path, body)
        if status >= 300:
            raise OSError(f"{path}: {status} {answer}")
        return answer

    def yakt(self, *words, check=True):
        return run([PROGRAM, *words, "--addr", self.addr(self.running_node(), 1)], check)

    def broker(self, number, release=USUAL, directories=1, has_static_voters=False, further=""):
        settings = self.yakt("kafka", "config", "--broker-id", number)
        if has_static_voters:
            voters = ",".join(f"{3000 + node}@{self.addr(node, 2)}" for node in self.nodes)
            settings = settings.split("controller.quorum.bootstrap")[0] + f"controller.quorum.voters={voters}"
        return Broker(self, number, release, settings + further, directories).start()

    def leader(self):
        def live_leader():
            leader = self.get("/cluster")["leader"]
            return leader and self.nodes[leader].runs() and leader

        return until("a node leads", live_leader)

    def status(self, broker):
        return self.get(f"/get_broker_by_id/{broker}")["fields"]["brokerStatus"]

    def problems(self):
        return [it["kind"] for it in self.get("/describe_health").get("problems", [])]

    def levels(self):
        features = self.get("/get_features")["features"]
        return {it["name"]: it["featureLevel"] for it in features if it["featureLevel"]}

    def create(self, topic, replicas, configs=None):
        self.post("/create_topic", {"name": topic, "assignments": [replicas], "configs": configs or {}})

    def leader_of(self, topic):
        brokers = self.get("/get_brokers")["records"]["RegisterBrokerRecord"]
        ids = {it["fields"]["internalUUID"]: it["fields"]["brokerId"] for it in brokers}
        return ids.get(self.partitions(topic)[0]["leader"])

    def wait_until_current(self, broker, configs=None):
        """Waits until the broker has applied all changes so far. Returns the new topic that proves it."""
        until("the broker is active", lambda: self.status(broker.number) == "ALIVE")
        mark = next(MARKS)
        self.create(mark, [broker.number], configs)
        broker.offsets(mark)
        return mark

    def wait_for_retention(self, broker):
        """Waits for two searches for old messages, so that the first one has ended."""
        mark = self.wait_until_current(broker, {"retention.ms": 1})
        for count in (1, 2):
            broker.send(mark, age_days=30)
            until("an old message is deleted", lambda n=count: broker.offsets(mark) == (n, n))

    def assert_no_faults(self, *servers):
        for server in servers:
            self.assertEqual(re.findall(r"Encountered .*fault.*", server.log.read_text()), [])

    def partitions(self, topic):
        return [it["fields"] for it in self.get(f"/describe_topic/{topic}")["records"]["PartitionRecord"]]

    def wait_in_sync(self, topic):
        def is_whole(it):
            return it["leader"] and len(it["ISR"]) == len(it["replicas"]) and not it["removingReplicas"]

        until(f"all replicas of {topic} are in sync", lambda: all(map(is_whole, self.partitions(topic))))


class Traffic:
    """A producer with acks=all that sends until `finish`, and then checks its topic."""

    def __init__(self, case, brokers, topic, heavy_rounds=0):
        servers = ",".join(broker.addr for broker in brokers)
        command = [*java(USUAL, "warn"), HERE / "Traffic.java", servers, topic, heavy_rounds]
        self.process = Process(case, f"traffic-{topic}", command).start()
        self.process.wait_for(f"acknowledged {heavy_rounds}\n")
        self.advance()

    def acknowledged(self):
        return len(re.findall(r"(?m)^acknowledged", self.process.output()))

    def refusals(self):
        """The sends that met too few in-sync replicas. The producer repeats them, so only its log shows them."""
        return re.findall(r".*NOT_ENOUGH_REPLICAS.*", self.process.output())

    def advance(self):
        """Waits until every partition has acknowledged further messages."""
        before = self.acknowledged()
        until("the producer goes on", lambda: self.acknowledged() > before + 1 or not self.process.runs())
        assert self.process.runs(), self.process.output()[-2000:]

    def order_to(self, order, confirmation):
        self.process.tell(order)
        self.process.wait_for(confirmation)

    def pause(self):
        self.order_to("pause", "paused")

    def finish(self):
        self.order_to("finish", "every message was read once")
