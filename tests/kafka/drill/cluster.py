"""The processes of an estate, set up as the manual says."""

import copy
import json
import re
import shutil
import subprocess
import time

import jvm
import security
import segments
from firewall import Gate
from harness import PROGRAM, Broker, Process, run, until
from security import HOST

# These settings only fit brokers to a small machine, and shorten their idle waits.
SMALL = """
    num.network.threads=1
    num.io.threads=2
    background.threads=2
    num.recovery.threads.per.data.dir=1
    log.index.size.max.bytes=65536
    log.cleaner.dedupe.buffer.size=4000000
    log.cleaner.backoff.ms=3000
    log.initial.task.delay.ms=2000
    log.retention.check.interval.ms=500
    replica.lag.time.max.ms=10000
    transaction.state.log.num.partitions=1
    initial.broker.registration.timeout.ms=180000
"""
TIERS = """
    remote.log.storage.system.enable=true
    remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
    remote.log.manager.task.interval.ms=500
    remote.log.manager.task.retry.backoff.max.ms=2000
    rlmm.config.remote.log.metadata.topic.num.partitions=1
"""
# The tier keeps its metadata in a topic. Its clients need the security of the broker's listener.
TIER_CLIENT = "rlmm.config.remote.log.metadata.common.client."
PROTOCOLS = {"PLAINTEXT": "PLAINTEXT", "SSL": "SSL", "INTERNAL": "SASL_SSL"}


class Machine(Broker):
    """A broker with its disks."""

    def __init__(self, cluster, number, rack):
        estate, case = cluster.estate, cluster.case
        super().__init__(case, number, estate.release, "", estate.disks)
        self.cluster, self.rack, self.synced, self.failed_disks, self.starts = cluster, rack, {}, [], 0
        self.is_started, self.former_epoch = False, None
        self.file.write_text(self.settings())

    def settings(self):
        cluster, (estate, secured) = self.cluster, (self.cluster.estate, self.cluster.security)
        port, disks = int(self.addr.split(":")[1]), ",".join(map(str, self.directories))
        words = ["--broker-id", self.number, "--host", HOST, "--port", port, "--log-dirs", disks]
        lines = [cluster.yakt("kafka", "config", *words), secured.broker_settings(self.number), SMALL]
        lines += [f"listeners={secured.listener}://{self.addr}", cluster.defaults_in_files()]
        lines += [f"broker.rack={self.rack}"] * estate.racks
        if cluster.has_firewalls:
            self.gate, self.addr = Gate(cluster.case, port - 10, port), f"{HOST}:{port - 10}"
            lines += [f"advertised.listeners={secured.listener}://{self.addr}"]
        if estate.tiers:
            lines += [TIERS, f"rsm.config.dir={cluster.tier}", f"remote.log.metadata.manager.listener.name={secured.listener}"]
            lines += [f"{TIER_CLIENT}security.protocol={PROTOCOLS[secured.listener]}", f"{TIER_CLIENT}sasl.mechanism=PLAIN"]
        return self.with_tier_clients("\n".join(lines) + "\n")

    def with_tier_clients(self, settings):
        shared = r"(?m)^ *(?:listener\.name\.internal\.plain\.)?((?:ssl\.(?:key|trust)store|sasl\.jaas)\..*\n)"
        return settings + "".join(TIER_CLIENT + it for it in re.findall(shared, settings) if self.cluster.estate.tiers)

    def append(self, settings):
        self.file.write_text(self.file.read_text() + self.with_tier_clients(settings))

    def start(self):
        """The batches that a starting broker finds are on its disks for good."""
        self.synced = {it: segments.end(it) for it in self.own_folders()}
        self.former_epoch, self.is_started, self.starts = self.cluster.epochs.get(self.number), False, self.starts + 1
        class_list = self.log.with_suffix(f".{self.starts}.classes")
        self.command = [*jvm.broker_command(self.release, class_list), self.file]
        return Process.start(self)

    def wait(self):
        super().wait()
        self.is_started = True

    def serves(self):
        return self.is_started and self.runs()

    def has_registered(self):
        """Whether the latest registration is that of the running process."""
        return self.runs() and self.cluster.epochs.get(self.number) != self.former_epoch

    def own_folders(self):
        """The folders of all replicas, apart from Kafka's own topics."""
        return [it for disk in self.directories for it in disk.glob("[a-z]*-*[0-9]") if it.name.count("-") == 1]

    def batches(self, partition, with_failed_disks=False):
        name = "{}-{}".format(*partition)
        folders = [it / name for it in self.directories + self.failed_disks * with_failed_disks]
        found = [it for folder in folders for it in segments.local(folder)]
        if partition[0] == "archive":
            found += [it for folder in folders for it in segments.tiered(folder, self.cluster.tier)]
        return found

    def has_metadata(self, content):
        """Whether the broker's copy of the metadata contains these bytes."""
        files = (self.directories[0] / "__cluster_metadata-0").glob("*")
        return any(content in it.read_bytes() for it in files if it.suffix in (".log", ".checkpoint"))

    def cut(self, depth):
        for folder in self.own_folders():
            segments.cut(folder, self.synced.get(folder, 0), depth)

    def fail_disk(self, disk):
        """The broker can still write to the files that it has open."""
        self.failed_disks.append(disk.with_name(f"{disk.name}-failed-{self.starts}"))
        disk.rename(self.failed_disks[-1])
        disk.touch()

    def replace_disks(self, disks):
        for disk in disks:
            disk.unlink() if disk.is_file() else shutil.rmtree(disk)
        blank = copy.copy(self)
        blank.directories, self.failed_disks = disks, []
        blank.format()


