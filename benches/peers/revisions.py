#!/usr/bin/env python3
"""Compares two builds of `yakt`: revisions.py OLD NEW [--rounds 10] [--secs 0.2] [--partitions N] [--app | --apps]

Each round starts two clusters of five nodes, one for each build. Each of four workloads then runs for 20 turns of
`--secs` seconds, which alternate between the clusters. The turns are short, because the speed of a machine varies
within seconds. Keep `--secs` below 0.4. Otherwise a cluster may reach 100,000 writes, and its snapshot would slow down
the other cluster.

Every ratio in the table is above 1 if NEW is better. Pass the same build twice to see the noise. The load generator may
be the bottleneck, so the script also prints the requests per second of the nodes' processor time.

A round takes 25 s. With `--partitions N`, the script ends by creating N partitions in a new cluster of each build, and
compares their memory. The script builds `loadgen`, but not `yakt`.

With `--app`, NEW is the program of `examples/app`. Only the writes run, and each takes a new lock there. With
`--apps`, both programs are."""
import argparse, collections, shutil
from peerlib import *

NODES = 5
FIRST_PORT = 24510
PAD = "@pad:220@"
# Readers choose among this many topics.
TOPICS_READ = 1_000
BROKERS = 1_000
PARTITIONS_PER_TOPIC = 1_000
# Seconds without requests before the script reads the memory of the nodes. A filled node may still be writing a
# snapshot.
SETTLE_IDLE = 2
SETTLE_FILLED = 10

WRITE = dict(method="POST", path="/create_topic", body=f'{{"name":"t-@n@-{PAD}"}}')
ACQUIRE = dict(path="/propose", body=f'{{"Acquire":{{"name":"t-@n@-{PAD}","seconds":3600}}}}', ok_substr="Granted")
READ = f"/get_topic_by_name/t-@r:{TOPICS_READ}@-{PAD}"
LOADS = {
    "local reads/s, 64 connections": dict(conns=64, path=READ + "?consistency=stale"),
    "linearizable reads/s, 64 connections": dict(conns=64, path=READ),
    "writes/s, 1 connection": dict(conns=1, **WRITE),
    "writes/s, 64 connections": dict(conns=64, **WRITE),
}


def uncached_copy(program, path):
    """Copies a program, and removes the copy from the page cache. Otherwise the way in which the file was written would
    change the resident memory of its processes by a tenth."""
    shutil.copy(program, path)
    with open(path, "rb") as file:
        os.fsync(file)
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return path


