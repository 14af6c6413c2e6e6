"""YAKt answers random requests as Kafka's own controller does."""

import os

from harness import (
    CLUSTER_ID,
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
# `.ci/release` tries new seeds.
SEED = 357125111


class Oracle(Case):
    def test_answers_and_metadata_equal_those_of_kafka(self):
        self.start_nodes(1, session_ms=HOUR_MS)
        settings = self.folder / "controller.properties"
        settings.write_text(f"""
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
        formatting = ["--cluster-id", CLUSTER_ID, "--config", settings, "--standalone", "--release-version", "4.0"]
        tool("kafka.tools.StorageTool", "format", *formatting)
        kafka = Process(self, "controller", [*java(USUAL, "info"), "kafka.Kafka", settings]).start()
        sources = [HERE / f"{name}.java" for name in ("Oracle", "Controller", "Requests")]
        run(
            [
                "javac",
                "-Xlint:all,-path,-classfile",
                "-Werror",
                "-proc:none",
                "-cp",
                classpath(USUAL),
                "-d",
                self.folder,
                *sources,
            ]
        )
        until("Kafka's controller starts", lambda: "Kafka Server started" in kafka.output())
        seed = os.environ.get("YAKT_SEED") or SEED
        print(f"YAKT_SEED={seed}", end=" ", flush=True)
        command = [*java(USUAL, "error")[:-1], f"{classpath(USUAL)}:{self.folder}", "Oracle"]
        count = os.environ.get("YAKT_REQUESTS", "3000")
        verdict = run([*command, self.port + 22, self.port + 12, CLUSTER_ID, seed, count])
        print(verdict.split(":")[0], end=" ", flush=True)
        self.assertIn("equal", verdict)
