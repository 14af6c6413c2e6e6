"""A small client that talks to exactly one broker, about partition 0. It never retries."""

import functools
import socket
import struct
import time

DAY_MS = 86_400_000

# The kinds of owners of configs.
TOPIC, BROKER = 2, 4

UNKNOWN_TOPIC_OR_PARTITION = 3
NOT_LEADER_OR_FOLLOWER = 6
NOT_ENOUGH_REPLICAS = 19
TOPIC_AUTHORIZATION_FAILED = 29


def text(value):
    return struct.pack(">h", len(value)) + value.encode()


CRC_TABLE = [functools.reduce(lambda crc, _: crc >> 1 ^ 0x82F63B78 * (crc & 1), range(8), it) for it in range(256)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ CRC_TABLE[(crc ^ byte) & 255]
    return crc ^ 0xFFFFFFFF


def send(addr, key, version, body):
    host, port = addr.split(":")
    request = struct.pack(">hhi", key, version, 7) + text("test") + body
    connection = socket.create_connection((host, port), timeout=60)
    connection.sendall(struct.pack(">i", len(request)) + request)
    return connection


def call(addr, key, version, body):
    with send(addr, key, version, body) as connection, connection.makefile("rb") as answer:
        return answer.read(int.from_bytes(answer.read(4), "big"))[4:]


def about(topic, partition=0):
    """The bytes that name one topic and one of its partitions, in requests and in answers."""
    return struct.pack(">i", 1) + text(topic) + struct.pack(">ii", 1, partition)


def varint(number):
    """A length in a record."""
    groups = [2 * number >> shift & 127 for shift in range(0, max(1, (2 * number).bit_length()), 7)]
    return bytes([it | 128 for it in groups[:-1]] + groups[-1:])


def produce(addr, topic, acks=-1, age_days=0, partition=0, size=1):
    """Sends one message of `size` bytes, and returns the error code."""
    stamp = int(time.time() * 1000) - age_days * DAY_MS
    record = bytes([0, 0, 0, 1]) + varint(size) + b"m" * size + b"\0"
    record = varint(len(record)) + record
    checked = struct.pack(">hiqqqhii", 0, 0, stamp, stamp, -1, -1, -1, 1) + record
    batch = struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked
    body = struct.pack(">hhi", -1, acks, 30_000) + about(topic, partition) + struct.pack(">i", len(batch)) + batch
    return struct.unpack_from(">h", call(addr, 0, 3, body), len(about(topic)))[0]


def offsets(addr, topic, partition=0):
    """The first and the next offset that consumers see. None if the broker does not lead."""
    found = []
    for end in (-2, -1):
        answer = call(addr, 2, 1, struct.pack(">i", -1) + about(topic, partition) + struct.pack(">q", end))
        error, _, offset = struct.unpack_from(">hqq", answer, len(about(topic)))
        if error:
            return None
        found.append(offset)
    return tuple(found)


def api_keys(addr):
    return {key for key, _, _ in struct.iter_unpack(">hhh", call(addr, 18, 0, b"")[6:])}


def producer_id(addr):
    """A new producer id. None while the broker waits for its next block of them."""
    error, new = struct.unpack_from(">4xhq", call(addr, 22, 0, struct.pack(">hi", -1, 0)))
    return None if error else new


def move(addr, topic, broker):
    """Moves a partition to one broker."""
    name = bytes([len(topic) + 1]) + topic.encode()
    answer = call(addr, 45, 0, struct.pack(">xib", 30_000, 2) + name + struct.pack(">bibi3x", 2, 0, 2, broker))
    assert answer.partition(name)[2][5:7] == bytes(2), answer


def set_config(addr, kind, owner, name, value):
    """Sets a config with exactly this text, which Kafka's tool would trim or refuse. None deletes it."""
    change = text(name) + (struct.pack(">bh", 1, -1) if value is None else b"\0" + text(value))
    answer = call(addr, 44, 0, struct.pack(">ib", 1, kind) + text(owner) + struct.pack(">i", 1) + change + b"\0")
    assert answer[8:10] == bytes(2), answer


def begin_quotas(addr, prefix, count):
    """Asks for `count` quotas in one change, and returns the connection without waiting for the answer."""
    change = struct.pack(">i", 1) + text("producer_byte_rate") + struct.pack(">d?", 1e6, False)
    items = [struct.pack(">i", 1) + text("client-id") + text(f"{prefix}-{it}") + change for it in range(count)]
    return send(addr, 49, 0, struct.pack(">i", count) + b"".join(items) + b"\0")
