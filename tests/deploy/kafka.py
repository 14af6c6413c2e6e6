"""Kafka's side of the containers' examples: single requests to a node, and a real broker."""

import re
import shlex
import shutil
import struct

import files
from harness import KAFKA, PATIENCE, Host, output, until
from support.codec import frame
from support.processes import classpath

CLUSTER_AUTHORIZATION_FAILED = 31
# Version 1 of Kafka's request DescribeCluster, for the controllers, without a client id.
DESCRIBE_CONTROLLERS = frame(60, 1, struct.pack(">x?bx", False, 2), correlation=1)
SCRIPTS = {
    "kafka-storage.sh": "kafka.tools.StorageTool",
    "kafka-server-start.sh": "kafka.Kafka",
    "kafka-topics.sh": "org.apache.kafka.tools.TopicCommand",
    "kafka-console-producer.sh": "org.apache.kafka.tools.ConsoleProducer",
    "kafka-console-consumer.sh": "org.apache.kafka.tools.consumer.ConsoleConsumer",
}


def describe_controllers(node, user):
    """The error code that the owner of a certificate gets."""
    with node.connect(KAFKA, identity=node.site.pki / f"{user}.pem") as kafka, kafka.makefile("rb") as answer:
        kafka.sendall(DESCRIBE_CONTROLLERS)
        return struct.unpack(">13xh", answer.read(15))[0]


class Broker(Host):
    """The container of the README's broker, with its mounted folder. `engine` names a block of the README."""

    def __init__(self, site, engine):
        """Only the nodes that start later can resolve the broker's name."""
        self.choices = files.readme(f"{engine} broker")
        super().__init__(site, re.search(r"host=(\S+)", self.choices)[1])

    def create_files(self):
        """Returns the broker's settings."""
        site, node = self.site, self.site.nodes[0]
        assert f" {node.name.split('.')[0]}" in self.choices, "the README enters another container"
        until(
            "all nodes are controllers", lambda: node.execute("yakt", "kafka", "status").stdout.count("CONTROLLER") == 5
        )
        output(self.follow("broker files", node))
        shutil.copytree(site.pki / "broker-1", self.path("/etc/yakt"))
        file = self.path("/etc/yakt/server.properties")
        file.write_text(self.local(file.read_text().replace(str(site.operator.root), "")))
        return dict(line.split("=", 1) for line in files.lines(file.read_text()))

    def follow(self, block, node):
        """Runs a block of the README, whose `in_node` enters `node`."""
        enter = shlex.join(["env", *(f"{name}={value}" for name, value in node.environment().items())])
        text = files.readme(block).replace("0.0.0.0", self.ip)
        return self.site.shell(f'{self.choices}in_node() {{ {enter} "$@"; }}\n{text}')

    def start(self):
        hosts = self.environment()["NSS_WRAPPER_HOSTS"]
        java = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", f"-Djdk.net.hosts.file={hosts}"]
        java += ["-cp", classpath("4.4.0", PATIENCE)]
        for name, main in SCRIPTS.items():
            script = self.site.folder / "bin" / name
            script.write_text(f'#!/bin/sh\nLD_PRELOAD= exec {shlex.join(java)} {main} "$@"\n')
            script.chmod(0o755)
        self.command = ["sh", "-ec", files.readme("broker start")]
        super().start()
        until("the broker starts", lambda: "Kafka Server started" in self.output() or not self.runs())
        assert self.runs(), self.output()[-3000:]
