"""A quorum of Kafka's controllers or of YAKt's nodes, as child processes on loopback."""

import os
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import TypeVar

from protocol import CLUSTER_ID, Connection, Refused
from support.codec import new_id
from support.processes import kill, spawn

T = TypeVar("T")


class Quorum(ABC):
    """Nodes 1 to `count`, with their data and logs in `folder`."""

    # Node N has this id + N in Kafka's protocol.
    id_base = 3000

    def __init__(self, count: int, port_base: int, folder: Path) -> None:
        self.nodes, self.port_base, self.folder = range(1, count + 1), port_base, folder
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    @abstractmethod
    def command(self, node: int) -> list[str]: ...

    def port(self, node: int) -> int:
        return self.port_base + 10 * node + 2

    def connect(self, node: int, timeout: float = 180) -> closing[Connection]:
        return closing(Connection(self.port(node), timeout))

    def start(self, *nodes: int) -> None:
        for node in nodes or self.nodes:
            self.processes[node] = spawn(self.command(node), self.folder / f"{node}.log")

    def kill(self, *nodes: int) -> None:
        for node in nodes or list(self.processes):
            kill(self.processes.pop(node))

    def at_any_node(self, attempt: Callable[[int], T], seconds: float = 180) -> T:
        """Tries the running nodes in turn, until `attempt` succeeds."""
        deadline, errors = time.monotonic() + seconds, {}
        while time.monotonic() < deadline:
            for node, process in list(self.processes.items()):
                if process.poll() is not None:
                    log = (self.folder / f"{node}.log").read_text(errors="replace")
                    raise ChildProcessError(f"node {node} exited with {process.returncode}:\n{log[-2000:]}")
                try:
                    return attempt(node)
                except OSError as error:
                    errors[node] = str(error)
                time.sleep(0.01)
        raise TimeoutError(f"no node succeeded within {seconds} s: {errors}")

    def leader(self, whole: bool = False, seconds: float = 180) -> int:
        """Waits for a leader; with `whole`, also until every node is a voter that has caught up."""

        def leading(node: int) -> int:
            with self.connect(node, 2) as connection:
                found = connection.describe_quorum()
            if found.leader_id != self.id_base + node or (whole and found.current_voters < len(self.nodes)):
                raise Refused(str(found))
            return node

        return self.at_any_node(leading, seconds)

    def megabytes(self, *nodes: int) -> float:
        """The largest resident size of a node."""
        pids = [self.processes[node].pid for node in nodes or self.processes]
        pages = [int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in pids]
        return max(pages) * os.sysconf("SC_PAGE_SIZE") / 1e6

    def processor_seconds(self) -> float:
        """The processor time of all running nodes since their start."""
        stats = [Path(f"/proc/{it.pid}/stat").read_text().rsplit(")", 1)[1].split() for it in self.processes.values()]
        return sum(int(fields[11]) + int(fields[12]) for fields in stats) / os.sysconf("SC_CLK_TCK")

    def peak_megabytes(self) -> float:
        """The largest resident size that a running node has had."""
        texts = [Path(f"/proc/{process.pid}/status").read_text() for process in self.processes.values()]
        return max(int(text.split("VmHWM:")[1].split()[0]) for text in texts) * 1024 / 1e6


class Kafka(Quorum):
    id_base = 1000

    def __init__(self, count: int, port_base: int, folder: Path, java: list[str], settings: str) -> None:
        super().__init__(count, port_base, folder)
        self.java, self.settings = java, settings
        self.addresses = ",".join(f"127.0.0.1:{self.port(node)}" for node in self.nodes)
        voters = ",".join(f"{self.id_base + node}@127.0.0.1:{self.port(node)}:{new_id()}" for node in self.nodes)
        for node in self.nodes:
            self.format(node, "--initial-controllers", voters)

    def format(self, node: int, *flags: str) -> None:
        file = self.folder / f"{node}.properties"
        file.write_text(f"""{self.settings}
            process.roles=controller
            node.id={self.id_base + node}
            log.dirs={self.folder}/{node}
            listeners=CONTROLLER://127.0.0.1:{self.port(node)}
            controller.listener.names=CONTROLLER
            controller.quorum.bootstrap.servers={self.addresses}
        """)
        words = ["format", "-t", CLUSTER_ID, "-c", str(file), *flags]
        subprocess.run([*self.java, "kafka.tools.StorageTool", *words], stdout=subprocess.PIPE, check=True)

    def command(self, node: int) -> list[str]:
        return [*self.java, "kafka.Kafka", str(self.folder / f"{node}.properties")]


class Yakt(Quorum):
    def __init__(self, count: int, port_base: int, folder: Path, program: str, *flags: str) -> None:
        super().__init__(count, port_base, folder)
        self.program, self.flags = program, flags

    def command(self, node: int) -> list[str]:
        earlier = ",".join(f"{it}/127.0.0.1:{self.port(it) - 2}" for it in range(1, node))
        words = [self.program, "node", "-i", str(node), "-a", f"127.0.0.1:{self.port(node) - 2}"]
        words += ["--kafka", f"127.0.0.1:{self.port(node)}", "--cluster-id", CLUSTER_ID, *self.flags]
        return [*words, "--data", str(self.folder / str(node)), *(["-e", earlier] if earlier else [])]
