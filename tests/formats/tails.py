#!/usr/bin/env python3
"""Records five nodes that are killed under load: tails.py PROGRAM FOLDER

A directory learns of a commit only with its next entry. So Raft must decide which part of a tail counts.

| node | its log ends with | snapshot |
|---|---|---|
| 1, the leader | a write that only it has | late |
| 2 | a write that only nodes 1 and 2 have | none |
| 3 | an acknowledged write that it does not know to be committed | in the middle |
| 4 | an earlier write | none |
| 5 | a still earlier write | early |

Each write creates a topic, and the release places its replicas. FOLDER receives the directories and `answers.json`.
That file has the replicas of each acknowledged topic.
"""

import contextlib
import itertools
import json
import socket
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from nodes import HOST, RAFT, TAP, Cluster, port, send, wait_for
from recording import save, take_snapshot

NODES = (1, 2, 3, 4, 5)
WRITERS = 4

# The acknowledged writes between two steps.
STRIDE = 12


class Link:
    """Passes on the connections to one node. It can hold back their bytes."""

    def __init__(self, node: int) -> None:
        self.node, self.is_open = node, threading.Event()
        self.is_open.set()
        listener = socket.create_server((HOST, port(node, TAP)))
        threading.Thread(target=self.accept, args=(listener,), daemon=True).start()

    def accept(self, listener: socket.socket) -> None:
        while True:
            caller, _ = listener.accept()
            try:
                callee = socket.create_connection((HOST, port(self.node, RAFT)))
            except ConnectionRefusedError:
                caller.close()
                continue
            for args in ((caller, callee), (callee, caller)):
                threading.Thread(target=self.copy, args=args, daemon=True).start()

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        # Nodes are killed, so a connection may end anywhere.
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                self.is_open.wait()
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


def write_and_kill(cluster: Cluster, links: dict[int, Link], pool: ThreadPoolExecutor) -> list[str]:
    """Returns the acknowledged topics."""
    acknowledged: list[str] = []
    stop = threading.Event()

    def create(name: str) -> None:
        send("/create_topic", {"name": name, "partitions": 2, "replicationFactor": 2}, key=name, node=1)
        acknowledged.append(name)

    def write(writer: int) -> None:
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            create(f"topic-{writer}-{number}")

    def advance() -> None:
        goal = len(acknowledged) + STRIDE
        wait_for("more writes", lambda: len(acknowledged) >= goal)

    def append(name: str, node: int) -> None:
        """Waits until a write is in the log of `node`. A topic without partitions needs no read first."""
        pool.submit(send, "/create_topic", {"name": name}, node=1)
        logs = list((cluster.folder / f"node-{node}").glob("yakt.log.*"))
        wait_for(f"node {node} has {name}", lambda: any(name.encode() in it.read_bytes() for it in logs))

    writers = [pool.submit(write, writer) for writer in range(WRITERS)]
    try:
        for step, node in ((take_snapshot, 5), (take_snapshot, 3), (cluster.kill, 5), (cluster.kill, 4), (take_snapshot, 1)):
            advance()
            step(node)
        advance()
    finally:
        stop.set()
    for writer in writers:
        writer.result()

    # Each commit now needs node 3.
    create("on-three-nodes")
    links[3].is_open.clear()
    append("on-two-nodes", 2)
    links[2].is_open.clear()
    append("on-one-node", 1)
    cluster.kill()
    return acknowledged


def record(cluster: Cluster, folder: Path) -> None:
    links = {node: Link(node) for node in NODES}
    cluster.start(*NODES)
    for broker in range(1, 6):
        send("/register_broker", {"brokerId": broker, "brokerHost": "host", "brokerPort": 1, "rackId": f"rack-{broker % 3}"})
    with ThreadPoolExecutor(WRITERS) as pool:
        try:
            acknowledged = write_and_kill(cluster, links, pool)
        finally:
            cluster.kill()
    for file in cluster.folder.glob("node-*/*"):
        save(folder / file.relative_to(cluster.folder), file.read_bytes())

    # The release itself says where its rules have placed the replicas.
    for link in links.values():
        link.is_open.set()
    cluster.start(*NODES)
    records = send("/broker_mgmt/0")["records"]
    uuids = {it["fields"]["name"]: it["fields"]["topicUUID"] for it in records["TopicRecord"]}
    partitions = sorted((it["fields"] for it in records["PartitionRecord"]), key=lambda it: it["partitionId"])
    replicas = {name: [it["replicas"] for it in partitions if it["topicUUID"] == uuids[name]] for name in acknowledged}
    (folder / "answers.json").write_text(json.dumps(replicas, sort_keys=True) + "\n")


def main() -> None:
    program, folder = (Path(it).absolute() for it in sys.argv[1:])
    with tempfile.TemporaryDirectory() as scratch:
        cluster = Cluster(program, Path(scratch), False)
        try:
            record(cluster, folder)
        finally:
            cluster.kill()


if __name__ == "__main__":
    main()
