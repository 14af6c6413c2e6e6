"""Starts brokers cheaply, from an archive of the classes that earlier seeds have loaded."""

import fcntl
import functools
import os
import zlib
from contextlib import contextmanager
from pathlib import Path

from harness import HERE, ROOT, java, run

CACHE_HOME = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"))
CACHE = Path(os.environ.get("YAKT_CI_TOOLS", CACHE_HOME / "yakt-ci")) / "drill"
# An archive is built again when the list of classes has grown by this factor.
GROWTH = 1.03


@contextmanager
def cache_of(release):
    """The folder of a release, locked against other seeds."""
    (CACHE / release).mkdir(parents=True, exist_ok=True)
    with (CACHE / release / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield CACHE / release


@functools.cache
def base(release):
    """The command `java`, with Kafka and its `LocalTieredStorage`."""
    kind = "test-fixtures" if release >= "4.4" else "test"
    with cache_of(release) as folder:
        jar = folder / f"kafka-storage-{release}-{kind}.jar"
        if not jar.exists():
            artifact = f"-Dartifact=org.apache.kafka:kafka-storage:{release}:jar:{kind}"
            run(["mvn", "--quiet", "--batch-mode", "dependency:copy", artifact, f"-DoutputDirectory={folder}"])
        *command, classpath = remembered_java(release, folder)
    return [*command, f"{classpath}:{jar}", "-Xms96m", "-XX:-UsePerfData"]


def remembered_java(release, folder):
    """Maven needs more CPU for a class path than a broker for its start."""
    sources = (ROOT / "examples/kafka/pom.xml").read_bytes() + (HERE / "harness.py").read_bytes()
    file = folder / f"java-{zlib.crc32(sources)}"
    if not file.exists() or not all(map(os.path.exists, file.read_text().splitlines()[-1].split(":"))):
        file.write_text("\n".join(java(release, "info")))
    return file.read_text().splitlines()


def broker_command(release, class_list):
    """The JVM notes its classes in `class_list`. It ignores an archive that is missing or does not fit."""
    archive = f"-XX:SharedArchiveFile={CACHE / release / 'classes.jsa'}"
    return [*base(release), archive, f"-XX:DumpLoadedClassList={class_list}", "kafka.Kafka"]


def archive_classes(release, class_lists):
    command = base(release)
    with cache_of(release) as folder:
        known, new = folder / "classes.txt", folder / "new.txt"
        before = known.read_text().splitlines() if known.exists() else []
        # A kill may have torn the last line. Newer JVMs number the lines of each list.
        loaded = [line.partition(" id: ")[0] for it in class_lists for line in it.read_text().splitlines()[:-1]]
        merged = dict.fromkeys(before + loaded)
        if len(merged) > len(before) * GROWTH:
            new.write_text("\n".join(merged) + "\n")
            dump = ["-Xmx1g", "-Xshare:dump", f"-XX:SharedClassListFile={new}", f"-XX:SharedArchiveFile={folder}/new.jsa"]
            run([*command, *dump])
            (folder / "new.jsa").rename(folder / "classes.jsa")
            new.rename(known)
