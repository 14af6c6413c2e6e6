"""Records a cluster with healing on, in the middle of a job that healing has started."""

import contextlib
import socketserver
import threading
from pathlib import Path

from kafka_commands import change, next_offset, start_broker
from nodes import HOST, KAFKA, NODES, Cluster, port, send, wait_for
from recording import kill_and_save, read_metadata, take_snapshot
from support.codec import blob, encode, pack, read_frame

SETTINGS = ["enabled", "afterMs", "throttle", "maxMoves", "maxDown", "maintenance", "hold"]


class EmptyDisk(socketserver.StreamRequestHandler):
    """Answers `DescribeLogDirs` for all brokers. Healing copies only to brokers that answer it."""

    def handle(self) -> None:
        # Nodes are killed, so a connection may end anywhere.
        with contextlib.suppress(ConnectionError):
            while request := read_frame(self.rfile):
                disk = (pack("h", 0), "/data", [], pack("qq", 100 << 30, 90 << 30))
                answer = encode((request[4:8],)) + encode((0, pack("h", 0), [disk]))
                self.wfile.write(blob(answer))


class Brokers(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


def record(cluster: Cluster, folder: Path) -> None:
    with Brokers((HOST, port(6, KAFKA)), EmptyDisk) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cluster.start(*NODES)
        sessions = {broker: start_broker(broker) for broker in range(1, 6)}
        for broker in (3, 5):
            change(19, 7, ([(f"on-{broker}", -1, pack("h", -1), [(0, [broker, 2])], [])], 5000, False))
        settings = {"enabled": True, "afterMs": 1000, "throttle": 1 << 20, "maxMoves": 7, "maxDown": 2}
        send("/alter_healing", {**settings, "beginMaintenance": [5]})
        take_snapshot(2)
        for broker in (3, 5):
            change(63, 1, (sessions[broker], pack("q", next_offset() - 1), True, False))
        wait_for("a move", lambda: any(job["moving"] for job in send("/get_jobs")["jobs"]))
        take_snapshot(3)
        status = send("/describe_healing")
        reads = {**read_metadata(), "/describe_healing": {name: status[name] for name in SETTINGS}}
        kill_and_save(cluster, folder, {"reads": reads})
        server.shutdown()
