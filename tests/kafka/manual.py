"""Runs the marked blocks of the manual."""

import os
import re
import shlex
import subprocess

from harness import CONFIGS, PROGRAM, ROOT, TOOLS, USUAL, Case, java

SCRIPTS = {
    "kafka-storage.sh": "kafka.tools.StorageTool",
    "kafka-server-start.sh": "kafka.Kafka",
    "kafka-acls.sh": TOOLS + "AclCommand",
    "kafka-configs.sh": CONFIGS,
    "kafka-delegation-tokens.sh": TOOLS + "DelegationTokenCommand",
    "kafka-dump-log.sh": TOOLS + "DumpLogSegments",
    "kafka-features.sh": TOOLS + "FeatureCommand",
    "kafka-get-offsets.sh": TOOLS + "GetOffsetShell",
    "kafka-producer-perf-test.sh": TOOLS + "ProducerPerformance",
    "kafka-topics.sh": TOOLS + "TopicCommand",
    "kafka-metadata-quorum.sh": TOOLS + "MetadataQuorumCommand",
}


class ManualCase(Case):
    def setUp(self):
        (self.folder / "yakt").symlink_to(PROGRAM)
        for name, main in SCRIPTS.items():
            (self.folder / name).write_text(f'#!/bin/sh\nexec {shlex.join(java(USUAL, "info"))} {main} "$@"\n')
            os.chmod(self.folder / name, 0o755)

    def block(self, name, page="kafka"):
        """The lines of a marked block, with this test's addresses."""
        text = re.search(rf"(?s)<!-- test: {name} -->\n```\w+\n(.*?)\n```", (ROOT / f"docs/{page}.md").read_text())[1]
        text = re.sub(r"10\.0\.0\.(\d):501(\d)", lambda it: self.addr(int(it[1]), int(it[2])), text)
        text = re.sub(r"10\.0\.0\.2(\d):9093", lambda it: f"127.0.0.1:{self.port + 60 + int(it[1])}", text)
        text = text.replace("10.0.0.11:9092", f"127.0.0.1:{self.port + 81}")
        return re.sub(r"10\.0\.0\.(\d+|\$n)", "127.0.0.1", text).splitlines()

    def shell(self, *lines):
        return ["bash", "-ec", "\n".join([f"cd {self.folder}", f"PATH={self.folder}:$PATH", *lines])]

    def attempt(self, *lines):
        """The status and the output of commands."""
        done = subprocess.run(self.shell(*lines), capture_output=True, text=True, timeout=180, check=False)
        return done.returncode, done.stdout + done.stderr

    def must(self, *lines):
        status, output = self.attempt(*lines)
        self.assertEqual(status, 0, output[-3000:])
        return output
