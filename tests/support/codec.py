"""The types and the frames of Kafka's protocol. The callers know the fields of their requests."""

import base64
import functools
import os
import struct
from collections.abc import Iterable
from typing import Any, BinaryIO

# The kinds of owners of configs.
TOPIC, BROKER, METRICS, GROUP = 2, 4, 16, 32

NULL_TEXT = b"\xff\xff"
# These belong to flexible versions (KIP-482).
NO_TAGS = NULL = b"\0"

HEADER = struct.Struct(">ihhi")
CRC_TABLE = [functools.reduce(lambda crc, _: crc >> 1 ^ 0x82F63B78 * (crc & 1), range(8), it) for it in range(256)]


def new_id() -> str:
    """A random id whose text does not begin with a dash."""
    return base64.urlsafe_b64encode(b"\x42" + os.urandom(15)).decode().rstrip("=")


def pack(form: str, *values: object) -> bytes:
    return struct.pack(">" + form, *values)


def varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def text(value: str) -> bytes:
    return pack("h", len(value.encode())) + value.encode()


def blob(data: bytes) -> bytes:
    return pack("i", len(data)) + data


def array(items: Iterable[bytes]) -> bytes:
    items = list(items)
    return pack("i", len(items)) + b"".join(items)


def compact(data: bytes) -> bytes:
    """A text or a blob of a flexible version."""
    return varint(len(data) + 1) + data


def structs(*items: bytes) -> bytes:
    """An array of a flexible version, whose items have no tagged fields."""
    return varint(len(items) + 1) + NO_TAGS.join((*items, b""))


def tags(fields: dict[int, bytes]) -> bytes:
    return varint(len(fields)) + b"".join([varint(tag) + varint(len(it)) + it for tag, it in fields.items()])


def encode(value: object) -> bytes:
    """For flexible versions. A tuple is a struct without tags. An integer has 32 bits. Bytes are encoded already."""
    if isinstance(value, tuple):
        return b"".join(map(encode, value)) + NO_TAGS
    if isinstance(value, list):
        return varint(len(value) + 1) + b"".join(map(encode, value))
    if isinstance(value, str):
        return compact(value.encode())
    return value if isinstance(value, bytes) else pack("?" if isinstance(value, bool) else "i", value)


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ CRC_TABLE[(crc ^ byte) & 255]
    return crc ^ 0xFFFFFFFF


def batch(key: bytes | None, value: bytes, stamp: int, producer: tuple[int, int] | None = None) -> bytes:
    """A batch of one message. With the id and the epoch of a `producer`, it begins a transaction."""

    def sized(data: bytes | None) -> bytes:
        return b"\1" if data is None else varint(2 * len(data)) + data

    flags, identity = (0x10, (*producer, 0)) if producer else (0, (-1, -1, -1))
    checked = pack("hiqqqhii", flags, 0, stamp, stamp, *identity, 1)
    checked += sized(bytes(3) + sized(key) + sized(value) + bytes(1))
    return pack("qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked


def frame(key: int, version: int, body: bytes, correlation: int = 0, client: bytes = NULL_TEXT) -> bytes:
    """A request with its size. In a flexible version, `body` begins with the header's tags."""
    return HEADER.pack(8 + len(client) + len(body), key, version, correlation) + client + body


def read_frame(stream: BinaryIO) -> bytes:
    """The next request or answer, as far as it arrives before the connection ends."""
    return stream.read(int.from_bytes(stream.read(4), "big"))


class Reader:
    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def read(self, count: int) -> bytes:
        start = self.at
        self.at = end = start + count
        if end > len(self.data):
            raise ValueError(f"the answer ends after {len(self.data)} bytes")
        return self.data[start:end]

    def take(self, form: str) -> Any:
        """One value, or a tuple of several."""
        values = struct.unpack(">" + form, self.read(struct.calcsize(">" + form)))
        return values if len(values) > 1 else values[0]

    def text(self) -> str:
        return self.read(max(0, self.take("h"))).decode()

    def items(self) -> range:
        return range(self.take("i"))

    def varint(self) -> int:
        [byte] = self.read(1)
        return byte if byte < 0x80 else byte & 0x7F | self.varint() << 7

    def length(self) -> int:
        """The length of a compact array, text or blob. Null counts as empty."""
        return max(self.varint() - 1, 0)

    def compact(self) -> bytes:
        return self.read(self.length())

    def compact_text(self) -> str | None:
        size = self.varint()
        return self.read(size - 1).decode() if size else None

    def tags(self) -> dict[int, bytes]:
        return {self.varint(): self.read(self.varint()) for _ in range(self.varint())}


def receive(stream: BinaryIO, peer: str) -> Reader:
    """The next whole answer, after its correlation id."""
    size = int.from_bytes(stream.read(4), "big")
    data = stream.read(size)
    if not size or len(data) < size:
        raise ConnectionResetError(f"{peer} has closed the connection")
    return Reader(data[4:])
