"""Causes every command of Kafka mode through Kafka's protocol, and fetches as a broker does.

All requests have flexible versions. The unit test of the recorded frames fails if a command is missing.
"""

import shutil
import socket
import struct
import uuid

from nodes import HOST, HTTP, KAFKA, Cluster, address, port, send, wait_for
from support.codec import (
    BROKER,
    GROUP,
    METRICS,
    NO_TAGS,
    NULL,
    TOPIC,
    compact,
    encode,
    frame,
    pack,
    read_frame,
    tags,
)

FEATURES = ["eligible.leader.replicas", "group", "kraft", "metadata", "share", "streams", "transaction"]


def call(key: int, version: int, body: object, node: int = 1) -> bytes:
    with socket.create_connection((HOST, port(node, KAFKA)), 60) as link, link.makefile("rb") as stream:
        link.sendall(frame(key, version, NO_TAGS + encode(body)))
        return read_frame(stream)[5:]


def next_offset():
    """The high watermark in the answer to a fetch."""
    return struct.unpack_from(">q", fetch(0), 34)[0]


def change(key, version, body):
    before = next_offset()
    answer = call(key, version, body)
    assert next_offset() > before, f"request {key} wrote no record: {answer!r}"
    return answer


def leader_epoch(node: int = 1) -> int:
    return struct.unpack_from(">i", call(55, 0, ([("__cluster_metadata", [(0,)])],), node), 33)[0]


def tagged(body, tag, value):
    return encode(body)[:-1] + tags({tag: encode(value)})


def forward(key, version, body):
    """Returns the answer in the envelope, without its header."""
    request = frame(key, version, NO_TAGS + encode(body))[4:]
    parts = (request, pack("h", 0) + encode(("User", "ANONYMOUS", False)), bytes(4))
    return bytes_at(change(58, 0, tuple(map(compact, parts))), 0)[5:]


def fetch(offset: int, broker: int = -1, node: int = 1, last_epoch: int = -1) -> bytes:
    partition = (0, leader_epoch(node), pack("qiqi", offset, last_epoch, -1, 1 << 20))
    request = (0, 0, 1 << 20, NULL, 0, -1, [(pack("qq", 0, 1), [partition])], [], "")
    return call(1, 17, tagged(request, 1, (broker, pack("q", -1))), node)


def bytes_at(answer, start):
    size = 0
    for count, byte in enumerate(answer[start:]):
        size |= (byte & 127) << 7 * count
        if byte < 128:
            break
    assert size > 1, f"no records: {answer!r}"
    return answer[start + count + 1 : start + count + size]


def fetch_log():
    """The batches after the first offset."""
    return bytes_at(fetch(struct.unpack_from(">q", fetch(0), 50)[0] + 1), 63)


def fetch_snapshot(node: int) -> bytes:
    # The partition's second tagged field is the id of the snapshot.
    asked = ("__cluster_metadata", [(0, leader_epoch(node), fetch(0, node=node)[78:91], pack("q", 0))])
    return bytes_at(call(59, 0, (-1, 1 << 20, [asked]), node), 62)


def directory(broker, number):
    return pack("qq", broker, number)


# The plan of a job calls the first listener, at which no process answers.
LISTENERS = [("PLAINTEXT", HOST, pack("Hh", port(6, KAFKA), 0)), ("OUTER", "outer", pack("Hh", 9093, 3))]
LEVELS = [(f"{name}.version", pack("hh", 0, 99)) for name in FEATURES]


def start_broker(broker):
    """Returns its id and its epoch."""
    rest = (f"rack-{broker % 2}", False, [directory(broker, number) for number in range(3)], pack("q", -1))
    request = (broker, send("/describe_kafka")["clusterId"], uuid.uuid4().bytes, LISTENERS, LEVELS, *rest)
    session = pack("i", broker) + change(62, 4, request)[6:14]
    change(63, 1, (session, pack("q", next_offset() - 1), False, False))
    return session


