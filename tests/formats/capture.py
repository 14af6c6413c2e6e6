#!/usr/bin/env python3
"""Captures a data directory of a release: capture.py PROGRAM FOLDER

The directory has a snapshot and a log after it, each with every kind of command. Its node is killed,
so the stop is unclean. FOLDER receives the files, compressed, and the release's answers to some reads.

The node uses the ports 9 and 10, which needs root. A later node on this directory calls its former
address, and so disturbs no other test.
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

READS = ["/broker_mgmt/0", "/get_reassignments", "/get_producers"]


def send(path, body=None, key=None, status=None):
    headers = {"Content-Type": "application/json", **({"Idempotency-Key": key} if key else {})}
    data = None if body is None else json.dumps(body).encode()
    try:
        answer = urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:10{path}", data, headers))
    except urllib.error.HTTPError as refusal:
        answer = refusal
    text = answer.read()
    assert answer.status == status if status else answer.status < 300, f"{path}: {text!r}"
    return json.loads(text) if text.startswith(b"{") else None


def write_every_command(n):
    """Uses the broker ids from n + 1 on."""
    sessions = []
    for broker in (n + 1, n + 2, n + 3):
        listener = {"name": "EXTERNAL", "host": "outer", "port": 9093, "securityProtocol": "SSL"}
        fields = {"brokerId": broker, "brokerHost": "inner", "brokerPort": 9092, "rackId": f"rack-{broker % 2}"}
        record = send("/register_broker", {**fields, "sessionTimeoutMs": 3_600_000, "listeners": [listener]})
        sessions.append({"brokerId": broker, "brokerEpoch": record["fields"]["brokerEpoch"]})
        send("/broker_heartbeat", sessions[-1])
    for broker in (n + 4, n + 5):
        send("/register_broker", {"brokerId": broker, "brokerHost": "plain", "brokerPort": 1}, key=f"broker-{broker}")
    send("/update_broker", {"brokerId": n + 4, "brokerPort": 2, "securityProtocol": "TCP"})
    send(f"/unregister_broker/{n + 5}", {})

    topic = {"name": f"placed-{n}", "assignments": [[n + 1, n + 2, n + 3], [n + 2, n + 1, n + 4]]}
    uuid = send("/create_topic", {**topic, "configs": {"retention.ms": "60000"}})["fields"]["topicUUID"]
    send("/create_topic", topic, key=f"refused-{n}", status=409)
    send("/create_topic", {"name": f"spread-{n}", "partitions": 4, "replicationFactor": 2})
    send("/create_topic", {"name": f"deleted-{n}", "partitions": 1})
    send(f"/delete_topic/deleted-{n}", {})
    send("/create_partitions", {"topicUUID": uuid, "partitions": 3, "assignments": [[n + 3, n + 4, n + 1]]})
    send("/create_partition", {"topicUUID": uuid, "partitionId": 7, "replicas": [n + 1, n + 4], "leader": ""})
    first = {"topicUUID": uuid, "partitionId": 0}
    send("/alter_partition", {**first, **sessions[0], "leaderEpoch": 0, "partitionEpoch": 0, "ISR": [n + 1, n + 2]})
    send("/elect_leaders", {"electionType": "UNCLEAN", "partitions": [{**first, "partitionId": 7}]})
    send("/reassign_partition", {**first, "replicas": [n + 1, n + 4]})

    change = {"name": "num.partitions", "operation": "SET", "value": str(n)}
    send("/alter_configs", {"resourceType": "BROKER", "resourceName": "", "configs": [change]})
    send("/update_feature", {"name": "transaction.version", "featureLevel": 1 + n // 20, "allowDowngrade": True})
    send("/register_producer", {"brokerId": n + 4})
    send("/allocate_producer_ids", sessions[0])
    send("/broker_heartbeat", {**sessions[1], "wantFence": True})
    send("/broker_heartbeat", {**sessions[2], "wantShutDown": True})


def main():
    program, folder = sys.argv[1], Path(sys.argv[2])
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as data:
        node = subprocess.Popen([program, "node", "-i", "1", "-a", "127.0.0.1:9", "--data", data])
        try:
            time.sleep(2)
            write_every_command(10)
            send("/cluster/snapshot", {})
            write_every_command(20)
            answers = {path: send(path)["records"] for path in READS}
        finally:
            node.kill()
            node.wait()
        (folder / "answers.json").write_text(json.dumps(answers, sort_keys=True) + "\n")
        for file in Path(data).iterdir():
            (folder / f"{file.name}.gz").write_bytes(gzip.compress(file.read_bytes(), mtime=0))


if __name__ == "__main__":
    main()
