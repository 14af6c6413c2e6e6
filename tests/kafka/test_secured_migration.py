"""A cluster with TLS, SASL and ACLs keeps them through a migration."""

import shutil

import wire
from harness import MARKS, run, slow, until
from migration import MigrationCase


@slow
class SecuredMigration(MigrationCase):
    """Kafka 4.3.1 with a dynamic quorum. One broker signs in with PLAIN, and one with SCRAM."""

    is_secured, session_ms = True, 30_000

    def test_the_cluster_stays_closed_and_returns_to_new_controllers(self):
        # Kafka's default. It is also a heartbeat's timeout, and each timeout costs another handshake.
        self.start_kafka("4.3.1", further="broker.heartbeat.interval.ms=2000")
        self.start_load()
        file, settings = self.folder / "controller.properties", self.controllers[0].file.read_text()
        file.write_text(settings.replace("authorizer.class.name", "#"))
        for node in (1, 2, 3):
            self.start_shadow(node, "--kafka-properties", file)
        self.wait_for_controllers([1, 2, 3])
        self.check("shadow")
        self.brokers[1].configure("broker", "sasl.mechanism.controller.protocol=SCRAM-SHA-512")
        self.restart(self.brokers[1])

        file.write_text(settings)
        for node in self.nodes.values():
            # A single node without the authorizer could become the leader.
            self.assertIn("authorizer", run(self.kafka_command("takeover", "--yes"), check=False))
            self.assertEqual(self.migration()["phase"], "shadow")
            self.restart_node(node)
        self.switch("takeover")
        self.outlast_a_session()
        self.kill_leader()
        self.restart(self.brokers[1])

        for controller in self.controllers:
            controller.kill()
            shutil.rmtree(controller.directory)
            self.start_servers(controller.format("--no-initial-controllers"))
        self.switch("handback")
        self.outlast_a_session()
        self.restart(self.brokers[0])
        self.kafka_leader().kill()
        self.finish()

    def check(self, new_phase=None):
        super().check(new_phase)
        self.admin("TopicCommand", f"--create --topic alice-{next(MARKS)}", "alice")
        for topic in ("alice-denied", "payments"):
            refusal = self.admin("TopicCommand", f"--create --topic {topic}", "alice", check=False)
            self.assertIn("TopicAuthorizationException", refusal)
        self.assertEqual(wire.produce(self.brokers[0].addr, "load"), wire.TOPIC_AUTHORIZATION_FAILED)
        self.admin("DelegationTokenCommand", f"--renew --renew-time-period -1 --hmac {self.token_password}", "alice")
        if self.phase == "leading":
            for user, error in ("alice", "ClusterAuthorization"), ("mallory", "SaslAuthentication"):
                route = ["--bootstrap-controller", self.addr(self.leader(), 2), "--command-config"]
                self.assertIn(error, self.tool("AclCommand", *route, self.client_file(user), "--list", check=False))


@slow
class LateVoterWithAcls(MigrationCase):
    is_secured, session_ms = True, 30_000

    def test_a_voter_that_starts_after_the_takeover_loads_the_acls_that_allow_its_probe(self):
        self.start_kafka("3.9.2")
        rights = "--operation ClusterAction --operation Alter --operation DescribeConfigs"
        self.admin("AclCommand", f"--add --allow-principal User:alice --cluster {rights}")
        file, settings = self.folder / "controller.properties", self.controllers[0].file.read_text()
        file.write_text(settings.replace('"admin" password="admin-secret"', '"alice" password="alice-secret"'))
        self.assertNotEqual(file.read_text(), settings)
        self.start_shadow(1, "--kafka-properties", file)
        late = self.controllers[2]
        late.kill()
        self.wait_until_ready("takeover")
        run(self.kafka_command("takeover", "--yes"))
        others = ",".join(str(it.number) for it in self.controllers[:2])
        warning = run(self.kafka_command("handback", "--dry-run", "--controllers", others, "--stopped", late.number))
        self.assertIn(f"controller {late.number}: left out while silent", warning)
        self.start_servers(late)
        until("all voters are proven", lambda: all(it.get("sealed") for it in self.migration()["controllers"]))
        self.assert_no_faults(*self.controllers)
