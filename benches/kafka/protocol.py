"""The requests of Kafka's protocol that the benchmarks send, each in one version.

An answer is read only as far as it is needed. An error code in it raises `Refused`.
"""

import os
import socket
import struct
from typing import NamedTuple

from support.codec import (
    NO_TAGS,
    NULL,
    Reader,
    compact,
    frame,
    receive,
    structs,
    tags,
    text,
    varint,
)

CLUSTER_ID = "q1Sh-9_ISia_zwGINzRvyQ"
CLIENT_ID = text("x")
METADATA_TOPIC = compact(b"__cluster_metadata")
METADATA_TOPIC_ID = bytes(15) + b"\x01"
OBSERVER_ID = 99
FETCH_BYTES = 1 << 20
SNAPSHOT_ID_TAG = 2

# The key and the version of each request. All except `CREATE_TOPICS` are flexible (KIP-482).
FETCH = 1, 17
CREATE_TOPICS = 19, 4
DESCRIBE_CONFIGS = 32, 4
DESCRIBE_QUORUM = 55, 1
FETCH_SNAPSHOT = 59, 1
BROKER_REGISTRATION = 62, 4
BROKER_HEARTBEAT = 63, 1

SNAPSHOT_NOT_FOUND = 98

# The levels that a broker claims to support.
FEATURES = {
    "metadata.version": (7, 99),
    "kraft.version": (0, 1),
    "transaction.version": (0, 2),
    "group.version": (0, 1),
    "eligible.leader.replicas.version": (0, 1),
    "share.version": (0, 9),
    "streams.version": (0, 9),
}


class Refused(OSError):
    """An answer has an error code."""


class SnapshotGone(Refused):
    """The leader has dropped the snapshot of a download."""


class Position(NamedTuple):
    """An offset of the metadata log, and the epoch of the record before it."""

    offset: int
    epoch: int


class Leadership(NamedTuple):
    leader_id: int
    epoch: int
    high_watermark: int
    current_voters: int


def check(answer: Reader) -> None:
    if code := int.from_bytes(answer.read(2), "big", signed=True):
        raise (SnapshotGone if code == SNAPSHOT_NOT_FOUND else Refused)(f"Kafka's error code {code}")


def enter_partition(answer: Reader, has_topic_id: bool = False) -> None:
    """Reads up to the error code of the only partition of the only topic, and checks that code."""
    answer.length()
    answer.read(16 if has_topic_id else answer.length())
    answer.length()
    answer.read(4)
    check(answer)


class Connection:
    def __init__(self, port: int, timeout: float = 180) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def send(self, request: tuple[int, int], body: bytes) -> None:
        key, version = request
        self.socket.sendall(frame(key, version, body, 0, CLIENT_ID))

    def call(self, request: tuple[int, int], body: bytes) -> Reader:
        """The answer to a flexible request, after its error code."""
        self.send(request, NO_TAGS + body)
        answer = receive(self.file, "the node")
        answer.tags()
        if request != DESCRIBE_QUORUM:
            answer.read(4)  # The throttle time.
        check(answer)
        return answer

    def begin_topic(self, number: int, partitions: int = 1) -> None:
        """Asks for a topic with three replicas, no assignments and no configs, within 60 s."""
        name = b"t%09d" % number
        self.send(CREATE_TOPICS, struct.pack(">ih10sihiii?", 1, 10, name, partitions, 3, 0, 0, 60_000, False))

    def finish_topic(self) -> None:
        answer = receive(self.file, "the node")
        answer.read(20)  # The throttle time, the number of topics, and the name.
        check(answer)

    def find_topic(self, number: int) -> None:
        """Succeeds if this controller has applied the topic's creation."""
        resource = b"\x02" + compact(b"t%09d" % number) + NULL  # A topic, with all of its configs.
        self.send(DESCRIBE_CONFIGS, NO_TAGS + structs(resource) + bytes(2) + NO_TAGS)
        answer = receive(self.file, "the node")
        answer.read(6)  # The header's tags, the throttle time, and the number of results.
        check(answer)

    def describe_quorum(self) -> Leadership:
        answer = self.call(DESCRIBE_QUORUM, structs(METADATA_TOPIC + structs(bytes(4))) + NO_TAGS)
        enter_partition(answer)
        leader_id, epoch, high_watermark = struct.unpack(">iiq", answer.read(16))
        current_voters = 0
        for _ in range(answer.length()):
            _, log_end, _, _ = struct.unpack(">iqqq", answer.read(28))
            answer.tags()
            current_voters += log_end >= high_watermark > 0
        return Leadership(leader_id, epoch, high_watermark, current_voters)

    def register(self, broker: int, port: int) -> int:
        """Returns the broker's epoch."""
        fields = [
            struct.pack(">i", broker),
            compact(CLUSTER_ID.encode()),
            os.urandom(16),  # The incarnation.
            structs(compact(b"PLAINTEXT") + compact(b"127.0.0.1") + struct.pack(">Hh", port, 0)),
            structs(*(compact(name.encode()) + struct.pack(">hh", *levels) for name, levels in FEATURES.items())),
            NULL,  # The rack.
            b"\0",  # It does not migrate from ZooKeeper.
            varint(2) + os.urandom(16),  # One log directory.
            struct.pack(">q", -1),  # No previous epoch.
        ]
        return int(self.call(BROKER_REGISTRATION, b"".join(fields) + NO_TAGS).take("q"))

    def heartbeat(self, broker: int, epoch: int, wants_fence: bool = False) -> bool:
        """Returns whether the broker is fenced. It reports the offset of its registration, which is its epoch."""
        answer = self.call(BROKER_HEARTBEAT, struct.pack(">iqq??", broker, epoch, epoch, wants_fence, False) + NO_TAGS)
        _, is_fenced = answer.read(2)
        return bool(is_fenced)

    def fetch(self, epoch: int, start: Position) -> bytes | Position:
        """Returns record batches, or the id of the snapshot to fetch first."""
        fields = [
            struct.pack(">iiibii", 500, 0, FETCH_BYTES, 0, 0, -1),  # A wait of 500 ms, and no session.
            structs(METADATA_TOPIC_ID + structs(struct.pack(">iiqiqi", 0, epoch, *start, -1, 0))),
            structs(),  # The forgotten topics.
            compact(b""),  # The rack.
            tags({0: compact(CLUSTER_ID.encode()), 1: struct.pack(">iq", OBSERVER_ID, -1) + NO_TAGS}),
        ]
        answer = self.call(FETCH, b"".join(fields))
        answer.read(4)  # The session.
        enter_partition(answer, has_topic_id=True)
        answer.read(29)  # Three offsets, no aborted transactions, and the preferred replica.
        records, snapshot = answer.compact(), answer.tags().get(SNAPSHOT_ID_TAG)
        return Position(*struct.unpack_from(">qi", snapshot)) if snapshot else records

    def fetch_snapshot(self, epoch: int, snapshot: Position, start: int) -> tuple[int, bytes]:
        """Returns the size of the snapshot, and its next bytes."""
        partition = struct.pack(">iiqi", 0, epoch, *snapshot) + NO_TAGS + struct.pack(">q", start)
        body = struct.pack(">ii", OBSERVER_ID, FETCH_BYTES) + structs(METADATA_TOPIC + structs(partition))
        answer = self.call(FETCH_SNAPSHOT, body + tags({0: compact(CLUSTER_ID.encode())}))
        enter_partition(answer)
        answer.read(12)  # The snapshot's id.
        answer.tags()
        size, _ = struct.unpack(">qq", answer.read(16))
        return size, answer.compact()
