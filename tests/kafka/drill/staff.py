"""The operator, who does only what `yakt health` and the manual say."""

import re
import time

# The seconds for which the operator looks at offline partitions although all brokers run. The second value applies if
# the nodes lack an answer or a disk, so that the manual expects an operator.
PATIENCE, BRIEF_PATIENCE = 45, 8
RECOVERY_LIMIT = 150


class Operator:
    def __init__(self, case):
        self.case, self.cluster, self.judge = case, case.cluster, case.loss_judge
        self.has_replaced_disks = False

    def run(self, *words):
        """Runs a remedy, which may fail if it helps only in part."""
        done = self.cluster.attempt(*words)
        last = (done.stdout + done.stderr).strip().rpartition("\n")[2]
        self.cluster.say(f"yakt {' '.join(map(str, words))}: exit code {done.returncode}: {last}")
        with (self.cluster.folder / "commands.log").open("a") as log:
            print("$ yakt", *words, f"\n{done.stdout}{done.stderr}", file=log)
        return done.returncode == 0

    def accept_loss(self, *words):
        self.judge.follow()
        self.judge.has_accepted_loss = True
        self.run(*words, "--yes")

    def elect(self):
        self.accept_loss("partitions", "elect", "--all", "--unclean")

    def offline(self):
        return (self.cluster.report("health").get("metadata") or {}).get("offline")

    def restart_brokers(self):
        """docs/operations/restart.md"""
        for broker in self.cluster.brokers.values():
            self.cluster.yakt("brokers", "can-stop", broker.number, "--wait", "2m", "--accept-unavoidable")
            self.restart(broker)

    def restart(self, broker):
        self.cluster.say(f"broker {broker.number} restarts")
        broker.stop()
        broker.start().wait()

    def restart_nodes(self):
        for node in self.cluster.nodes.values():
            node.stop()
            node.start()
            self.cluster.wait_for_nodes()

    def replace_disks(self, broker, disks):
        """docs/kafka/disks.md"""
        self.cluster.say(f"broker {broker.number} gets new disks")
        with self.case.traffic.turn:
            broker.replace_disks(disks)
            self.judge.count_copies([broker])
        self.has_replaced_disks = True

    def give_access(self):
        """docs/operations/plans.md and docs/kafka/elections.md"""
        estate, security = self.cluster.estate, self.cluster.security
        if estate.security == "sasl-bare" and not security.is_askable:
            self.cluster.say("the controllers' files get the settings of the brokers' listener")
            security.write_controller_files(security.of_brokers)
            self.restart_nodes()
            self.judge.follow()
            security.is_askable = True
        elif estate.kafka_rule and not self.judge.has_kafka_rule:
            self.judge.has_kafka_rule = True
            self.cluster.yakt("elections", "set", "--rule", "kafka", "--yes")
            self.cluster.say("the operator chooses Kafka's rule")

    def remedy(self, problem):
        if problem["kind"] == "unreadable_broker":
            self.give_access()
        elif problem["kind"] in ("lagging_broker", "refused_broker", "outdated_broker"):
            for number in re.findall(r"broker (\d+)", problem["message"])[:1]:
                if not self.cluster.brokers[int(number)].has_metadata(self.case.health_judge.mark):
                    self.restart(self.cluster.brokers[int(number)])

    def is_content(self, health):
        """Without Kafka's rule, an estate with OAuth lives with one problem."""
        estate, metadata = self.cluster.estate, health.get("metadata") or {}
        unreadable = [it for it in metadata.get("problems", []) if it["kind"] == "unreadable_broker"]
        tolerated = len(unreadable) * (estate.security == "oauth" and not estate.kafka_rule)
        return metadata and len(health["problems"]) == tolerated and not metadata["moving"]

    def recover(self):
        """Follows `health` until the cluster works again. All brokers run."""
        begin = since = time.monotonic()
        is_expected = self.has_replaced_disks or self.judge.has_accepted_loss or not self.cluster.security.is_askable
        while True:
            health, troubles = self.cluster.report("health"), self.case.health_judge.troubles()
            if self.is_content(health) and not troubles:
                self.has_replaced_disks = False
                return
            problems = health.get("problems", ["no node answers"])
            assert time.monotonic() - begin < RECOVERY_LIMIT, f"the cluster does not recover: {problems} {troubles}"
            for process in [*self.cluster.brokers.values(), *self.cluster.nodes.values()]:
                assert process.runs(), f"{process.log.stem} has exited:\n{process.output()[-1500:]}"
            metadata = health.get("metadata") or {}
            for problem in metadata.get("problems", []):
                self.remedy(problem)
            if not metadata.get("offline"):
                since = time.monotonic()
            elif time.monotonic() - since > (BRIEF_PATIENCE if is_expected else PATIENCE):
                if not is_expected:
                    self.case.findings.add("needless wait", f"all brokers are back with their disks, but: {problems}")
                self.elect()
                since = time.monotonic()
            self.case.pause(1)
