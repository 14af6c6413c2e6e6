"""SCRAM users outlast the restart of a broker, and brokers outlast a new password."""

import re
import time

from harness import run, slow, until
from kraft import SCRAM
from migration import MigrationCase

MECHANISM = "SCRAM-SHA-256"


@slow
class Users(MigrationCase):
    is_secured, session_ms = True, 10_000

    def begin(self):
        further = f"""
            broker.heartbeat.interval.ms=2000
            sasl.enabled.mechanisms=PLAIN,{MECHANISM}
            listener.name.sasl_ssl.{MECHANISM.lower()}.sasl.jaas.config={SCRAM};
            super.users=User:admin;User:carol;User:brokers-b;User:ANONYMOUS
        """
        self.start_kafka("4.3.1", voters=[0], brokers=[5], further=further)
        self.only = self.brokers[0]

    def take_over(self):
        self.start_shadow(1, "--kafka-properties", self.controllers[0].file)
        self.wait_until_ready("takeover")
        run(self.kafka_command("takeover", "--yes"))
        self.wait_until_current(self.only)

    def change(self, words):
        """`+a -b` adds the user a, and deletes b."""
        for sign, user in words.split():
            change = f"--add-config {MECHANISM}=[password=p]" if sign == "+" else f"--delete-config {MECHANISM}"
            self.admin("ConfigCommand", f"--alter --user {user} {change}")
            until(f"the broker has applied {sign}{user}", lambda u=user, s=sign: (u in self.users()) == (s == "+"))

    def users(self):
        said = self.admin("ConfigCommand", "--describe --entity-type users")
        return set(re.findall(r"user-principal '(\w)'", said))

    def signs_in(self, user):
        file = self.client_file(user)
        login = f'sasl.mechanism={MECHANISM}\nsasl.jaas.config={SCRAM} username="{user}" password="p";'
        file.write_text(file.read_text() + login)
        route = ["--bootstrap-server", self.only.secured_addr, "--config", file]
        return self.cluster_id in self.tool("ClusterTool", "cluster-id", *route, check=False)

    def start_again(self, user=None, password=None):
        self.only.stop()
        self.assertIn("The controller has asked us to exit controlled shutdown", self.only.output())
        if user:
            login = f"""
                sasl.mechanism.controller.protocol=SCRAM-SHA-512
                listener.name.controller.scram-sha-512.sasl.jaas.config={SCRAM} \\
                    username="{user}" password="{password}";
            """
            self.only.configure("broker", login)
        self.start_servers(self.only)

    def test_a_restarted_broker_knows_all_users(self):
        self.begin()
        self.change("+a +b +c -a")
        self.start_again()
        self.assertEqual(self.users(), set(), "this Kafka no longer has the fault")
        self.take_over()
        until("the takeover has restored the users", lambda: self.users() == set("bc"))
        # The second round removes the last user before it adds one.
        for words, left in ("+a -a", "bc"), ("-b -c +d", "d"):
            self.change(words)
            self.start_again()
            self.assertEqual([it for it in "abcd" if self.signs_in(it)], list(left))

        # Kafka's controller also accepts these records.
        self.wait_until_ready("handback")
        run(self.kafka_command("handback", "--yes"))
        self.change("+e")
        self.assertEqual(self.users(), set("de"))
        self.assert_no_faults(*self.servers.values())

    def test_only_the_deletion_of_its_user_fences_a_broker(self):
        self.begin()
        self.admin("ConfigCommand", "--alter --user carol --add-config SCRAM-SHA-512=[password=old]")
        self.start_again("carol", "old")
        self.take_over()
        self.admin("ConfigCommand", "--alter --user carol --add-config SCRAM-SHA-512=[password=new]")
        self.assert_stays_active()
        self.start_again("carol", "new")

        # With a second user, a node may restart during the rotation.
        (self.folder / "new.password").write_text("newer")
        self.follow("second user")
        self.restart_node(self.nodes[1])
        self.start_again("brokers-b", "newer")
        self.follow("first user")
        self.assert_stays_active()

        self.yakt("kafka", "users", "delete", "brokers-b", "--yes")
        until("the broker is fenced", lambda: self.status(5) == "FENCED")

    def follow(self, block):
        (line,) = self.block(block, "kafka/users")
        self.must(f"{line.replace('brokers-a', 'carol')} --addr {self.addr(1, 1)}")

    def assert_stays_active(self):
        before = self.get("/get_broker_by_id/5")
        time.sleep(self.session_ms / 1000 + 2)
        self.assertEqual((self.status(5), self.get("/get_broker_by_id/5")), ("ALIVE", before))
        self.wait_until_current(self.only)
