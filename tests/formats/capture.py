#!/usr/bin/env python3
"""Records the data of a release for `.ci/pin`: capture.py PROGRAM FOLDER

Prints the release's format and machine version. FOLDER receives the frames between its nodes, and two
clusters: `http`, and `kafka` in Kafka mode. Each has made every kind of command twice, and is killed.
A third cluster adds only frames: those of the commands that a leader makes about troubled brokers.

| name | content |
|---|---|
| node-1, node-2, node-3 | one state: in the log, half in a snapshot, and all in a snapshot |
| backup, restored | a backup of that state, and the directory that the release makes of it |
| fetched-log, fetched-snapshot | the bytes that a broker gets |
| answers.json | the release's answers to reads, its digests, and the secrets of the tokens |
"""

import gzip
import json
import sys
import tempfile
from pathlib import Path

import kafka_commands
from nodes import HTTP, KAFKA, Cluster, Tap, address, send, wait_for

NODES = (1, 2, 3)
VISITOR = 4
READS = ["/broker_mgmt/0", "/get_topics", "/get_reassignments", "/get_producers", "/get_scram_users", "/cluster/tokens"]
READS += ["/get_jobs", "/get_history", "/describe_guard_rails"]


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
    write_upkeep(n)
    send("/broker_heartbeat", {**sessions[1], "wantFence": True})
    send("/broker_heartbeat", {**sessions[2], "wantShutDown": True})


def write_upkeep(n: int) -> None:
    """Leaves a repaired partition, an ended job, a cordon, and a paused job with a throttled move."""
    lost = n + 6
    send("/register_broker", {"brokerId": lost, "brokerHost": "lost", "brokerPort": 1})
    send("/create_topic", {"name": f"lost-{n}", "assignments": [[lost]]})
    send(f"/unregister_broker/{lost}", {})
    plan = send(f"/plan_repair?brokers={lost}")
    assert send("/repair_partitions", {"brokers": [lost], "offset": plan["offset"]})["repaired"] == 1
    send("/start_job", {"kind": "drain", "brokers": [lost]})
    wait_for("the end of a job", lambda: send("/get_jobs")["jobs"][-1]["state"] == "done")
    send("/cordon_brokers", {"brokers": [lost], "cordoned": True})
    job = send("/start_job", {"kind": "replicate", "topic": f"lost-{n}", "replicationFactor": 2, "throttle": 1 << 20})
    wait_for("a move", lambda: send("/get_jobs")["jobs"][-1]["moving"] == 1)
    send("/alter_job", {"id": job["id"], "action": "pause"})


def write_tokens(n):
    """Returns the role of each secret, or None if it is revoked."""
    roles = {}
    for number, role in enumerate(["read", "write", f"broker:{n + 1}", "admin", "admin"]):
        lifetime = 3_000_000_000 if role == "write" else None
        secret = send("/cluster/tokens", {"name": f"t{n + number}", "role": role, "lifetimeSeconds": lifetime})["secret"]
        roles[secret] = role
    send(f"/cluster/tokens/t{n + number}", method="DELETE")
    return {**roles, secret: None}


def read(path):
    """An answer without the fields that time changes."""
    answer = send(path)
    return {name: answer[name] for name in answer.keys() - {"offset", "history"}} if "offset" in answer else answer


def save(file, content):
    file.parent.mkdir(parents=True, exist_ok=True)
    Path(f"{file}.gz").write_bytes(gzip.compress(content, mtime=0))


def record(cluster, folder):
    """Returns the active version."""
    cluster.start(*NODES)
    tokens = {}
    for n, node in ((10, 2), (20, 3)):
        cluster.start(VISITOR)
        cluster.kill(VISITOR)
        send(f"/cluster/nodes/{VISITOR}", method="DELETE")
        (cluster.folder / f"node-{VISITOR}").rename(cluster.folder / f"removed-{n}")
        cluster.settle()
        (kafka_commands.write_every_command if cluster.serves_kafka else write_every_command)(n)
        tokens |= write_tokens(n)
        # After a read, the node has applied every command.
        send("/get_topics", node=node)
        send("/cluster/snapshot", {}, node=node)
    # In a new term, a leader also renews its snapshot for brokers.
    for node in (3, 1):
        send("/cluster/leader", {"node": node})
    cluster.run("upgrade", address(2, HTTP))
    answers = {"reads": {path: read(path) for path in READS}, "tokens": tokens, "listeners": {}}
    cluster.run("backup", "backup", "--addr", address(1, HTTP))
    if cluster.serves_kafka:
        answers["listeners"] = {node: address(node, KAFKA) for node in NODES}
        save(folder / "fetched-log", kafka_commands.fetch_log())
        save(folder / "fetched-snapshot", kafka_commands.fetch_snapshot())
    cluster.kill()

    cluster.run("restore", "backup", "--data", "restored")
    names = ["backup", "restored", *(f"node-{node}" for node in NODES)]
    for file in [cluster.folder / "backup", *(it for name in names[1:] for it in (cluster.folder / name).iterdir())]:
        save(folder / file.relative_to(cluster.folder), file.read_bytes())
    answers["inspected"] = {name: json.loads(cluster.run("inspect", "--json", name)) for name in names}
    (folder / "answers.json").write_text(json.dumps(answers, sort_keys=True) + "\n")
    return answers["inspected"]["backup"]["version"]


def main():
    program, folder, tap = Path(sys.argv[1]).resolve(), Path(sys.argv[2]), Tap([*NODES, VISITOR])
    for name in ("http", "kafka"):
        with tempfile.TemporaryDirectory() as scratch:
            cluster = Cluster(program, Path(scratch), serves_kafka=name == "kafka")
            try:
                version = record(cluster, folder / name)
            finally:
                cluster.kill()
    with tempfile.TemporaryDirectory() as scratch:
        cluster = Cluster(program, Path(scratch), True, "--kafka-release 4.4")
        try:
            kafka_commands.write_notes(cluster)
        finally:
            cluster.kill()
    save(folder / "frames.txt", tap.text().encode())
    print(version["format"], version["machine"])


if __name__ == "__main__":
    main()
