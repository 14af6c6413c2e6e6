"""Real brokers give the answers in contract.json. A test of the simulator asks its brokers the same."""

import json
import struct

import wire
from drill import jvm
from harness import (
    AUTHORIZER,
    AUTHORIZER_FLAGS,
    HERE,
    Broker,
    Process,
    Toolbox,
    slow,
    until,
)
from support.codec import BROKER, NO_TAGS, Reader, encode
from test_elections import Brokers

CONTRACT = json.loads((HERE / "contract.json").read_text())["brokers"]
STATIC = 4
TIER = """
    remote.log.storage.system.enable=true
    remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
    remote.log.manager.task.interval.ms=500
    remote.log.metadata.manager.listener.name=PLAINTEXT
    rlmm.config.remote.log.metadata.topic.num.partitions=1
    rlmm.config.remote.log.metadata.topic.replication.factor=1
    rlmm.config.remote.log.metadata.topic.min.isr=1
"""


def call(addr, key, version, body):
    """A request of a flexible version. The answer begins after its throttle time."""
    answer = Reader(wire.call(addr, key, version, NO_TAGS + body + NO_TAGS)[1:])
    return answer, answer.take("i")


def about(partition):
    return encode([("t", [(partition,)])])


def ask_setting(addr, name):
    answer, _ = call(addr, 32, 4, encode([(bytes([BROKER]), "1", [name])]) + struct.pack("??", True, False))
    _, error, _, _, _ = answer.length(), answer.take("h"), answer.compact(), answer.take("b"), answer.compact()
    in_file = None
    if answer.length():
        answer.compact(), answer.compact(), answer.take("?b?")
        for _ in range(answer.length()):
            _, value, (source, _) = answer.compact(), answer.compact_text(), answer.take("bb")
            in_file = value if source == STATIC else in_file
    return {"error": error, "inFile": in_file}


def ask(addr, question):
    if "setting" in question:
        return ask_setting(addr, question["setting"])
    partition = struct.pack(">ii", question.get("partition", 0), question.get("leaderEpoch", 4))
    if "timestamp" in question:
        answer, _ = call(addr, 2, 6, struct.pack(">ib", -2, 0) + about(partition + struct.pack(">q", question["timestamp"])))
        error, offset = answer.take("8xh8xq")
        return {"error": error, "offset": offset}
    partition += struct.pack(">qiqi", question.get("offset", 2**63 - 1), question.get("lastEpoch", -1), -1, 1 << 20)
    answer, throttle = call(addr, 1, 12, struct.pack(">iiiibii", -3, 0, 0, 1 << 20, 0, 0, -1) + about(partition) + b"\1\1")
    if not (answer.take("hi") and answer.length()):
        return {"throttled": throttle > 0}
    error, _, _ = answer.take("7xh24x"), answer.length(), answer.take("i")
    records, tags = answer.compact(), answer.tags()
    end = list(Reader(tags[0]).take("iq")) if 0 in tags else None
    return {"error": error, "epochEnd": end, "records": bool(records)}


class TieredBroker(Broker):
    def start(self):
        self.command = [*jvm.base(self.release), "kafka.Kafka", self.file]
        return Process.start(self)


@slow
class Contract(Brokers):
    flags = AUTHORIZER_FLAGS

    def test_a_broker_of_4_4_keeps_the_contract(self):
        self.check_release("4.4.0")

    def test_a_broker_of_3_9_keeps_the_contract(self):
        self.flags = [*self.flags, "--kafka-release", "3.9"]
        self.check_release("3.9.2")

    def check_release(self, release):
        self.start_nodes(1)
        settings = self.yakt("kafka", "config", "--broker-id", 1) + AUTHORIZER + TIER
        broker = TieredBroker(self, 1, release, f"{settings}rsm.config.dir={self.folder}/tier\nmin.insync.replicas=2").start()
        broker.wait()
        self.yakt("configs", "set", "brokers", "remote.log.storage.system.enable=true")
        self.create("t", [1])
        for count in (3, 2):
            # A broker of 3.9 hangs if it is stopped before its tier is ready.
            until("the tier is ready", lambda: "Initialized topic-based RLMM" in broker.output())
            broker.offsets("t")
            for _ in range(count):
                self.assertEqual(wire.produce(broker.addr, "t", acks=1, size=100_000), 0)
            broker.stop()
            broker.start().wait()
        broker.offsets("t")
        wire.call(broker.addr, 21, 1, wire.about("t") + struct.pack(">qi", 1, 5000))
        self.check(broker, "plain")

        tools = Toolbox(self).start()
        quota = ["ConfigCommand", "--bootstrap-server", broker.addr, "--alter", "--entity-type", "clients"]
        tools.call(*quota, "--entity-default", "--add-config", "consumer_byte_rate=1000")
        self.check(broker, "quota")
        tools.call(*quota, "--entity-default", "--delete-config", "consumer_byte_rate")

        self.yakt("configs", "set", "topic:t", "remote.storage.enable=true", "local.retention.ms=1")
        self.check(broker, "tier")

        acl = ["AclCommand", "--bootstrap-server", broker.addr, "--add", "--allow-principal"]
        tools.call(*acl, "User:other", "--topic", "t", "--operation", "Read")
        tools.call(*acl, "User:ANONYMOUS", "--cluster", "--operation", "ClusterAction")
        self.check(broker, "no rights")

    def check(self, broker, twist):
        """The last answer shows that the twist is in force."""
        question, expected = CONTRACT[twist][-1]
        until(f"the broker has {twist}", lambda: ask(broker.addr, question) == expected)
        found = [[question, ask(broker.addr, question)] for question, _ in CONTRACT[twist]]
        self.assertEqual(found, CONTRACT[twist], twist)
