"""YAKt answers random requests as Kafka's own controller does."""

import os
import random

from harness import (
    AUTHORIZER,
    AUTHORIZER_FLAGS,
    HERE,
    USUAL,
    Case,
    Process,
    classpath,
    java,
    run,
    tool,
    until,
)

HOUR_MS = 3_600_000
# The seed chooses the first levels. Requests raise them later.
RELEASES = ["3.9", "4.0", "4.2", "4.3", "4.4"]
SOURCES = ["Oracle", "Controller", "Differences", "Requests", "SecurityRequests"]


class Oracle(Case):
    def test_answers_and_metadata_equal_those_of_kafka(self):
        seed = int(os.environ.get("YAKT_SEED") or random.randrange(1 << 31))
        print(f"YAKT_SEED={seed}", end=" ", flush=True)
        release = RELEASES[seed % len(RELEASES)]
        self.flags = ["--kafka-release", release, *AUTHORIZER_FLAGS, "--kafka-super-users", "User:ANONYMOUS"]
        self.start_nodes(1, session_ms=HOUR_MS)
        if release >= "4.1":
            # Kafka begins with this feature. The nodes would first read the files of brokers, and these have none.
            self.yakt("configs", "set", "brokers", "min.insync.replicas=1")
            self.yakt("features", "set", "eligible.leader.replicas.version", "1")
        settings = self.folder / "controller.properties"
        settings.write_text(f"""{AUTHORIZER}
            super.users=User:ANONYMOUS
            process.roles=controller
            node.id=3001
            listeners=CONTROLLER://{self.addr(2, 2)}
            controller.listener.names=CONTROLLER
            controller.quorum.bootstrap.servers={self.addr(2, 2)}
            controller.quorum.append.linger.ms=0
            broker.session.timeout.ms={HOUR_MS}
            auto.leader.rebalance.enable=false
            unclean.leader.election.interval.ms={HOUR_MS}
            log.dirs={self.folder}/controller
        """)
        formatting = ["-t", self.cluster_id, "-c", settings, "--standalone", "--release-version", release]
        tool("kafka.tools.StorageTool", "format", *formatting)
        kafka = Process(self, "controller", [*java(USUAL, "info"), "kafka.Kafka", settings]).start()
        javac = ["javac", "-J-XX:TieredStopAtLevel=1", "-Xlint:all,-path,-classfile", "-Werror", "-proc:none"]
        run([*javac, "-cp", classpath(USUAL), "-d", self.folder, *(HERE / f"{name}.java" for name in SOURCES)])
        until("Kafka's controller starts", lambda: "Kafka Server started" in kafka.output())
        command = [*java(USUAL, "error")[:-1], f"{classpath(USUAL)}:{self.folder}", "Oracle"]
        count = os.environ.get("YAKT_REQUESTS", "3000")
        verdict = run([*command, self.port + 22, self.port + 12, self.cluster_id, seed, count], seconds=900)
        print(verdict.split(":")[0], end=" ", flush=True)
        self.assertIn("equal", verdict)