class Cluster:
    def __init__(self, case, estate, has_firewalls):
        self.case, self.estate, self.has_firewalls = case, estate, has_firewalls
        self.folder, self.tier, self.node_ids = case.folder, case.folder / "tier", range(1, estate.nodes + 1)
        self.nodes, self.node_gates, self.brokers, self.begin = case.nodes, [], {}, time.monotonic()
        # The epoch of each broker's latest registration.
        self.epochs = {}
        self.security = security.KINDS[estate.security](self)

    def say(self, text):
        line = f"{time.strftime('%H:%M:%S')} {time.monotonic() - self.begin:5.1f} s  {text}"
        print(line)
        with (self.folder / "drill.log").open("a") as log:
            print(line, file=log)

    def offline(self, *words):
        return run([PROGRAM, *words])

    def command(self, *words):
        addrs = ",".join(self.case.addr(it, 1) for it in self.node_ids)
        return [str(it) for it in (PROGRAM, *words, "--addr", addrs, *self.security.command_flags())]

    def attempt(self, *words):
        return subprocess.run(self.command(*words), capture_output=True, text=True, timeout=180, check=False)

    def yakt(self, *words):
        done = self.attempt(*words)
        assert done.returncode == 0, f"yakt {' '.join(map(str, words))} failed:\n{done.stdout[-2000:]}{done.stderr[-2000:]}"
        return done.stdout

    def report(self, *words):
        """The JSON of a command, whatever its exit code. It is empty if no node answers."""
        return json.loads(self.attempt(*words, "--json").stdout or "{}")

    def defaults(self):
        return [f"min.insync.replicas={self.estate.minimum}", "default.replication.factor=3"]

    def defaults_in_files(self):
        return "\n".join(self.defaults()) * (self.estate.defaults == "files")

    def start_nodes(self):
        self.security.prepare()
        case, members = self.case, ",".join(f"{it}/{self.case.addr(it)}" for it in self.node_ids)
        for node in self.node_ids:
            command = [PROGRAM, "node", "-i", node, "-a", case.addr(node), "--data", self.folder / f"node-{node}"]
            command += ["-e", members] * (self.estate.nodes > 1)
            command += ["--kafka", case.addr(node, 2), "--cluster-id", case.cluster_id, *self.security.node_flags(node)]
            command += ["--kafka-release", self.estate.release.rpartition(".")[0]] * self.estate.names_release
            if self.has_firewalls:
                self.node_gates.append(Gate(case, case.port + 10 * node + 3, case.port + 10 * node + 2))
                command += ["--kafka-advertise", case.addr(node, 3)]
            if self.estate.nodes == 1 and self.security.command_flags():
                self.offline("init", *command[2:])
            self.nodes[node] = Process(case, f"node-{node}", command).start()
        self.wait_for_nodes()

    def wait_for_nodes(self):
        def are_listed():
            for node in self.nodes.values():
                assert node.runs(), f"{node.log.stem} has exited:\n{node.output()[-2000:]}"
            return len(self.report("kafka", "status").get("controllers", [])) == len(self.nodes)

        until("all nodes are controllers", are_listed)
        until("all nodes are up", lambda: self.report("health").get("nodesUp") == len(self.nodes))

    def leading_node(self):
        return self.nodes[until("a node leads", lambda: self.report("health").get("leader"))]

    def add_broker(self, number, rack):
        self.brokers = self.brokers | {number: Machine(self, number, rack)}
        return self.brokers[number].start()

    def serving(self):
        return [it for it in self.brokers.values() if it.serves()]