def write_brokers_and_topics(n):
    sessions = [start_broker(n + number) for number in range(1, 5)]
    name, assignments = f"placed-{n}", [(index, [n + 1, n + 2]) for index in range(4)]
    configs = [("retention.ms", "60000"), ("min.insync.replicas", "2")]
    change(19, 7, ([(name, -1, pack("h", -1), assignments, configs)], 5000, False))
    change(19, 7, ([(f"{it}-{n}", 3, pack("h", 2), [], []) for it in ("spread", "deleted")], 5000, False))
    change(20, 5, ([f"deleted-{n}"], 5000))
    change(37, 3, ([(name, 5, NULL)], 5000, False))
    topic = uuid.UUID(send(f"/get_topic_by_name/{name}")["fields"]["topicUUID"]).bytes
    change(56, 2, (sessions[0], [(topic, [(3, 0, [n + 1], NULL, 0)])]))
    change(73, 0, (sessions[0], [(directory(n + 1, index), [(topic, [(index,)])]) for index in range(3)]))
    for session, tag, of in ((sessions[0], 0, n + 1), (sessions[1], 1, n + 2)):
        change(63, 2, tagged((session, pack("q", next_offset() - 1), False, False), tag, [directory(of, 1)]))
    change(45, 1, (5000, False, [(name, [(0, [n + 1, n + 3])])]))
    change(45, 1, (5000, True, [(name, [(2, [n + 1, n + 2, n + 3])])]))
    change(67, 0, (sessions[0],))
    change(63, 1, (sessions[2], pack("q", next_offset() - 1), False, True))
    change(63, 1, (sessions[3], pack("q", next_offset() - 1), True, False))
    change(64, 0, (n + 4,))


def write_settings(n):
    for kind, owner, name, operation, value in [
        (TOPIC, f"placed-{n}", "cleanup.policy", 2, "compact"),
        (TOPIC, f"placed-{n}", "cleanup.policy", 3, "delete"),
        (BROKER, "", "log.retention.ms", 0, f"{n}000"),
        (BROKER, str(n + 1), "plugin.setting", 0, "größer"),
        (BROKER, str(n + 1), "plugin.key.password", 0, "example"),
        (BROKER, "", f"plugin{n}.password", 0, "example"),
        (BROKER, "", f"plugin{n}.password", 1, NULL),
        (GROUP, f"group-{n}", "consumer.session.timeout.ms", 0, "50000"),
        (METRICS, f"metrics-{n}", "metrics", 2, "org.apache.kafka.producer."),
        (METRICS, f"metrics-{n}", "interval.ms", 0, "1000"),
        (METRICS, f"metrics-{n}", "interval.ms", 1, NULL),
    ]:
        change(44, 1, ([(pack("b", kind), owner, [(name, pack("b", operation), value)])], False))
    change(33, 2, ([(pack("b", TOPIC), f"spread-{n}", [("segment.ms", "70000")])], False))
    forward(44, 1, ([(pack("b", BROKER), "", [("num.io.threads", NULL, str(n))])], False))


def write_security(n):
    acls = [
        (pack("b", kind), f"name-{n}", pack("b", pattern), "User:alice", host, pack("bb", 3, permission))
        for kind, pattern, host, permission in [(2, 3, "*", 3), (3, 4, "192.0.2.1", 2), (5, 3, "*", 3)]
    ]
    change(30, 3, (acls,))
    change(31, 3, (acls[2:],))
    for user in ("alice", "bob"):
        send("/alter_scram_user", {"name": f"{user}-{n}", "password": "example"})
    change(51, 0, ([(f"bob-{n}", pack("b", 1))], []))
    change(51, 0, ([], [(f"carol-{n}", pack("b", 2), 8192, "salt", "salted")]))
    for entity, name, removes in [
        ([("ip", f"192.0.2.{n}")], "connection_creation_rate", False),
        ([("user", f"alice-{n}"), ("client-id", NULL)], "producer_byte_rate", False),
        ([("user", NULL)], "request_percentage", False),
        ([("user", NULL)], "request_percentage", True),
    ]:
        change(49, 1, ([(entity, [(name, pack("d", n), removes)])], False))


def write_controllers_and_tokens(n):
    for controller in (n + 8, n + 9):
        change(70, 0, (controller, uuid.uuid4().bytes, False, LISTENERS, LEVELS))
    change(94, 0, (n + 9,))
    for key, period in ((39, 3_600_000), (40, -1)):
        password = forward(38, 2, ([("User", "bob")], pack("q", -1)))[-70:-5]
        forward(key, 2, (password, pack("q", period)))


