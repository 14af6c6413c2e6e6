#!/usr/bin/env python3
"""Captures the directories of a cluster of release 0.1.0: capture_1.py PROGRAM FOLDER

The three directories differ as much as those of a real cluster can. Node 1 has an early snapshot, node 2 has
none, and node 3 has a later snapshot and lacks the last entries. All nodes are killed, so the last entry is
acknowledged but not known to be committed.

FOLDER receives the files, compressed, the release's complete metadata, and its answers to requests with
idempotency keys. The nodes use ports below 40, which needs root: see capture.py.
"""

import gzip
import json
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

keyed = []


def send(path, body=None, node=1):
    key = f"key-{len(keyed)}"
    headers = {"Content-Type": "application/json", "Idempotency-Key": key}
    data = None if body is None else json.dumps(body).encode()
    try:
        answer = urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{node}0{path}", data, headers))
    except urllib.error.HTTPError as refusal:
        answer = refusal
    text = answer.read()
    found = json.loads(text) if text.startswith(b"{") else None
    assert answer.status < 500, f"{path}: {text!r}"
    if body:
        keyed.append({"path": path, "body": body, "key": key, "status": answer.status, "answer": found})
    return found


def write_every_command(n):
    """Uses the broker ids from n + 1 on, and meets most reasons for a refusal."""
    a, b, c, d = (n + 1, n + 2, n + 3, n + 4)
    for broker in (a, b, c, d, a):
        send("/register_broker", {"brokerId": broker, "brokerHost": "host", "brokerPort": 9092, "rackId": "r"})
    topics = [send("/create_topic", {"name": name}) for name in (f"a.{n}", f"a_{n}", f"a.{n}")]
    uuid = topics[0]["fields"]["topicUUID"]
    send("/update_broker", {"brokerId": d, "brokerStatus": "FENCED"})
    partitions = [
        {"replicas": [a, b, c]},
        {"replicas": [c], "addingReplicas": [c]},
        {"replicas": [b, a], "ISR": [b], "removingReplicas": [a]},
        {"replicas": [d]},
        {"replicas": [a, b], "leader": ""},
        {"replicas": []},
        {"replicas": [a, a]},
        {"replicas": [a, 999]},
        {"replicas": [a], "ISR": [b]},
        {"replicas": [a, d], "ISR": [d]},
        {"replicas": [a, b], "ISR": [a], "leader": b},
        {"replicas": [a], "addingReplicas": [b]},
        {"replicas": [a], "partitionId": 0},
        {"replicas": [a], "topicUUID": "00000000-0000-4000-8000-000000000001"},
    ]
    for number, fields in enumerate(partitions):
        send("/create_partition", {"topicUUID": uuid, "partitionId": number, **fields})
    for fields in ({}, {"producerId": n}, {"producerId": n}, {}):
        send("/register_producer", {"brokerId": a, **fields})
    send("/update_broker", {"brokerId": a, "brokerPort": 2, "securityProtocol": "TCP"})
    send("/update_broker", {"brokerId": a, "brokerPort": 3, "epoch": 7})
    send("/update_broker", {"brokerId": a, "brokerStatus": "INIT"})
    send("/update_broker", {"brokerId": c, "brokerStatus": "FENCED"})
    send(f"/unregister_broker/{b}", {})
    # The first of these two requests reuses the key of the last one.
    send("/register_producer", {"brokerId": b})
    send("/register_producer", {"brokerId": b})
    send("/register_broker", {"brokerId": b, "brokerHost": "again", "brokerPort": 1})


def main():
    program, folder = sys.argv[1], Path(sys.argv[2])
    with tempfile.TemporaryDirectory() as data:
        nodes = []
        try:
            for node in (1, 2, 3):
                flags = ["-i", str(node), "-a", f"127.0.0.1:{node * 10 - 1}", "--data", f"{data}/{node}"]
                nodes.append(subprocess.Popen([program, "node", *flags, *(["-e", "1/127.0.0.1:9"] * (node > 1))]))
                time.sleep(3)
            write_every_command(10)
            send("/cluster/snapshot", {})
            write_every_command(20)
            send("/get_active_brokers", node=3)
            send("/cluster/snapshot", {}, node=3)
            nodes[2].kill()
            write_every_command(30)
            records = send("/broker_mgmt/0")["records"]
        finally:
            for node in nodes:
                node.kill()
                node.wait()
        for file in Path(data).glob("*/*"):
            target = folder / f"node-{file.parent.name}" / f"{file.name}.gz"
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(gzip.compress(file.read_bytes(), mtime=0))
        (folder / "answers.json").write_text(json.dumps({"records": records, "keyed": keyed}, sort_keys=True) + "\n")


if __name__ == "__main__":
    main()
