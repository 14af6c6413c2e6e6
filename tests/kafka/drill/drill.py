"""One seed: its estate, its faults, and the threads of its producers and judges."""

import os
import re
import resource
import threading
import time
from types import SimpleNamespace

import jvm
import plan
import segments
from client import Client
from harness import Case, until
from judges import Findings, HealthJudge, LossJudge
from staff import Operator
from traffic import Traffic

from cluster import Cluster

# The seconds for which a fault lasts that harms no producer, and that `health` does not name.
HARMLESS_SECONDS = 12
# The producers run in this process.
PRODUCERS = SimpleNamespace(child=SimpleNamespace(pid=os.getpid()))


class Drill(Case):
    def __init__(self, estate, faults):
        super().__init__()
        self.estate, self.faults, self.has_ended, self.crash = estate, faults, threading.Event(), None

    def runTest(self):
        self.cluster = Cluster(self, self.estate, plan.has_firewalls(self.faults))
        self.say, self.findings, self.threads = self.cluster.say, Findings(self.cluster), []
        try:
            self.set_up()
            for fault in self.faults:
                self.say(fault)
                getattr(self, re.sub(r"(?<=.)([A-Z])", r"_\1", type(fault).__name__).lower())(fault)
                self.settle()
        finally:
            self.has_ended.set()
            for thread in self.threads:
                thread.join()
        self.pause(0)
        self.say(f"{self.loss_judge.acknowledged} messages; {self.loss_judge.excused} lost beyond the nodes' help")
        self.assert_no_faults(*self.cluster.brokers.values())
        self.tear_down()
        assert not self.findings.by_kind, "; ".join(f"{kind}: {it[0]}" for kind, it in self.findings.by_kind.items())

    def set_up(self):
        cluster, estate = self.cluster, self.estate
        jvm.base(estate.release)
        cluster.start_nodes()
        self.loss_judge = LossJudge(cluster, self.findings)
        self.traffic = Traffic(cluster, self.loss_judge)
        self.health_judge, self.operator = HealthJudge(cluster, self.traffic, self.findings), Operator(self)
        self.repeat(self.loss_judge.follow, 0.05)
        for broker in [cluster.add_broker(it, "abca"[it - 1]) for it in range(1, estate.brokers + 1)]:
            broker.wait()
        configs = cluster.defaults() * (estate.defaults == "stored")
        configs += ["unclean.leader.election.enable=true"] * estate.unclean
        configs += ["remote.log.storage.system.enable=true"] * estate.tiers
        if configs:
            cluster.yakt("configs", "set", "brokers", *configs)
        if estate.healing:
            cluster.yakt("heal", "on", "--after", "10s")
        self.say("the brokers run")
        self.traffic.create_topics()
        self.repeat(self.traffic.round, 0.5)
        self.repeat(self.health_judge.sample, 2)
        self.settle()

    def tear_down(self):
        self.traffic.client.close()
        if self.findings.by_kind:
            (self.folder / "history.json").write_text(self.cluster.attempt("history", "--limit", 1000, "--json").stdout)
        for process in self.processes:
            process.kill()
        jvm.archive_classes(self.estate.release, self.folder.glob("*.classes"))

    def repeat(self, work, seconds):
        """Does `work` in a thread until the end. The next pause raises its error."""

        def loop():
            try:
                while not self.has_ended.wait(seconds):
                    work()
            except Exception as error:  # noqa: BLE001
                self.crash = error

        self.threads.append(threading.Thread(target=loop))
        self.threads[-1].start()

    def pause(self, seconds):
        time.sleep(seconds)
        if self.crash:
            raise self.crash

    def await_fencing(self, brokers):
        numbers = {it.number for it in brokers}
        until(f"brokers {numbers} are fenced", lambda: self.pause(0) or not numbers & self.loss_judge.records.active)

    def settle(self):
        until("the nodes take a change", self.health_judge.change_metadata)
        self.traffic.round()
        self.operator.recover()
        self.loss_judge.judge()
        self.say("the cluster works")

    def work(self):
        """Sends messages to all topics, and lets the tier take those of `archive`."""
        self.traffic.burst()

        def is_tiered():
            partitions = [(it, state) for it, state in self.loss_judge.records.partitions.items() if it[0] == "archive"]
            names = [(f"archive-{it[1]}", state.isr) for it, state in partitions]
            disks = [(disk, it.number) for it in self.cluster.serving() for disk in it.directories]
            return not any(segments.local(disk / name) for name, isr in names for disk, it in disks if it in isr)

        # The tier stands still while its own topic refuses writes.
        deadline = time.monotonic() + 12
        while not is_tiered() and time.monotonic() < deadline:
            self.pause(0.3)

    def await_notice(self):
        """Lets a fault last until `health` names it. If it does harm meanwhile, only the judge ends the wait."""
        self.health_judge.change_metadata()
        deadline = time.monotonic() + HARMLESS_SECONDS
        while self.cluster.report("health").get("healthy"):
            if time.monotonic() > deadline and not self.health_judge.troubles():
                return
            self.pause(1)

    def lose_power(self, cuts):
        brokers = [self.cluster.brokers[it] for it in cuts]
        for broker in brokers:
            broker.kill()
        with self.traffic.turn:
            for broker in brokers:
                broker.cut(cuts[broker.number])
            self.loss_judge.count_copies(self.cluster.brokers.values())
        return brokers

    def stop(self, numbers):
        brokers = [self.cluster.brokers[it] for it in numbers]
        for broker in brokers:
            broker.child.terminate()
        for broker in brokers:
            broker.stop()
        self.loss_judge.count_copies(brokers)
        return brokers

    def kill_nodes(self, nodes):
        for node in nodes:
            node.kill()
        self.pause(3)
        for node in nodes:
            node.start()
        self.cluster.wait_for_nodes()

    def hide(self, broker, callers):
        self.loss_judge.hidden = {broker.number}
        broker.gate.barred = (*self.cluster.nodes.values(), *callers)

    def open_firewalls(self):
        for gate in [*self.cluster.node_gates, *(it.gate for it in self.cluster.brokers.values())]:
            gate.barred = ()
        self.loss_judge.follow()
        self.loss_judge.hidden = set()

    def outage(self, fault):
        brokers, (absent, fate) = self.cluster.brokers, fault.absent or (None, None)
        for step in fault.steps:
            self.go_down(step)
        if fate in ("lost", "new-disks"):
            self.operator.replace_disks(brokers[absent], brokers[absent].directories)
        if fault.hidden:
            self.hide(brokers[fault.hidden], [])
        for wave in fault.waves:
            self.come_back([brokers[it] for it in wave], fault.relapse if wave is fault.waves[0] else None)
        if fault.hidden:
            self.pause(HARMLESS_SECONDS)
            self.open_firewalls()
        if fate in ("late", "lost"):
            self.await_fencing([brokers[absent]])
            if self.operator.offline():
                self.operator.elect() if fate == "late" else self.operator.accept_loss("brokers", "repair", absent)
            self.traffic.burst()
            self.come_back([brokers[absent]])

    def go_down(self, step):
        self.work()
        self.say(step)
        if isinstance(step, plan.Stop):
            self.await_fencing(self.stop(step.brokers))
        elif step.with_nodes:
            for process in [*self.cluster.nodes.values(), *(self.cluster.brokers[it] for it in step.cuts)]:
                process.kill()
            self.lose_power(step.cuts)
        else:
            self.await_fencing(self.lose_power(step.cuts))

    def come_back(self, brokers, relapse=None):
        self.say(f"brokers {[it.number for it in brokers]} start")
        for process in [*brokers, *(it for it in self.cluster.nodes.values() if not it.runs())]:
            process.start()
        for broker in brokers:
            broker.wait()
        # The nodes get the time to elect too early.
        self.pause(2)
        if relapse:
            self.say(f"broker {brokers[0].number} has a {relapse}")
            self.stop([brokers[0].number]) if relapse == "restart" else self.lose_power({brokers[0].number: "all"})
            self.come_back(brokers[:1])

    def crash_loop(self, fault):
        broker = self.cluster.brokers[fault.broker]
        self.work()
        broker.kill()
        for serves, cut in fault.crashes:
            broker.start()
            broker.wait() if serves else until("the broker registers", broker.has_registered)
            self.lose_power({broker.number: cut})
        self.come_back([broker])

    def failed_disk(self, fault):
        broker = self.cluster.brokers[fault.broker]
        disk = broker.directories[fault.disk]
        self.work()
        with self.traffic.turn:
            broker.fail_disk(disk)
        broker.wait_for("Stopping serving logs in dir|Shutdown broker because")
        self.await_notice()
        self.traffic.burst()
        self.stop([broker.number])
        self.operator.replace_disks(broker, [disk])
        self.come_back([broker])

    def full_disk(self, fault):
        """No file of the broker can grow any more. It exits, and the operator makes room."""
        broker = self.cluster.brokers[fault.broker]
        self.work()
        resource.prlimit(broker.child.pid, resource.RLIMIT_FSIZE, (0, 0))
        until("the broker exits", lambda: not broker.runs())
        self.lose_power({broker.number: "nothing"})
        self.come_back([broker])

    def firewall(self, fault):
        broker = self.cluster.brokers[fault.broker]
        if fault.bars == "to-nodes":
            for gate in self.cluster.node_gates:
                gate.barred = (broker,)
        else:
            others = [PRODUCERS, *(it for it in self.cluster.brokers.values() if it is not broker)]
            self.hide(broker, others * (fault.bars == "from-all"))
        self.await_notice()
        self.traffic.burst()
        self.open_firewalls()

    def node_kill(self, fault):
        self.kill_nodes([self.cluster.leading_node()] if fault.which == "leader" else self.cluster.nodes.values())

    def renewal(self, _fault):
        for broker in self.cluster.brokers.values():
            self.cluster.security.renew(broker)
        self.operator.restart_brokers()

    def await_metadata(self, client):
        """Waits until all brokers have acted on the metadata so far. A broker shows the topics of a batch
        of records before it applies their configs, so only a second topic proves that."""
        addresses = [it.addr for it in self.cluster.brokers.values()]
        for _ in range(2):
            name = f"mark-{time.monotonic_ns()}"
            client.create_topic(addresses[0], name, 1, len(addresses), {})
            until("all brokers know the mark", lambda mark=(name, 0): all(mark in client.leaders(it) for it in addresses))

    def new_authority(self, fault):
        security = self.cluster.security
        for _ in security.replacement():
            if not fault.reloads:
                self.operator.restart_brokers()
                continue
            client = Client(security)
            for number, broker in self.cluster.brokers.items():
                client.configure_broker(broker.addr, number, security.stores(number))
            self.await_metadata(client)
            client.close()
        # Only new connections show whom a process trusts.
        self.kill_nodes([self.cluster.leading_node()])

    def drain(self, fault):
        cluster, broker = self.cluster, self.cluster.brokers[fault.broker]
        self.work()
        successor = cluster.add_broker(fault.successor, broker.rack)
        successor.wait()
        job = cluster.report("brokers", "drain", broker.number, "--detach", "--yes")
        assert "id" in job, cluster.attempt("brokers", "drain", broker.number, "--dry-run")
        if fault.victim == "node":
            self.kill_nodes([cluster.leading_node()])
        elif fault.victim == "successor":
            self.pause(1)
            self.come_back(self.lose_power({successor.number: "all"}))
        cluster.yakt("jobs", "wait", job["id"])
        self.await_fencing(self.stop([broker.number]))
        cluster.yakt("brokers", "remove", broker.number, "--yes")
        cluster.brokers = {number: it for number, it in cluster.brokers.items() if it is not broker}
