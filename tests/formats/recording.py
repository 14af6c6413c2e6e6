"""Writes the files of one recorded cluster."""

import gzip
import json
import shutil
import tempfile
from pathlib import Path
from typing import Any

import kafka_commands
from nodes import HTTP, KAFKA, NODES, Cluster, address, send, wait_for

READS = ["/broker_mgmt/0", "/get_topics", "/get_reassignments", "/get_producers", "/get_scram_users", "/cluster/tokens"]
READS += ["/get_jobs", "/get_history", "/describe_guard_rails", "/get_features"]


def read(path: str) -> Any:
    """An answer without the fields that time changes."""
    answer = send(path)
    return {name: answer[name] for name in answer.keys() - {"offset", "history"}} if "offset" in answer else answer


def read_metadata() -> dict[str, Any]:
    return {path: read(path) for path in READS}


def take_snapshot(node: int) -> None:
    # After a read, the node has applied every command.
    send("/cluster/tokens", node=node)
    send("/cluster/snapshot", {}, node=node)


def save(file: Path, content: bytes) -> None:
    assert f"{tempfile.gettempdir()}/".encode() not in content, f"{file} names a local path"
    file.parent.mkdir(parents=True, exist_ok=True)
    Path(f"{file}.gz").write_bytes(gzip.compress(content, mtime=0))


def hand_over_and_fetch(cluster: Cluster, folder: Path) -> None:
    """Passes the lead to node 3 and back. In Kafka mode, saves the bytes that a broker gets."""
    send("/cluster/leader", {"node": 3})
    if cluster.serves_kafka:
        # Node 1 may still serve an earlier snapshot. Node 3 makes its first one now.
        save(folder / "fetched-snapshot", wait_for("a snapshot", lambda: kafka_commands.fetch_snapshot(3)))
    send("/cluster/leader", {"node": 1})
    if cluster.serves_kafka:
        save(folder / "fetched-log", wait_for("the log", kafka_commands.fetch_log))


def kill_and_save(cluster: Cluster, folder: Path, answers: dict[str, Any]) -> dict[str, int]:
    """Saves the directories, a backup, their digests and `answers`. Returns the active version."""
    cluster.run("backup", "backup", "--force", "--addr", address(1, HTTP))
    cluster.kill()
    cluster.run("restore", "backup", "--data", "restored")
    names = ["backup", "restored", *(f"node-{node}" for node in NODES)]
    for file in [cluster.folder / "backup", *(it for name in names[1:] for it in (cluster.folder / name).iterdir())]:
        save(folder / file.relative_to(cluster.folder), file.read_bytes())
    inspected = {name: json.loads(cluster.run("inspect", "--json", name)) for name in names}
    shutil.rmtree(cluster.folder / "restored")
    listeners = {node: address(node, KAFKA) for node in NODES if cluster.serves_kafka}
    text = json.dumps({**answers, "inspected": inspected, "listeners": listeners}, sort_keys=True)
    (folder / "answers.json").write_text(text + "\n")
    return inspected["backup"]["version"]
