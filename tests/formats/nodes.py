"""Runs the nodes of a release, and records the frames between them."""

import contextlib
import json
import socket
import subprocess
import threading
import urllib.error
import urllib.request

from support.processes import kill, until

# A later node on a recorded directory calls its former addresses. No test listens on this one.
HOST = "127.0.53.1"
TAP, HTTP, KAFKA, RAFT = range(4)
NODES = (1, 2, 3)

DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def port(node, kind):
    return 23_900 + 10 * node + kind


def address(node, kind):
    return f"{HOST}:{port(node, kind)}"


def wait_for(event, check):
    return until(event, check, seconds=60, pause=0.05, ignored=(OSError, AssertionError))


def send(path, body=None, key=None, status=None, method=None, node=2):
    """Asks a follower by default, so that the request also becomes a frame."""
    headers = {"Content-Type": "application/json", **({"Idempotency-Key": key} if key else {})}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{address(node, HTTP)}{path}", data, headers, method=method)
    try:
        answer = DIRECT.open(request, timeout=60)
    except urllib.error.HTTPError as refusal:
        answer = refusal
    text = answer.read()
    assert answer.status == status if status else answer.status < 300, f"{path}: {text!r}"
    return json.loads(text) if text.startswith((b"{", b"[", b"null")) or text.isdigit() else text


class Tap:
    """Passes on the connections to all nodes. Keeps one frame of each kind and size, and each command."""

    def __init__(self, nodes):
        self.frames = {}
        for node in nodes:
            listener = socket.create_server((HOST, port(node, TAP)))
            threading.Thread(target=self.accept, args=(listener, node), daemon=True).start()

    def accept(self, listener, node):
        while True:
            caller, _ = listener.accept()
            try:
                callee = socket.create_connection((HOST, port(node, RAFT)))
            except ConnectionRefusedError:
                caller.close()
                continue
            for args in ((caller, callee, "hello"), (callee, caller, "return")):
                threading.Thread(target=self.copy, args=args, daemon=True).start()

    def copy(self, source, sink, kind):
        # Nodes are killed, so a connection may end anywhere.
        with contextlib.suppress(OSError), source.makefile("rb") as stream:
            while len(head := stream.read(4)) == 4:
                body = stream.read(size := int.from_bytes(head, "little"))
                if len(body) < size:
                    break
                # The format and the number of the call precede the message.
                message = body[1:].lstrip(bytes(range(128, 256)))[1:]
                is_append = kind == "call" and message[0] == 0
                self.frames.setdefault((kind, message[:1], len(message), is_append and message[-12:]), head + body)
                sink.sendall(head + body)
                kind = kind.replace("hello", "call")
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def text(self):
        return "".join(f"{key[0]} {frame.hex()}\n" for key, frame in list(self.frames.items()))


class Cluster:
    def __init__(self, program, folder, serves_kafka, flags=None):
        self.program, self.folder, self.serves_kafka, self.running = program, folder, serves_kafka, {}
        self.flags = flags or ("--kafka-session-timeout 3600000" if serves_kafka else "")
        (folder / "token.key").write_text("example")

    def run(self, *args):
        return subprocess.run([self.program, *args], cwd=self.folder, check=True, stdout=subprocess.PIPE).stdout

    def start(self, *nodes):
        for node in nodes:
            # Slow heartbeats keep node 1 the leader on a busy machine.
            flags = f"node -i {node} -a {address(node, TAP)} --listen {address(node, RAFT)} --heartbeat-interval 400"
            flags += f" --http {address(node, HTTP)} --data node-{node} {self.flags}"
            if node > 1:
                flags += f" -e 1/{address(1, TAP)}"
            if self.serves_kafka:
                flags += f" --kafka {address(node, KAFKA)} --kafka-token-secret-file token.key"
                flags += " --kafka-authorizer --kafka-super-users User:ANONYMOUS"
            self.running[node] = subprocess.Popen([self.program, *flags.split()], cwd=self.folder)
        self.settle()

    def settle(self):
        def is_whole(node):
            send("/readyz", node=node)
            voters = sum(it["voter"] for it in send("/cluster", node=node)["nodes"])
            controllers = len(send("/describe_kafka", node=node)["controllers"]) if self.serves_kafka else voters
            return voters == controllers == len(self.running)

        wait_for("all nodes are members", lambda: all(map(is_whole, self.running)))

    def kill(self, *nodes):
        for process in [self.running.pop(node) for node in nodes or list(self.running)]:
            kill(process)
