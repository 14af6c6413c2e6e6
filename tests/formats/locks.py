"""Records a cluster of `examples/app`."""

from pathlib import Path

from nodes import NODES, Cluster, send, wait_for
from recording import kill_and_save, take_snapshot

# A century, so that no test sees the end of a lease.
LEASE_SECONDS = 100 * 365 * 86_400


def acquire(name: str, seconds: int = LEASE_SECONDS) -> int:
    return send("/propose", {"Acquire": {"name": name, "seconds": seconds}}, key=name)["Granted"]["token"]


def record(cluster: Cluster, folder: Path) -> None:
    cluster.start(*NODES)
    names = []
    for node in (2, 3):
        held, released, expired = (f"{it}-{node}" for it in ("held", "released", "expired"))
        names += [held, released, expired]
        acquire(held)
        send("/propose", {"Release": {"token": acquire(released)}})
        last_token = acquire(expired, 0)
        wait_for("the end of a lease", lambda name=expired: send("/query", name) is None)
        take_snapshot(node)
    kill_and_save(cluster, folder, {"queries": {it: send("/query", it) for it in names}, "lastToken": last_token})
