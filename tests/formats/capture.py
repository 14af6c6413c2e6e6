#!/usr/bin/env python3
"""Records the data of a release for `.ci/pin`: capture.py PROGRAM APP LEDGER FOLDER

PROGRAM is the release's `yakt`, APP its `examples/app`, and LEDGER its `examples/ledger`. Prints the release's
format and machine version. FOLDER receives the frames between the nodes of PROGRAM, and these killed clusters:

| cluster | state |
|---|---|
| http, kafka | has made every kind of command twice, and has paused jobs; `kafka` is in Kafka mode |
| shadow | follows a real controller of Kafka |
| taken-over | has taken the lead from that controller |
| healing | has healing on, a job that healing has started, and a dead broker in maintenance |
| app | runs APP |
| ledger | runs LEDGER, and has events and pending effects |

Three other clusters add only frames: those of the commands that a leader makes about troubled brokers.
The folder of a cluster contains:

| name | content |
|---|---|
| node-1, node-2, node-3 | one state: in the log, half in a snapshot, and all in a snapshot |
| backup, restored | a backup of that state, and the directory that the release makes of it |
| fetched-log, fetched-snapshot | the bytes that a broker gets, if the cluster leads brokers of Kafka |
| answers.json | the release's answers to reads, its digests, and the secrets of the tokens |
"""

import contextlib
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import healing
import kafka_commands
import ledger
import locks
import takeover
from nodes import HTTP, NODES, Cluster, Tap, address, send, wait_for
from recording import (
    hand_over_and_fetch,
    kill_and_save,
    read_metadata,
    save,
    take_snapshot,
)

VISITOR = 4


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
    """Leaves a repaired partition, an ended job and a cordon."""
    lost = n + 6
    send("/register_broker", {"brokerId": lost, "brokerHost": "lost", "brokerPort": 1})
    send("/create_topic", {"name": f"lost-{n}", "assignments": [[lost]]})
    send(f"/unregister_broker/{lost}", {})
    plan = send(f"/plan_repair?brokers={lost}")
    assert send("/repair_partitions", {"brokers": [lost], "offset": plan["offset"]})["repaired"] == 1
    send("/start_job", {"kind": "drain", "brokers": [lost]})
    wait_for("the end of a job", lambda: send("/get_jobs")["jobs"][-1]["state"] == "done")
    send("/cordon_brokers", {"brokers": [lost], "cordoned": True})


def write_paused_job(n: int) -> None:
    """Leaves a paused job with one throttled move in flight, and one that waits."""
    send("/create_topic", {"name": f"paused-{n}", "assignments": [[n + 1]] * 2})
    pace = {"throttle": 1 << 20, "maxMoves": len(send("/get_reassignments")["records"]["PartitionRecord"]) + 1}
    job = send("/start_job", {"kind": "replicate", "topic": f"paused-{n}", "replicationFactor": 2, **pace})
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
        write_paused_job(n)
        tokens |= write_tokens(n)
        take_snapshot(node)
    cluster.run("upgrade", address(2, HTTP))
    hand_over_and_fetch(cluster, folder)
    return kill_and_save(cluster, folder, {"reads": read_metadata(), "tokens": tokens})


@contextlib.contextmanager
def scratch_cluster(program: Path, serves_kafka: bool, *flags: str) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as scratch:
        cluster = Cluster(program, Path(scratch), serves_kafka, *flags)
        try:
            yield cluster
        finally:
            cluster.kill()


def main() -> None:
    program, app_program, ledger_program, folder = (Path(it).absolute() for it in sys.argv[1:])
    tap = Tap([*NODES, VISITOR])
    for name in ("http", "kafka"):
        with scratch_cluster(program, name == "kafka") as cluster:
            version = record(cluster, folder / name)
    with scratch_cluster(program, True, "--kafka-release 4.4") as cluster:
        kafka_commands.write_notes(cluster)
    with scratch_cluster(program, True, "--kafka-session-timeout 2000") as cluster:
        kafka_commands.write_unreached(cluster)
    with scratch_cluster(program, True) as cluster:
        kafka_commands.write_divergence(cluster)
    with scratch_cluster(program, True) as cluster:
        kafka_commands.write_findings(cluster)
    with scratch_cluster(program, True) as cluster:
        healing.record(cluster, folder / "healing")
    with scratch_cluster(program, True, takeover.FLAGS) as cluster:
        takeover.record(cluster, folder)
    # Tests decode these frames as the metadata's, so the examples run afterwards.
    save(folder / "frames.txt", tap.text().encode())
    with scratch_cluster(app_program, False) as cluster:
        locks.record(cluster, folder / "app")
    with scratch_cluster(ledger_program, False, ledger.FLAGS) as cluster:
        ledger.record(cluster, folder / "ledger")
    print(version["format"], version["machine"])


if __name__ == "__main__":
    main()
