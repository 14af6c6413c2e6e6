"""Records a cluster of `examples/ledger`, whose webhook has not yet accepted most payments."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from nodes import DIRECT, HOST, HTTP, NODES, Cluster, address, port, send, wait_for
from recording import kill_and_save, take_snapshot

# The webhook has the HTTP port of a node with this id.
WEBHOOK = 6
FLAGS = f"--webhook http://{address(WEBHOOK, HTTP)}/payments"

# The webhook accepts only the payments of this amount.
ACCEPTED = 1

# A century, so that no test sees the payment.
DELAY_SECONDS = 100 * 365 * 86_400

# The payments that the webhook has refused, by their idempotency keys.
pending: dict[str, Any] = {}


class Webhook(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        payment = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if payment["amount"] != ACCEPTED:
            pending[self.headers["Idempotency-Key"]] = payment
        self.send_response_only(200 if payment["amount"] == ACCEPTED else 503)
        self.send_header("Content-Length", "0")
        self.send_header("Connection", "close")
        self.end_headers()


def read_events(count: int) -> list[dict[str, Any]]:
    events, position = [], ""
    with DIRECT.open(f"http://{address(1, HTTP)}/events?after=0-0", timeout=60) as stream:
        while len(events) < count:
            name, _, value = next(stream).decode().partition(":")
            if name == "id":
                position = value.strip()
            elif name == "data":
                events.append({"position": position, "event": json.loads(value)})
    return events


def record(cluster: Cluster, folder: Path) -> None:
    server = ThreadingHTTPServer((HOST, port(WEBHOOK, HTTP)), Webhook)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cluster.start(*NODES)
    accounts = [send("/propose", "Open") for _ in range(2)]
    for rounds, node in enumerate((2, 3), 1):
        for amount, delay in ((ACCEPTED, 0), (2, 0), (3, 0), (4, DELAY_SECONDS)):
            send("/propose", {"Pay": {"from": accounts[0], "to": accounts[1], "amount": amount, "delay_seconds": delay}})
        wait_for("two refused payments", lambda count=2 * rounds: len(pending) == count)
        wait_for("one accepted payment", lambda: f"\nyakt_effects_pending {len(pending)}\n".encode() in send("/metrics", node=1))
        take_snapshot(node)
    queries = {account: send("/query", account) for account in accounts}
    kill_and_save(cluster, folder, {"queries": queries, "events": read_events(6), "pending": pending})
