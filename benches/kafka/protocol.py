"""The requests of Kafka's protocol that the benchmarks send, each in one version.

An answer is read only as far as it is needed. An error code in it raises `Refused`.
"""

import os
import socket
import struct
from typing import NamedTuple

CLUSTER_ID = "q1Sh-9_ISia_zwGINzRvyQ"
METADATA_TOPIC = "__cluster_metadata"
METADATA_TOPIC_ID = bytes(15) + b"\x01"
OBSERVER_ID = 99
FETCH_BYTES = 1 << 20
SNAPSHOT_ID_TAG = 2
NO_TAGS = NULL = b"\0"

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


def short(length: int) -> bytes:
    """A varint of one byte, which suffices for these requests."""
    assert length < 0x80, f"{length} needs a longer varint"
    return bytes([length])


def string(text: str) -> bytes:
    return short(len(text) + 1) + text.encode("ascii")


def structs(*items: bytes) -> bytes:
    return short(len(items) + 1) + b"".join(item + NO_TAGS for item in items)


def tagged(*fields: bytes) -> bytes:
    """The fields with the tags 0, 1, and so on."""
    return short(len(fields)) + b"".join(short(tag) + short(len(it)) + it for tag, it in enumerate(fields))


class Reader:
    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def take(self, count: int) -> bytes:
        self.at += count
        if self.at > len(self.data):
            raise ValueError(f"the answer ends after {len(self.data)} bytes")
        return self.data[self.at - count : self.at]

    def integer(self, size: int) -> int:
        return int.from_bytes(self.take(size), "big", signed=True)

    def varint(self) -> int:
        [byte] = self.take(1)
        return byte if byte < 0x80 else byte & 0x7F | self.varint() << 7

    def length(self) -> int:
        return max(self.varint() - 1, 0)

    def blob(self) -> bytes:
        return self.take(self.length())

    def tags(self) -> dict[int, bytes]:
        return {self.varint(): self.take(self.varint()) for _ in range(self.varint())}

    def check(self) -> None:
        if code := self.integer(2):
            raise (SnapshotGone if code == SNAPSHOT_NOT_FOUND else Refused)(f"Kafka's error code {code}")

    def enter_partition(self, has_topic_id: bool = False) -> None:
        """Reads up to the error code of the only partition of the only topic, and checks that code."""
        self.length()
        self.take(16 if has_topic_id else self.length())
        self.length()
        self.take(4)
        self.check()


