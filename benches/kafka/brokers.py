"""The two things that a broker does at its controller: it keeps a session, and fetches the metadata."""

import struct
import sys
import threading
from contextlib import suppress
from functools import partial

from protocol import Connection, Position, SnapshotGone
from quorum import Quorum

BATCH_HEADER_BYTES = 61
# Release 0.3.0 drops a snapshot that takes more than 10 s to encode.
DOWNLOADS_MAX = 5


class Sessions:
    """Brokers 1 to `count`, which register, and then send a heartbeat every second."""

    def __init__(self, quorum: Quorum, count: int) -> None:
        self.quorum, self.done, self.sending = quorum, threading.Event(), threading.Lock()
        self.epochs = {it: quorum.at_any_node(partial(self.register, it)) for it in range(1, count + 1)}
        if any(self.send_heartbeats()):
            raise RuntimeError("a new broker stays fenced")
        self.thread = threading.Thread(target=self.keep_alive, daemon=True)
        self.thread.start()

    def register(self, broker: int, node: int) -> int:
        with self.quorum.connect(node) as connection:
            return connection.register(broker, self.quorum.port_base + broker)

    def send_heartbeats(self) -> list[bool]:
        """Returns whether each broker is fenced."""
        with self.quorum.connect(self.quorum.leader(seconds=5)) as connection, self.sending:
            return [connection.heartbeat(broker, epoch) for broker, epoch in self.epochs.items()]

    def keep_alive(self) -> None:
        while not self.done.wait(1):
            # The comparison kills leaders, so a round may fail.
            with suppress(OSError):
                self.send_heartbeats()

    def silence(self, broker: int) -> int:
        """Ends the heartbeats of a broker, and returns its epoch."""
        with self.sending:
            return self.epochs.pop(broker)

    def close(self) -> None:
        self.done.set()
        self.thread.join()


class Observer:
    """Reads the metadata log as a broker does, without decoding the records."""

    def __init__(self, leader: Connection) -> None:
        self.leader, self.position, self.fetched_bytes = leader, Position(0, 0), 0

    def catch_up(self) -> None:
        leadership = self.leader.describe_quorum()
        downloads = 0
        while self.position.offset < leadership.high_watermark:
            answer = self.leader.fetch(leadership.epoch, self.position)
            if not isinstance(answer, Position):
                self.skip(answer)
                continue
            downloads += 1
            try:
                self.download(leadership.epoch, answer)
            except SnapshotGone:
                if downloads >= DOWNLOADS_MAX:
                    raise
                print("the snapshot was dropped; the next figure includes another download", file=sys.stderr)

    def skip(self, batches: bytes) -> None:
        """Moves past the whole batches. Kafka may cut off the last one."""
        at = 0
        while at + BATCH_HEADER_BYTES <= len(batches):
            base, length, epoch, last_delta = struct.unpack_from(">qii7xi", batches, at)
            end = at + 12 + length
            if end > len(batches):
                break
            self.position, at = Position(base + last_delta + 1, epoch), end
        self.fetched_bytes += at

    def download(self, epoch: int, snapshot: Position) -> None:
        at, size = 0, 1
        while at < size:
            size, chunk = self.leader.fetch_snapshot(epoch, snapshot, at)
            at += len(chunk)
        self.position = snapshot
        self.fetched_bytes += size
