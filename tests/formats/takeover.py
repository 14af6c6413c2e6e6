"""Records the shadow of a real Kafka server, and the same nodes after they have taken over."""

import contextlib
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from nodes import HTTP, KAFKA, NODES, RAFT, Cluster, address, send, wait_for
from recording import hand_over_and_fetch, kill_and_save, read_metadata, take_snapshot
from support.processes import ROOT, classpath

RELEASE = "4.4.0"

# One process is the controller and the broker. It has the ports of a node with its id.
SERVER = 5
CONTROLLER, BROKER = address(SERVER, RAFT), address(SERVER, KAFKA)
FLAGS = f"--kafka-shadow {CONTROLLER} --kafka-properties server.properties"

# The session outlasts a test. Without no-ops, all nodes are killed at the same offset.
SETTINGS = f"""
process.roles=broker,controller
node.id={SERVER}
log.dirs=kafka-data
listeners=CONTROLLER://{CONTROLLER},PLAINTEXT://{BROKER}
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers={CONTROLLER}
broker.session.timeout.ms=3600000
metadata.max.idle.interval.ms=0
num.partitions=2
log.cleaner.dedupe.buffer.size=4000000
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
delegation.token.secret.key=example
"""


class Kafka:
    """Kafka's server and tools, in one folder."""

    def __init__(self, folder: Path) -> None:
        flags = "-Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=error"
        self.folder, self.java = folder, ["java", *flags.split(), "-cp", classpath(RELEASE)]

    def run_tools(self, *lines: str) -> None:
        script = "\n".join(lines).replace(" ", "\t")
        command = [*self.java, ROOT / "tests/kafka/Tools.java"]
        output = subprocess.check_output(command, input=script, stderr=subprocess.STDOUT, cwd=self.folder, text=True)
        assert re.findall(r"(?m)^status (.+)", output) == ["0"] * len(lines), output

    @contextlib.contextmanager
    def serve(self) -> Iterator[None]:
        (self.folder / "server.properties").write_text(SETTINGS)
        self.run_tools("StorageTool format --standalone -t eWFrdC10ZXN0LWNsdXN0ZQ -c server.properties")
        with subprocess.Popen([*self.java, "kafka.Kafka", "server.properties"], cwd=self.folder) as server:
            try:
                yield
            finally:
                server.kill()

    def write(self, n: int) -> None:
        """Causes many kinds of records through the broker, and waits until the nodes have them."""
        lines = [
            f"TopicCommand --create --topic deleted-{n}",
            f"TopicCommand --create --topic kept-{n} --config retention.ms=60000",
            f"ConfigCommand --alter --broker-defaults --add-config log.retention.ms={n}000",
            f"ConfigCommand --alter --user alice-{n} --add-config consumer_byte_rate={n}",
            f"ConfigCommand --alter --user alice-{n} --add-config SCRAM-SHA-256=[password=example]",
            f"AclCommand --add --allow-principal User:alice-{n} --topic kept-{n}",
            f"TopicCommand --delete --topic deleted-{n}",
            f"TopicCommand --create --topic last-{n} --partitions 1",
        ]
        self.run_tools(*(f"{line} --bootstrap-server {BROKER}" for line in lines))
        wait_for("the last topic", lambda: send(f"/get_topic_by_name/last-{n}"))


def save_phase(cluster: Cluster, folder: Path, phase: str, *fields: str) -> None:
    """`fields` names further parts of the migration's status that a restart keeps."""
    status = send("/describe_kafka")
    assert status["migration"]["phase"] == phase, status
    migration = {name: status["migration"][name] for name in ("phase", "turn", *fields)}
    migration["controllers"] = [{"id": it["id"]} for it in status["migration"]["controllers"]]
    reads = {**read_metadata(), "/describe_kafka": {"clusterId": status["clusterId"], "migration": migration}}
    kill_and_save(cluster, folder, {"reads": reads})


def record(cluster: Cluster, folder: Path) -> None:
    kafka = Kafka(cluster.folder)
    with kafka.serve():
        cluster.start(*NODES)
        for n, node in ((10, 2), (20, 3)):
            kafka.write(n)
            take_snapshot(node)
        save_phase(cluster, folder / "shadow", "shadow", "endOffset")

        cluster.start(*NODES)
        send("/cluster/leader", {"node": 1})
        # The round trip adds the commands of a handback to the log and the frames.
        for step in ("takeover", "handback", "takeover"):
            cluster.run("kafka", step, "--yes", "--addr", address(2, HTTP))
        kafka.write(30)
        take_snapshot(3)
        hand_over_and_fetch(cluster, folder / "taken-over")
        save_phase(cluster, folder / "taken-over", "leading")
