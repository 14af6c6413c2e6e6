"""The commands of docs/kafka.md lead to a running cluster."""

import os
import re
import shlex
import subprocess

from harness import PROGRAM, ROOT, TOOLS, USUAL, Case, Process, java, until

SCRIPTS = {
    "kafka-storage.sh": "kafka.tools.StorageTool",
    "kafka-server-start.sh": "kafka.Kafka",
    "kafka-topics.sh": TOOLS + "TopicCommand",
    "kafka-metadata-quorum.sh": TOOLS + "MetadataQuorumCommand",
}


class Manual(Case):
    def block(self, name):
        """The lines of a marked block, with this test's addresses."""
        text = re.search(rf"(?s)<!-- test: {name} -->\n```\w+\n(.*?)\n```", (ROOT / "docs/kafka.md").read_text())[1]
        text = re.sub(r"10\.0\.0\.(\d):501(\d)", lambda it: self.addr(int(it[1]), int(it[2])), text)
        return text.replace("10.0.0.11:9092", f"127.0.0.1:{self.port + 81}").splitlines()

    def shell(self, *lines):
        return ["bash", "-ec", "\n".join([f"cd {self.folder}", f"PATH={self.folder}:$PATH", *lines])]

    def test_the_steps_work_as_written(self):
        (self.folder / "yakt").symlink_to(PROGRAM)
        for name, main in SCRIPTS.items():
            (self.folder / name).write_text(f'#!/bin/sh\nexec {shlex.join(java(USUAL, "info"))} {main} "$@"\n')
            os.chmod(self.folder / name, 0o755)
        for node, line in enumerate(self.block("nodes"), 1):
            self.nodes[node] = Process(self, f"node-{node}", self.shell(f"exec {line}")).start()
        self.wait_for_controllers([1, 2, 3])
        *preparation, start = self.block("broker")
        settings = [f"echo {line} >> server.properties" for line in self.block("settings")]
        broker = Process(self, "broker", self.shell(*preparation, *settings, f"exec {start}")).start()
        until("the broker starts", lambda: "Kafka Server started" in broker.output() or not broker.runs())
        used = subprocess.run(self.shell(*self.block("use")), capture_output=True, text=True, check=False)
        self.assertEqual(used.returncode, 0, used.stderr[-2000:])
        self.assertRegex(used.stdout, r"(?s)Created topic orders.*LeaderId: +300\d.*ALIVE")
