#!/usr/bin/env -S python3 -B
"""Fills a quorum of Kafka. Measures a new controller and a new shadow as they catch up, and then a takeover.

Needs Linux, Java 17, Maven and Python 3.10.
"""

import argparse
import itertools
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from pathlib import Path

from brokers import Sessions
from compare import (
    BROKERS,
    REST_SECONDS,
    TARGET,
    TOPIC_NUMBERS,
    Figures,
    common_options,
    fill,
    prepare,
)
from protocol import Refused
from quorum import Kafka, Quorum, Yakt

LIMIT_SECONDS = 600
# The pretended brokers send one heartbeat to each side. A leader that waits for the shared cores stays the leader.
SETTINGS = "broker.session.timeout.ms=3600000\ncontroller.quorum.fetch.timeout.ms=30000"


def seconds_until(attempt: Callable[[], None], pause: float = 0.05) -> float:
    begin = time.monotonic()
    while True:
        try:
            attempt()
            return time.monotonic() - begin
        except OSError:
            if time.monotonic() - begin > LIMIT_SECONDS:
                raise
        time.sleep(pause)


def create_topic(quorum: Quorum, node: int) -> int:
    number = next(TOPIC_NUMBERS)
    with quorum.connect(node) as connection:
        connection.begin_topic(number)
        connection.finish_topic()
    return number


def find_topic(quorum: Quorum, node: int, number: int) -> None:
    """Succeeds if the node has applied the topic, and therefore all earlier records."""
    if isinstance(quorum, Kafka):
        with quorum.connect(node) as connection:
            connection.find_topic(number)
        return
    with closing(HTTPConnection("127.0.0.1", quorum.port(node) - 1, timeout=10)) as http:
        http.request("GET", f"/get_topic_by_name/t{number:09}?consistency=stale")
        if (status := http.getresponse().status) != 200:
            raise Refused(f"node {node} answers {status} for topic {number}")


def wait_for_topic(quorum: Quorum, node: int, number: int) -> float:
    return seconds_until(lambda: find_topic(quorum, node, number))


def catch_up(name: str, quorum: Quorum, node: int, topic: int) -> Figures:
    time.sleep(REST_SECONDS)
    quorum.start(node)
    yield f"{name}: from its start to the last topic, ms", wait_for_topic(quorum, node, topic) * 1000
    time.sleep(REST_SECONDS)
    yield "… memory, MB", quorum.megabytes(node)


def takeover(kafka: Kafka, yakt: Yakt, brokers: Sessions) -> Figures:
    """One client creates topic after topic, and tries the next node of both quorums after an error."""
    command = [yakt.program, "kafka", "takeover", "--addr", f"127.0.0.1:{yakt.port(1) - 1}"]

    def check() -> None:
        if subprocess.run([*command, "--dry-run"], stdout=sys.stderr, check=False).returncode:
            raise Refused("the takeover has obstacles")

    seconds_until(check, pause=5)
    targets = itertools.cycle([(quorum, node) for quorum in (kafka, yakt) for node in quorum.nodes])
    target: tuple[Quorum, int] = kafka, kafka.leader()
    created = {create_topic(*target): time.monotonic()}
    end, has_switched = time.monotonic() + LIMIT_SECONDS, False
    with subprocess.Popen([*command, "--yes"], stdout=sys.stderr) as switch:
        while time.monotonic() < end and not switch.poll():
            time.sleep(0.01)
            with suppress(OSError):
                number = create_topic(*target)
                created[number] = time.monotonic()
                if target[0] is yakt and not has_switched:
                    brokers.quorum = yakt
                    brokers.send_heartbeats()
                    end, has_switched = time.monotonic() + REST_SECONDS, True
                continue
            target = next(targets)
    if switch.returncode or not has_switched:
        raise RuntimeError("the takeover failed")
    leader = yakt.leader()
    for number in created:
        find_topic(yakt, leader, number)
    pause = max(later - earlier for earlier, later in itertools.pairwise(created.values()))
    yield "takeover: the longest time between two acknowledged changes, ms", pause * 1000


def measure(kafka: Kafka, yakt: Yakt, options: argparse.Namespace) -> Figures:
    kafka.start()
    with kafka.connect(kafka.leader(whole=True)) as leader:
        brokers = Sessions(kafka, BROKERS)
        brokers.close()
        fill(leader, options.partitions)
    last = create_topic(kafka, kafka.leader())
    for node in kafka.nodes:
        wait_for_topic(kafka, node, last)

    new = options.nodes + 1
    kafka.format(new, "--no-initial-controllers")
    yield from catch_up("a new controller of Kafka", kafka, new, last)
    kafka.kill(new)
    yield from catch_up("a new shadow of one node", yakt, 1, last)
    yakt.start(*yakt.nodes[1:])
    for node in yakt.nodes:
        wait_for_topic(yakt, node, last)
    time.sleep(REST_SECONDS)
    yield from takeover(kafka, yakt, brokers)


def main() -> None:
    options = common_options(__doc__).parse_args()
    java, program = prepare(options)
    with ExitStack() as stack:
        old, new = (Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorum-", dir=TARGET))) for _ in "12")
        settings = f"{SETTINGS}\ncontroller.quorum.append.linger.ms={options.linger}"
        kafka = Kafka(options.nodes, options.port + 90, old, java, settings)
        flags = ["--kafka-shadow", kafka.addresses, "--kafka-properties", str(old / "1.properties")]
        yakt = Yakt(options.nodes, options.port, new, program, *flags)
        stack.callback(kafka.kill)
        stack.callback(yakt.kill)
        print(f"| {options.partitions:,} partitions | |\n|---|---|")
        for what, value in measure(kafka, yakt, options):
            print(f"| {what} | {value:,.0f} |", flush=True)


if __name__ == "__main__":
    main()
