#!/usr/bin/env -S python3 -B
"""Runs the large case of compare.py for two builds of `yakt`, and for the new one also with a tenth of the partitions.

Needs Linux, Python 3.10, and about 8 GB of memory for five million partitions.
"""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

from compare import TARGET, large_cluster
from quorum import Yakt


def measure(program: str, partitions: int, port: int) -> dict[str, float]:
    TARGET.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="quorum-", dir=TARGET) as folder:
        quorum = Yakt(3, port, Path(folder), program)
        try:
            figures = dict(large_cluster(quorum, argparse.Namespace(partitions=partitions)))
        finally:
            quorum.kill()
    print(f"{program}: {figures}", file=sys.stderr)
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("old", metavar="OLD")
    parser.add_argument("new", metavar="NEW")
    parser.add_argument("--partitions", type=int, default=5_000_000, help="the size of the large cluster")
    parser.add_argument("--port", type=int, default=26000, help="the first of 40 free ports")
    options = parser.parse_args()
    if options.partitions < 10:
        parser.error("--partitions must be 10 or more")
    # The nodes must also end after a SIGTERM.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    old, new = (measure(program, options.partitions, options.port) for program in (options.old, options.new))
    tenth = measure(options.new, options.partitions // 10, options.port)
    print("| | old | new | ratio | new, a tenth | growth |\n|---|---|---|---|---|---|")
    for (what, now), before, small in zip(new.items(), old.values(), tenth.values(), strict=True):
        print(f"| {what} | {before:,.0f} | {now:,.0f} | {now / before:.2f} | {small:,.0f} | {now / small:.1f} |")


if __name__ == "__main__":
    main()
