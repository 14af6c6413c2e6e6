#!/usr/bin/env -S python3 -B
"""Measures Kafka's controller and YAKt with the same requests of Kafka's protocol, one after the other.

Needs Linux, Java 17, Maven and Python 3.10. Kafka is tuned in its favour: no INFO log, a warm-up, a larger
heap, and no wait before an append. Its own defaults are `--heap 1G --linger 25`.
"""

import argparse
import itertools
import os
import selectors
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

from brokers import Observer, Sessions
from protocol import Connection
from quorum import Kafka, Quorum, Yakt
from support.processes import ROOT, classpath

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
BROKERS = 6
TOPIC_PARTITIONS = 1000
# The number of new brokers that fetch everything, one after the other.
NEW_BROKERS = 5
# A quorum rests for this time before its memory is read, and before its leader is killed.
REST_SECONDS = 3
# A large quorum rests until it uses less than this part of a core, so that its snapshots are finished.
IDLE_CORES = 0.1
RESTS_MAX = 40
# The flags of `kafka-server-start.sh`.
JAVA_FLAGS = "-Xms1G -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:MaxInlineLevel=15"
TOPIC_NUMBERS = itertools.count()

Figures = Iterator[tuple[str, float]]


def milliseconds_since(begin: float) -> float:
    return (time.monotonic() - begin) * 1000


def creation_rate(quorum: Quorum, connections: int, seconds: float) -> float:
    """Each connection creates one topic after another. Every answer must be a success."""
    leader = quorum.leader(whole=True)
    with selectors.DefaultSelector() as selector, ExitStack() as stack:
        opened = [stack.enter_context(quorum.connect(leader)) for _ in range(connections)]
        begin, created = time.monotonic(), 0
        for connection in opened:
            selector.register(connection.socket, selectors.EVENT_READ, connection)
            connection.begin_topic(next(TOPIC_NUMBERS))
        while selector.get_map():
            if not (ready := selector.select(60)):
                raise TimeoutError("no topic was created for 60 s")
            for key, _ in ready:
                key.data.finish_topic()
                created += 1
                if time.monotonic() - begin < seconds:
                    key.data.begin_topic(next(TOPIC_NUMBERS))
                else:
                    selector.unregister(key.fileobj)
        return created / (time.monotonic() - begin)


def first_write(quorum: Quorum) -> None:
    def create(node: int) -> None:
        with quorum.connect(node, 20) as connection:
            connection.begin_topic(next(TOPIC_NUMBERS))
            connection.finish_topic()

    quorum.at_any_node(create)


def failover(quorum: Quorum) -> float:
    time.sleep(REST_SECONDS)
    leader = quorum.leader(whole=True)
    begin = time.monotonic()
    quorum.kill(leader)
    first_write(quorum)
    elapsed = milliseconds_since(begin)
    quorum.start(leader)
    return elapsed


def small_cluster(quorum: Quorum, options: argparse.Namespace) -> Figures:
    begin = time.monotonic()
    quorum.start()
    quorum.leader(whole=True)
    yield "start of a new quorum, ms", milliseconds_since(begin)
    with closing(Sessions(quorum, BROKERS)):
        time.sleep(REST_SECONDS)
        yield "idle memory, MB", quorum.megabytes()
        times = [failover(quorum) for _ in range(options.failovers)]
        yield "kill -9 of the leader to the next write, ms", statistics.median(times)
        creation_rate(quorum, 64, options.warm_up if isinstance(quorum, Kafka) else 1)
        for connections, name in (1, "1 connection"), (64, "64 connections"):
            yield f"{name}, topics/s", statistics.median(creation_rate(quorum, connections, 2) for _ in range(3))


def fence(quorum: Quorum, observer: Observer, epoch: int) -> None:
    """Fences broker 1, and fetches the records. The load may depose the leader, and a broker then asks the next."""

    def attempt(node: int) -> None:
        with quorum.connect(node) as connection:
            if not connection.heartbeat(1, epoch, wants_fence=True):
                raise RuntimeError("the broker was not fenced")
            observer.leader = connection
            observer.catch_up()

    try:
        attempt(quorum.leader())
    except OSError as error:
        print(f"the fencing failed ({error}); its figure includes further attempts", file=sys.stderr)
        quorum.at_any_node(attempt)


def fetch_everything(leader: Connection, partitions: int) -> tuple[Observer, float]:
    """Returns a new broker that has caught up, and its time in milliseconds."""
    observer, begin = Observer(leader), time.monotonic()
    observer.catch_up()
    # The record of a partition has more than 50 bytes.
    if observer.fetched_bytes < 50 * partitions:
        raise RuntimeError(f"{observer.fetched_bytes} fetched bytes cannot contain all partitions")
    return observer, milliseconds_since(begin)


def fill(leader: Connection, partitions: int) -> None:
    for left in range(partitions, 0, -TOPIC_PARTITIONS):
        leader.begin_topic(next(TOPIC_NUMBERS), min(left, TOPIC_PARTITIONS))
        leader.finish_topic()


