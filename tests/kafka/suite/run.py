#!/usr/bin/env -S python3 -B
"""Runs Apache Kafka's own integration tests, with YAKt or with Kafka's controller."""

import argparse
import contextlib
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

from jars import VERSION, fetch, qualify
from results import Results, line

HERE = Path(__file__).resolve().parent
FLAGS = [
    *["-Xmx1g", "-Xms256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:ReservedCodeCacheSize=200m", "-ea"],
    # The adapter adds a second mock maker. Mockito asks the two in hash order, and asserts that only one knows a mock.
    "-da:org.mockito...",
    *["-Djdk.attach.allowAttachSelf", "-Djunit.jupiter.execution.timeout.default=180s"],
    *(f"--add-opens=java.base/java.{name}=ALL-UNNAMED" for name in ["io", "lang", "nio", "util", "util.concurrent"]),
]
# The tests get a network with only loopback. As root, they could otherwise write to read-only files.
CONFINED = ["unshare", "--net", *(["--map-root-user"] if os.getuid() else []), "sh", "-c"]
CONFINED += ['ip link set lo up && exec setpriv --bounding-set -dac_override --inh-caps -all "$@"', "sh"]
TOOLS = "org.apache.kafka.tools."
SILENCE_SECONDS = 300


def read_cases(test: str, lines) -> tuple[list[dict], bool]:
    """The results of one class, and whether its JVM can run another."""
    cases = []
    while text := select.select([lines], [], [], SILENCE_SECONDS)[0] and lines.readline():
        case = json.loads(text)
        if isinstance(case, bool):
            return cases, case
        cases.append(case)
        if case["status"] != "skipped":
            print(line(case), flush=True)
    rest = {"status": "failed", "class": test.partition("#")[0], "method": "", "id": test, "ms": 0, "yakt": ""}
    return [*cases, {**rest, "message": "the JVM ended or fell silent"}], False


def run(command: list[str], tests: list[str], out: Path, results: Results):
    """Takes classes off `tests` and runs them in one JVM, until one leaves threads behind."""
    are_tools = tests[0].startswith(TOOLS)
    if are_tools:  # These tests expect the log levels of their own jar.
        command = [*command, f"-Dlog4j2.configurationFile={out / 'log4j2.yaml'}"]
    reader, writer = os.pipe()
    with open(out / "log", "ab") as log, open(reader, "rb", 0) as lines, tempfile.TemporaryDirectory() as scratch:
        command = [*CONFINED, *command, f"-Djava.io.tmpdir={scratch}", "Run", f"/dev/fd/{writer}"]
        streams = {"stdin": subprocess.PIPE, "stdout": log, "stderr": log, "pass_fds": [writer]}
        jvm = subprocess.Popen(command, bufsize=0, cwd=scratch, start_new_session=True, **streams)
        os.close(writer)
        try:
            is_clean = True
            while tests and is_clean and tests[0].startswith(TOOLS) == are_tools:
                test = tests.pop(0)
                jvm.stdin.write(test.encode() + b"\n")
                cases, is_clean = read_cases(test, lines)
                results.add(test, cases)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(jvm.pid, signal.SIGKILL)
            jvm.wait()


def prepare(args: argparse.Namespace, jars: list[str], out: Path) -> list[str]:
    """Compiles the runner, and returns the command that starts its JVM."""
    classes = out / "classes"
    shutil.rmtree(classes, ignore_errors=True)
    (classes / "META-INF/services").mkdir(parents=True)
    (classes / "META-INF/services/org.junit.jupiter.api.extension.Extension").write_text("Run\n")
    [tools] = [jar for jar in jars if jar.endswith(f"kafka-tools-{VERSION}-test.jar")]
    zipfile.ZipFile(tools).extract("log4j2.yaml", out)
    sources = HERE.glob("*.java") if args.yakt else [HERE / "Run.java", HERE / "KeepGoing.java"]
    javac = ["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-d", classes, "-cp", ":".join(jars)]
    subprocess.run([*javac, *sources], check=True)
    command = ["java", *FLAGS, f"-Dkeep.going={args.keep_going}", "-cp", ":".join([str(classes), *jars])]
    if args.yakt:
        command.append(f"-Dyakt={Path(shutil.which(args.yakt) or sys.exit(f'cannot run {args.yakt}')).resolve()}")
    if args.kill_after is not None:
        command.append(f"-Dyakt.kill.ms={args.kill_after}")
    return command


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, fromfile_prefix_chars="@")
    mode = parser.add_mutually_exclusive_group(required=True)
    mode.add_argument("--yakt", metavar="PROGRAM")
    mode.add_argument("--control", action="store_true", help="use Kafka's own controller")
    parser.add_argument("--out", type=Path, help="the folder for results.jsonl and log; by default a temporary one")
    parser.add_argument("--resume", action="store_true", help="keep the results in --out, and skip finished classes")
    parser.add_argument("--failed", type=Path, metavar="FOLDER", help="repeat the unknown failures of an earlier run")
    parser.add_argument("--goal", type=int, default=0, metavar="N", help="fail unless N cases pass on YAKt")
    parser.add_argument("--keep-going", action="store_true", help="continue a test after a failed assertion")
    parser.add_argument("--kill-after", type=int, metavar="MS", help="kill YAKt after this time, to see tests fail")
    parser.add_argument("tests", nargs="*", metavar="CLASS[#PATTERN]", help="@FILE reads one from each line")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))

    jars, out = fetch(), (args.out or Path(tempfile.mkdtemp(prefix="kafka-suite-"))).resolve()
    named, repeated = list(qualify(args.tests, jars)), Results(args.failed).to_repeat() if args.failed else []
    command = prepare(args, jars, out)
    if not args.resume:
        for name in ("results.jsonl", "log"):
            (out / name).unlink(missing_ok=True)
    results = Results(out)
    tests = [test for test in named if test not in results.finished] + repeated
    while tests:
        run(command, tests, out, results)
    return 0 if results.report(args.goal) else 1


if __name__ == "__main__":
    sys.exit(main())
