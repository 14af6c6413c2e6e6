"""A small client that talks to exactly one broker, about partition 0. It never retries."""

import socket
import struct
import time

from support.codec import (
    NO_TAGS,
    NULL_TEXT,
    array,
    batch,
    blob,
    encode,
    frame,
    read_frame,
    text,
)

DAY_MS = 86_400_000

UNKNOWN_TOPIC_OR_PARTITION = 3
NOT_LEADER_OR_FOLLOWER = 6
NOT_ENOUGH_REPLICAS = 19
TOPIC_AUTHORIZATION_FAILED = 29


def send(addr, key, version, body):
    host, port = addr.split(":")
    connection = socket.create_connection((host, port), timeout=60)
    connection.sendall(frame(key, version, body, 7, text("test")))
    return connection


def call(addr, key, version, body):
    with send(addr, key, version, body) as connection, connection.makefile("rb") as answer:
        return read_frame(answer)[4:]


def about(topic, partition=0):
    """The bytes that name one topic and one of its partitions, in requests and in answers."""
    return array([text(topic) + struct.pack(">ii", 1, partition)])


def produce(addr, topic, acks=-1, age_days=0, partition=0, size=1):
    """Sends one message of `size` bytes, and returns the error code."""
    stamp = int(time.time() * 1000) - age_days * DAY_MS
    body = NULL_TEXT + struct.pack(">hi", acks, 30_000) + about(topic, partition) + blob(batch(None, b"m" * size, stamp))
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
    answer = call(addr, 45, 0, NO_TAGS + encode((30_000, [(topic, [(0, [broker])])])))
    assert answer.partition(encode(topic))[2][5:7] == bytes(2), answer


def set_config(addr, kind, owner, name, value):
    """Sets a config with exactly this text, which Kafka's tool would trim or refuse. None deletes it."""
    change = text(name) + (struct.pack(">bh", 1, -1) if value is None else b"\0" + text(value))
    answer = call(addr, 44, 0, struct.pack(">ib", 1, kind) + text(owner) + array([change]) + b"\0")
    assert answer[8:10] == bytes(2), answer


def begin_quotas(addr, prefix, count):
    """Asks for `count` quotas in one change, and returns the connection without waiting for the answer."""
    change = array([text("producer_byte_rate") + struct.pack(">d?", 1e6, False)])
    items = array(array([text("client-id") + text(f"{prefix}-{it}")]) + change for it in range(count))
    return send(addr, 49, 0, items + b"\0")