class Connection:
    def __init__(self, port: int, timeout: float = 180) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def send(self, request: tuple[int, int], body: bytes) -> None:
        # The header has 11 bytes: the request, the correlation id 0, and the client id "x".
        self.socket.sendall(struct.pack(">ihhihc", 11 + len(body), *request, 0, 1, b"x") + body)

    def receive(self) -> Reader:
        """The next answer, after its correlation id."""
        size = int.from_bytes(self.file.read(4), "big")
        data = self.file.read(size)
        if not data or len(data) < size:
            raise ConnectionError("the node closed the connection")
        return Reader(data[4:])

    def call(self, request: tuple[int, int], body: bytes) -> Reader:
        """The answer to a flexible request, after its error code."""
        self.send(request, NO_TAGS + body)
        answer = self.receive()
        answer.tags()
        if request != DESCRIBE_QUORUM:
            answer.take(4)  # The throttle time.
        answer.check()
        return answer

    def begin_topic(self, number: int, partitions: int = 1) -> None:
        """Asks for a topic with three replicas, no assignments and no configs, within 60 s."""
        name = b"t%09d" % number
        self.send(CREATE_TOPICS, struct.pack(">ih10sihiii?", 1, 10, name, partitions, 3, 0, 0, 60_000, False))

    def finish_topic(self) -> None:
        answer = self.receive()
        answer.take(20)  # The throttle time, the number of topics, and the name.
        answer.check()

    def find_topic(self, number: int) -> None:
        """Succeeds if this controller has applied the topic's creation."""
        resource = b"\x02" + string(f"t{number:09}") + NULL  # A topic, with all of its configs.
        self.send(DESCRIBE_CONFIGS, NO_TAGS + structs(resource) + bytes(2) + NO_TAGS)
        answer = self.receive()
        answer.take(6)  # The header's tags, the throttle time, and the number of results.
        answer.check()

    def describe_quorum(self) -> Leadership:
        answer = self.call(DESCRIBE_QUORUM, structs(string(METADATA_TOPIC) + structs(bytes(4))) + NO_TAGS)
        answer.enter_partition()
        leader_id, epoch, high_watermark = struct.unpack(">iiq", answer.take(16))
        current_voters = 0
        for _ in range(answer.length()):
            _, log_end, _, _ = struct.unpack(">iqqq", answer.take(28))
            answer.tags()
            current_voters += log_end >= high_watermark > 0
        return Leadership(leader_id, epoch, high_watermark, current_voters)

    def register(self, broker: int, port: int) -> int:
        """Returns the broker's epoch."""
        fields = [
            struct.pack(">i", broker),
            string(CLUSTER_ID),
            os.urandom(16),  # The incarnation.
            structs(string("PLAINTEXT") + string("127.0.0.1") + struct.pack(">Hh", port, 0)),
            structs(*(string(name) + struct.pack(">hh", *levels) for name, levels in FEATURES.items())),
            NULL,  # The rack.
            b"\0",  # It does not migrate from ZooKeeper.
            short(2) + os.urandom(16),  # One log directory.
            struct.pack(">q", -1),  # No previous epoch.
        ]
        return self.call(BROKER_REGISTRATION, b"".join(fields) + NO_TAGS).integer(8)

    def heartbeat(self, broker: int, epoch: int, wants_fence: bool = False) -> bool:
        """Returns whether the broker is fenced. It reports the offset of its registration, which is its epoch."""
        answer = self.call(BROKER_HEARTBEAT, struct.pack(">iqq??", broker, epoch, epoch, wants_fence, False) + NO_TAGS)
        _, is_fenced = answer.take(2)
        return bool(is_fenced)

    def fetch(self, epoch: int, start: Position) -> bytes | Position:
        """Returns record batches, or the id of the snapshot to fetch first."""
        fields = [
            struct.pack(">iiibii", 500, 0, FETCH_BYTES, 0, 0, -1),  # A wait of 500 ms, and no session.
            structs(METADATA_TOPIC_ID + structs(struct.pack(">iiqiqi", 0, epoch, *start, -1, 0))),
            structs(),  # The forgotten topics.
            string(""),  # The rack.
            tagged(string(CLUSTER_ID), struct.pack(">iq", OBSERVER_ID, -1) + NO_TAGS),
        ]
        answer = self.call(FETCH, b"".join(fields))
        answer.take(4)  # The session.
        answer.enter_partition(has_topic_id=True)
        answer.take(29)  # Three offsets, no aborted transactions, and the preferred replica.
        records, snapshot = answer.blob(), answer.tags().get(SNAPSHOT_ID_TAG)
        return Position(*struct.unpack_from(">qi", snapshot)) if snapshot else records

    def fetch_snapshot(self, epoch: int, snapshot: Position, start: int) -> tuple[int, bytes]:
        """Returns the size of the snapshot, and its next bytes."""
        partition = struct.pack(">iiqi", 0, epoch, *snapshot) + NO_TAGS + struct.pack(">q", start)
        body = struct.pack(">ii", OBSERVER_ID, FETCH_BYTES) + structs(string(METADATA_TOPIC) + structs(partition))
        answer = self.call(FETCH_SNAPSHOT, body + tagged(string(CLUSTER_ID)))
        answer.enter_partition()
        answer.take(12)  # The snapshot's id.
        answer.tags()
        size, _ = struct.unpack(">qq", answer.take(16))
        return size, answer.blob()