def rest(quorum: Quorum) -> None:
    for _ in range(RESTS_MAX):
        before = quorum.processor_seconds()
        time.sleep(REST_SECONDS)
        if quorum.processor_seconds() - before < IDLE_CORES * REST_SECONDS:
            return
    print("the quorum stays busy; the next figures include its work", file=sys.stderr)


def restart(quorum: Quorum, when: str) -> Figures:
    quorum.kill()
    begin = time.monotonic()
    quorum.start()
    first_write(quorum)
    yield f"… restart {when} to the first write, ms", milliseconds_since(begin)
    yield f"… restart {when}, processor time of all nodes, ms", quorum.processor_seconds() * 1000


def large_cluster(quorum: Quorum, options: argparse.Namespace) -> Figures:
    quorum.start()
    with quorum.connect(quorum.leader(whole=True)) as leader, closing(Sessions(quorum, BROKERS)) as sessions:
        begin = time.monotonic()
        fill(leader, options.partitions)
        yield f"{options.partitions:,} partitions: creation, ms", milliseconds_since(begin)
        rest(quorum)
        yield "… memory, MB", quorum.megabytes()

        observers, times = zip(*(fetch_everything(leader, options.partitions) for _ in range(NEW_BROKERS)), strict=True)
        yield f"… a new broker fetches everything, median of {NEW_BROKERS}, ms", statistics.median(times)
        yield "… the first of them, ms", times[0]

        earlier_leader = quorum.leader()
        epoch, begin = sessions.silence(1), time.monotonic()
        fence(quorum, observers[-1], epoch)
        yield f"… 1 of {BROKERS} brokers fenced, and the records fetched, ms", milliseconds_since(begin)

        if quorum.leader(whole=True) != earlier_leader:
            print("the leader changed during the fencing", file=sys.stderr)
        peak = quorum.peak_megabytes()
        yield from restart(quorum, "immediately after the fencing")
        rest(quorum)
        peak = max(peak, quorum.peak_megabytes())
        yield from restart(quorum, "after a rest")
        yield "… peak memory, MB", max(peak, quorum.peak_megabytes())


def common_options(about: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=about, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--yakt", metavar="PROGRAM", help="without it, the optimised program is built")
    parser.add_argument("--kafka", default="4.3.1", help="the release to fetch")
    parser.add_argument("--nodes", type=int, choices=(3, 5, 7, 9), default=3, help="the size of each quorum")
    parser.add_argument("--partitions", type=int, default=500_000, help="the size of the large cluster")
    parser.add_argument("--heap", default="4G", help="the largest heap of each JVM, 1G or more")
    parser.add_argument("--linger", type=int, default=0, help="controller.quorum.append.linger.ms")
    parser.add_argument("--port", type=int, default=26000, help="the first of 200 free ports")
    return parser


def prepare(options: argparse.Namespace) -> tuple[list[str], str]:
    """Fetches Kafka and builds YAKt. Returns the command of the JVM, and YAKt's program."""
    for program in "java", "mvn", options.yakt or "cargo":
        if not shutil.which(program):
            sys.exit(f"the program {program} was not found")
    # The nodes must also end after a SIGTERM.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    java = ["java", *JAVA_FLAGS.split(), f"-Xmx{options.heap}", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
    java += ["-cp", classpath(options.kafka)]
    if not options.yakt:
        subprocess.run(["cargo", "build", "--locked", "--release", "-p", "yakt"], cwd=ROOT, check=True)
    # The data goes here. The system's temporary folder may be in memory, where a sync costs nothing.
    TARGET.mkdir(parents=True, exist_ok=True)
    return java, options.yakt or str(TARGET / "release/yakt")


def main() -> None:
    parser = common_options(__doc__)
    parser.add_argument("--failovers", type=int, default=5, help="the number of killed leaders")
    parser.add_argument("--warm-up", type=float, default=30, help="seconds of load for the JVM")
    options = parser.parse_args()
    if min(options.partitions, options.failovers) < 1:
        parser.error("--partitions and --failovers must be 1 or more")
    java, program = prepare(options)
    settings = f"controller.quorum.append.linger.ms={options.linger}"
    rows: dict[str, dict[str, float]] = {}
    for measure, name in itertools.product((small_cluster, large_cluster), ("YAKt", "Kafka")):
        with tempfile.TemporaryDirectory(prefix="quorum-", dir=TARGET) as folder:
            quorum = (
                Yakt(options.nodes, options.port, Path(folder), program)
                if name == "YAKt"
                else Kafka(options.nodes, options.port + 100, Path(folder), java, settings)
            )
            try:
                for what, value in measure(quorum, options):
                    print(f"{name}: {what}: {value:,.0f}", file=sys.stderr)
                    rows.setdefault(what, {})[name] = value
            finally:
                quorum.kill()

    print("| | Kafka | YAKt | times better |\n|---|---|---|---|")
    for what, row in rows.items():
        kafka, yakt = row["Kafka"], row["YAKt"]
        print(f"| {what} | {kafka:,.0f} | {yakt:,.0f} | {yakt / kafka if what.endswith('/s') else kafka / yakt:.2f} |")


if __name__ == "__main__":
    main()