def write_notes(cluster):
    """A broker stops fetching, falls silent, and then needs records that no node has. A token expires."""
    cluster.start(1, 2)
    session, first, offset = start_broker(1), leader_epoch(), next_offset()
    beat = (session, pack("q", offset - 1), False, False)
    wait_for("a new epoch", lambda: call(63, 1, beat) and leader_epoch() > first)
    change(44, 1, ([(pack("b", BROKER), "", [("delegation.token.expiry.check.interval.ms", NULL, "1")])], False))
    forward(38, 2, ([], pack("q", 1)))
    wait_for("a fencing", lambda: send("/get_broker_by_id/1")["fields"]["brokerStatus"] == "FENCED")
    for node in (1, 2):
        send("/cluster/snapshot", {}, node=node)
    cluster.kill()
    for file in cluster.folder.glob("*/yakt.records.*"):
        file.unlink()
    cluster.start(1, 2)
    send("/cluster/leader", {"node": 1})
    wait_for("a snapshot", lambda: fetch(offset, 1) and "outdated_broker" in str(send("/describe_health")))


def write_unreached(cluster: Cluster) -> None:
    """No broker reaches a new leader, so it passes the lead on."""
    cluster.start(1, 2)
    session, offset = start_broker(1), next_offset()
    call(63, 1, (session, pack("q", offset - 1), False, False))
    send("/cluster/leader", {"node": 2})
    wait_for("a fencing", lambda: send("/get_broker_by_id/1")["fields"]["brokerStatus"] == "FENCED")


def write_election(n: int) -> None:
    """An outdated replica wins an unclean election."""
    sessions = [start_broker(n + number) for number in (5, 6)]
    # With a larger minimum, the replica would stay eligible, and lead without an election.
    configs = [("min.insync.replicas", "1")]
    change(19, 7, ([(f"unclean-{n}", -1, pack("h", -1), [(0, [n + 6, n + 5])], configs)], 5000, False))
    for session, wants_fence in ((sessions[0], True), (sessions[1], True), (sessions[0], False)):
        change(63, 1, (session, pack("q", next_offset() - 1), wants_fence, False))
    topic = send(f"/get_topic_by_name/unclean-{n}")["fields"]["topicUUID"]
    answer = send("/elect_unclean_leaders", {"partitions": [{"topicUUID": topic, "partitionId": 0, "leader": n + 5}]})
    assert answer["partitions"][0]["leader"] == n + 5, answer


def write_divergence(cluster: Cluster) -> None:
    """A broker has a record that an import lacks."""
    cluster.start(1, 2)
    start_broker(1)
    cluster.run("backup", "--addr", address(1, HTTP), "early")
    start_broker(2)
    offset, epoch = next_offset(), leader_epoch()
    cluster.kill()
    for node in (1, 2):
        shutil.rmtree(cluster.folder / f"node-{node}")
    cluster.run("kafka", "import", "--yes", "--data", "node-1", "--lost", "1", "early")
    cluster.start(1, 2)
    wait_for("a divergence", lambda: fetch(offset, 1, 1, epoch) and "diverged_broker" in str(send("/describe_health")))


def write_findings(cluster: Cluster) -> None:
    """Eligible leader replicas begin by themselves. A broker is ahead of the log, and is dismissed."""
    cluster.start(1, 2)
    send("/alter_election_rule", {"rule": "kafka"})
    start_broker(1)
    change(44, 1, ([(pack("b", BROKER), "", [("min.insync.replicas", NULL, "1")])], False))
    wait_for("eligible replicas", lambda: "eligible" in str(send("/get_history?action=update_features")))
    wait_for("a witness", lambda: fetch(next_offset() + 100, 1) and "lost_records" in str(send("/describe_health")))
    send("/dismiss_broker", {"brokerId": 1})


def write_every_command(n):
    """Uses the broker ids from n + 1 on."""
    change(44, 1, ([(pack("b", BROKER), "", [("min.insync.replicas", NULL, str(n // 10))])], False))
    levels = [("metadata", 33), ("eligible.leader.replicas", 1), ("share", n // 10)]
    change(57, 1, (5000, [(f"{name}.version", pack("hb", level, 1)) for name, level in levels], False))
    write_controllers_and_tokens(n)
    write_brokers_and_topics(n)
    write_election(n)
    write_settings(n)
    write_security(n)
    send("/alter_guard_rails", {"maxPartitions": 100_000, "protect": [f"kept-{n}*"]})