class Cluster:
    """Five nodes of one program, from `first_port` on."""

    def __init__(self, program, first_port):
        self.dir = WORK / f"revision-{first_port}"
        shutil.rmtree(self.dir, ignore_errors=True)
        self.dir.mkdir(parents=True)
        program = uncached_copy(program, self.dir / "yakt")
        self.nodes, self.next_topic, self.overrides = [], 0, {}
        for i in range(NODES):
            port = first_port + 10 * i
            command = [program, "node", "-i", str(i + 1), "-a", f"127.0.0.1:{port}", "--data", str(self.dir / str(i))]
            command += ["-e", f"1/127.0.0.1:{first_port}"] if i else []
            self.nodes.append(spawn(command, self.dir / f"{i}.log"))
            wait_for(lambda: http(f"http://127.0.0.1:{port + 1}/readyz")[0] == 200)
        status = lambda: json.loads(http(f"http://127.0.0.1:{first_port + 1}/cluster")[1])
        wait_for(lambda: sum(node["voter"] for node in status()["nodes"]) == NODES)
        self.leader = f"127.0.0.1:{first_port + 10 * (status()['leader'] - 1) + 1}"

    def load(self, **options):
        result = load(proto="http", targets=self.leader, **options | self.overrides)
        assert result["bad"] == 0, result
        return result

    def turn(self, options, secs):
        """Returns the number of answers, the seconds, and the processor seconds of all nodes."""
        before = self.processor_seconds()
        result = self.load(**options, secs=secs, start=self.next_topic)
        if "body" in options:
            self.next_topic = result["next_seq"]
        return result["ok"], result["ok"] / result["rate"], self.processor_seconds() - before

    def processor_seconds(self):
        # The id of a process's clock, as `clock_getcpuclockid` computes it on Linux.
        return sum(time.clock_gettime(~node.pid << 3 | 2) for node in self.nodes)

    def memory(self):
        """The mean memory of a node in MiB. The proportional size divides each shared page among its processes."""
        kib = collections.Counter()
        for node in self.nodes:
            for line in open(f"/proc/{node.pid}/smaps_rollup").readlines()[1:]:
                name, value = line.split()[:2]
                kib[name] += int(value)
        kinds = {"resident": "Rss:", "proportional": "Pss:", "anonymous": "Anonymous:"}
        return {kind: kib[name] / NODES / 1024 for kind, name in kinds.items()}

    def create_topics(self, count):
        self.next_topic = self.load(conns=64, **WRITE, secs=60, max=count)["next_seq"]

    def create_partitions(self, count):
        broker = '{"brokerId":@n@,"brokerHost":"10.0.0.1","brokerPort":9092}'
        self.load(conns=64, method="POST", path="/register_broker", body=broker, secs=60, max=BROKERS)
        for number in range(count // PARTITIONS_PER_TOPIC):
            topic = json.loads(http(f"http://{self.leader}/create_topic", {"name": f"topic-{number}"})[1])
            replicas = [(number + offset) % BROKERS for offset in range(3)]
            body = f'{{"partitionId":@n@,"topicUUID":"{topic["fields"]["topicUUID"]}","replicas":{replicas}}}'
            self.load(conns=64, method="POST", path="/create_partition", body=body, secs=60, max=PARTITIONS_PER_TOPIC)

    def stop(self):
        for node in self.nodes:
            stop(node, signal.SIGKILL)
        shutil.rmtree(self.dir)


def start(programs, backwards):
    """Starts a cluster of each program. The order of the starts alternates, so that neither program gains from it."""
    step = -1 if backwards else 1
    return [Cluster(program, FIRST_PORT + 100 * place) for place, program in enumerate(programs[::step])][::step]


def memory_with_partitions(program, count):
    cluster = Cluster(program, FIRST_PORT)
    cluster.create_partitions(count)
    time.sleep(SETTLE_FILLED)
    memory = cluster.memory()
    cluster.stop()
    return memory


def compare_memory(table, old, new, when):
    for kind in old:
        table[f"MiB per node, {when}, {kind}"].append((old[kind], new[kind], old[kind] / new[kind]))


def compare_rates(table, clusters, name, secs, backwards):
    totals = [[0, 0, 0], [0, 0, 0]]
    for side in [0, 1, 1, 0] * 5:
        side ^= backwards
        totals[side] = [a + b for a, b in zip(totals[side], clusters[side].turn(LOADS[name], secs))]
    for label, column in ((name, 1), (name.replace("/s", " per processor second"), 2)):
        old, new = (total[0] / total[column] for total in totals)
        table[label].append((old, new, new / old))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs=2, type=os.path.abspath, metavar="PROGRAM")
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--secs", type=float, default=0.2, help="the length of a turn")
    parser.add_argument("--partitions", type=int, default=0)
    parser.add_argument("--app", action="store_true")
    parser.add_argument("--apps", action="store_true")
    args = parser.parse_args()
    build_loadgen()
    table = collections.defaultdict(list)
    for number in range(args.rounds):
        clusters = start(args.programs, number % 2)
        clusters[0].overrides = ACQUIRE if args.apps else {}
        clusters[1].overrides = ACQUIRE if args.app or args.apps else {}
        time.sleep(SETTLE_IDLE)
        compare_memory(table, *(cluster.memory() for cluster in clusters), "idle")
        for cluster in clusters:
            cluster.create_topics(TOPICS_READ)
        for name, options in LOADS.items():
            if "body" in options or not (args.app or args.apps):
                compare_rates(table, clusters, name, args.secs, number % 2)
        for cluster in clusters:
            cluster.stop()
    if args.partitions:
        old, new = (memory_with_partitions(program, args.partitions) for program in args.programs)
        compare_memory(table, old, new, f"{args.partitions:,} partitions, one run")
    print("| | old | new | ratio, median (lowest to highest) |\n|---|---|---|---|")
    for label, rounds in table.items():
        old, new, ratios = zip(*rounds)
        old, new = (f"{x:,.0f}" if x >= 100 else f"{x:.1f}" for x in map(statistics.median, (old, new)))
        print(f"| {label} | {old} | {new} | {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) |")


main()
