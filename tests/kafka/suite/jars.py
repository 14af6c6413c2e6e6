"""The published jars with Kafka's tests."""

import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterator
from pathlib import Path

VERSION = "4.3.1"
TESTS = ["kafka_2.13", "kafka-tools", "kafka-clients", "kafka-clients-integration-tests", "kafka-server"]
TESTS += ["kafka-server-common", "kafka-metadata", "kafka-raft", "kafka-storage", "kafka-storage-api"]
TESTS += ["kafka-group-coordinator"]
LIBRARIES = ["kafka_2.13", "kafka-tools", "kafka-streams", "kafka-test-common-runtime"]
LIBRARIES += ["kafka-test-common-internal-api", "kafka-test-common-util"]
KERBEROS = ["interceptor-kerberos", "protocol-kerberos", "ldif-partition", "jdbm-partition"]
JARS = [
    *(("org.apache.kafka", name, VERSION, "test") for name in TESTS),
    *(("org.apache.kafka", name, VERSION, "") for name in LIBRARIES),
    ("org.mockito", "mockito-junit-jupiter", "5.20.0", ""),
    ("org.bouncycastle", "bcpkix-jdk18on", "1.83", ""),
    ("org.apache.logging.log4j", "log4j-slf4j-impl", "2.25.4", ""),
    *(("org.apache.directory.server", f"apacheds-{name}", "2.0.0-M24", "") for name in KERBEROS),
]


def fetch() -> list[str]:
    """The class path. Maven keeps the jars for the next run."""
    items = "".join(
        f"<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId><version>{version}</version>"
        f"<classifier>{kind}</classifier></dependency>"
        for group, name, version, kind in JARS
    )
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "pom.xml").write_text(
            "<project><modelVersion>4.0.0</modelVersion><groupId>yakt</groupId><artifactId>suite</artifactId>"
            f"<version>0</version><dependencies>{items}</dependencies></project>"
        )
        command = ["mvn", "--quiet", "--batch-mode", "dependency:build-classpath", "-Dmdep.outputFile=list"]
        subprocess.run(command, cwd=folder, check=True, stdout=sys.stderr)
        return Path(folder, "list").read_text().split(":")


def qualify(tests: list[str], jars: list[str]) -> Iterator[str]:
    """Adds the package to each `CLASS` or `CLASS#PATTERN`."""
    files = [name for jar in jars if jar.endswith("-test.jar") for name in zipfile.ZipFile(jar).namelist()]
    classes = [name.removesuffix(".class").replace("/", ".") for name in files if name.endswith(".class")]
    for test in tests:
        name, mark, methods = test.partition("#")
        found = [it for it in classes if it == name] or [it for it in classes if it.endswith("." + name)]
        if len(found) != 1:
            sys.exit(f"{name} must name one class, and names {found}")
        yield found[0] + mark + methods
