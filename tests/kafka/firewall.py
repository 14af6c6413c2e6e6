"""Firewalls between processes on loopback. Every controller and node is reached through a relay."""

import os
import re
import select
import socket
import subprocess
from contextlib import suppress
from pathlib import Path

from harness import MARKS, Process, until
from migration import MigrationCase
from relay import Relay


def owns(process, port):
    """Whether `process` has the TCP socket with this local port."""
    tables = (it for it in map(Path, ("/proc/net/tcp", "/proc/net/tcp6")) if it.exists())
    rows = [line.split() for table in tables for line in table.read_text().splitlines()]
    sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
    for descriptor in Path(f"/proc/{process.child.pid}/fd").glob("*"):
        with suppress(OSError):
            if os.readlink(descriptor) in sockets:
                return True
    return False


class Gate(Relay):
    """Resets the connections of the `barred` processes, also those that are open."""

    def __init__(self, case, port, target_port):
        self.barred = ()
        super().__init__(case, port, target_port)

    def reject(self, processes):
        """Refuses all new connections, and resets those of `processes`."""
        self.barred = tuple(processes)
        self.shutdown()
        self.server_close()

    def finish_request(self, client, address):
        checked = ()
        with suppress(OSError), socket.create_connection(self.target) as target:
            while data := (source := select.select([client, target], [], [])[0][0]).recv(1 << 20):
                if checked != self.barred:
                    checked = self.barred
                    if any(owns(it, address[1]) for it in checked):
                        return
                if source is client:
                    self.on_request(data, target.sendall)
                else:
                    client.sendall(data)


class FirewallCase(MigrationCase):
    """A static quorum of the controllers 0 to 2, and its shadow."""

    session_ms = 9000

    def start_gated(self, release="4.4.0", nodes=1, brokers=(5,), further=""):
        self.broker_ids = brokers
        gates = [Gate(self, self.port + 90 + it, self.port + 60 + it) for it in range(3)]
        voters = ",".join(f"{it}@127.0.0.1:{self.port + 90 + it}" for it in range(3))
        self.start_kafka(release, brokers=brokers, is_static=True, further=f"controller.quorum.voters={voters}\n{further}")
        self.gates = dict(zip(self.controllers, gates, strict=True))
        for node in range(1, nodes + 1):
            gate = Gate(self, self.port + 10 * node + 3, self.port + 10 * node + 2)
            file = ["--kafka-properties", self.controllers[0].file] * self.is_secured
            self.start_shadow(node, "--kafka-advertise", self.addr(node, 3), *file)
            self.gates[self.nodes[node]] = gate
        self.wait_for_controllers(self.nodes)
        self.wait_until_ready("takeover")

    def settings_of(self, number):
        listeners = [f"CONTROLLER://127.0.0.1:{self.port + 90 + number}"] * (number < 3)
        if number in self.broker_ids:
            listeners += [f"PLAINTEXT://127.0.0.1:{self.port + 80 + number}"]
            listeners += [f"SASL_SSL://127.0.0.1:{self.port + 70 + number}"] * self.is_secured
        return f"{self.settings}\nadvertised.listeners={','.join(listeners)}"

    def bar(self, callers, targets):
        for target in targets:
            self.gates[target].barred += tuple(it for it in callers if it is not target)

    def heal(self):
        for gate in self.gates.values():
            gate.barred = ()

    def command(self, *words):
        """The status and the output of `yakt kafka …`."""
        return self.attempt(" ".join(self.kafka_command(*words)))

    def expect(self, words, status, pattern):
        found, output = self.command(*words.split())
        self.assertEqual(found, status, output)
        self.assertRegex(output, re.compile(pattern, re.DOTALL))

    def answer(self, reply, words):
        """The status and the output of `yakt kafka …` on a terminal, whose user types `reply`."""
        user, terminal = os.openpty()
        with open(user, "r+b", buffering=0) as screen:
            with open(terminal, "r+b", buffering=0) as own:
                child = subprocess.Popen(self.kafka_command(*words.split()), stdin=own, stdout=own, stderr=own)
            self.addCleanup(child.kill)
            screen.write(f"{reply}\n".encode())
            output = b""
            # Linux reports the end of a terminal as an error.
            with suppress(OSError):
                while data := screen.read(4096):
                    output += data
            return child.wait(), output.decode()

    def begin(self, *words):
        return Process(self, next(MARKS), self.kafka_command(*words, "--yes")).start()

    def problem(self, kind, seconds=90):
        """Waits until the health has a problem of this kind, and returns its message."""

        def find():
            return [it["message"] for it in self.get("/describe_health").get("problems", []) if it["kind"] == kind]

        return "\n".join(until(f"the health names {kind}", find, seconds))
