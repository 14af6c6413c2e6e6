"""The messages in the files of brokers, and the damage of a power loss."""

import os
import re
import struct
from contextlib import suppress
from typing import NamedTuple

# A batch begins with its offset, its size, and the epoch of the leader that wrote it.
HEADER = struct.Struct(">qii")
# Each batch has one message, whose value begins with its serial number.
SERIAL = re.compile(rb"<serial (\d+)>")


class Batch(NamedTuple):
    offset: int
    epoch: int
    # None for the marker of a transaction.
    serial: int | None
    position: int


def value(serial, size):
    return f"<serial {serial}>".encode().ljust(size, b".")


def batches(file):
    data, position = file.read_bytes(), 0
    while position + HEADER.size <= len(data):
        offset, size, epoch = HEADER.unpack_from(data, position)
        end = position + 12 + size
        if size <= 0 or end > len(data):
            return
        serial = SERIAL.search(data, position, min(end, position + 128))
        yield Batch(offset, epoch, serial and int(serial[1]), position)
        position = end


def segments(folder):
    """Compaction replaces segments by way of a `.swap` file."""
    with suppress(FileNotFoundError, NotADirectoryError):
        return sorted(folder / it for it in os.listdir(folder) if it.endswith((".log", ".log.swap")))
    return []


def local(folder):
    """The batches of a replica, whose broker may rename and delete segments meanwhile."""
    while True:
        files = segments(folder)
        with suppress(FileNotFoundError):
            found = [it for file in files for it in batches(file)]
            if files == segments(folder):
                return found


def tiered(folder, tier):
    """The batches in the remote tier that precede a replica's segments, and belong to its history."""
    files = segments(folder)
    if not files or not (start := int(files[0].name[:20])):
        return []
    lines = (folder / "leader-epoch-checkpoint").read_text().splitlines()[2:]
    epochs = [tuple(map(int, it.split())) for it in lines]

    def is_own(batch):
        return batch.epoch == max((epoch for epoch, first in epochs if first <= batch.offset), default=None)

    remote = [it for copy in tier.glob(f"*/{folder.name}-*") for it in local(copy)]
    return [it for it in remote if it.offset < start and is_own(it)]


def end(folder):
    return max((it.offset + 1 for it in local(folder)), default=0)


def cut(folder, synced, depth):
    """Drops batches from the offset `synced` on. A broker syncs each segment that it rolls, so those stay whole."""
    for file in segments(folder)[-1:]:
        starts = [it.position for it in batches(file) if it.offset >= synced]
        if starts and depth != "nothing":
            torn = (starts[-1] + file.stat().st_size) // 2
            os.truncate(file, {"torn": torn, "last": starts[-1], "half": starts[len(starts) // 2], "all": starts[0]}[depth])
