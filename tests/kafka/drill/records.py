"""Follows the records of the metadata, which give the order of registrations, ISRs and elections."""

import json
from dataclasses import dataclass

from harness import Process


@dataclass
class Partition:
    leader: int | None
    epoch: int
    version: int
    replicas: list[int]
    isr: list[int]
    # The last ISR that met the operator's minimum. Empty if records were missed.
    full_isr: list[int]


class Records:
    """Calls `on_election` with the name of a partition and its state before and after a change of its leader."""

    def __init__(self, cluster, on_election):
        self.cluster, self.on_election = cluster, on_election
        self.partitions, self.active, self.topics, self.numbers = {}, set(), {}, {}
        self.process = Process(cluster.case, "records", cluster.command("watch")).start()
        self.position = 0

    def read(self):
        """Applies the records that have arrived."""
        assert self.process.runs(), f"yakt watch has exited:\n{self.process.output()[-1000:]}"
        with self.process.log.open("rb") as log:
            log.seek(self.position)
            lines = [it for it in log.readlines() if it.endswith(b"\n")]
        self.position += sum(map(len, lines))
        for line in (json.loads(it) for it in lines if it.startswith(b"{")):
            for record in line["records"]:
                self.apply(record["name"], record["fields"], is_snapshot="offset" not in line)

    def apply(self, kind, fields, is_snapshot):
        if kind == "TopicRecord":
            self.topics[fields["topicUUID"]] = fields["name"]
        elif kind == "RegisterBrokerRecord":
            self.apply_broker(fields, is_snapshot)
        elif kind == "PartitionRecord":
            self.apply_partition(fields)

    def apply_broker(self, fields, is_snapshot):
        number, epochs = fields["brokerId"], self.cluster.epochs
        self.numbers[fields["internalUUID"]] = number
        if fields["brokerStatus"] != "ALIVE" or fields["brokerEpoch"] != epochs.get(number):
            self.active.discard(number)
        # A snapshot does not show whether the broker was active before the elections in it.
        if fields["brokerStatus"] == "ALIVE" and not is_snapshot:
            self.active.add(number)
        epochs[number] = max(fields["brokerEpoch"], epochs.get(number, -1))

    def apply_partition(self, fields):
        name = self.topics[fields["topicUUID"]], fields["partitionId"]
        before, isr, replicas = self.partitions.get(name), fields["ISR"], fields["replicas"]
        if before and fields["partitionEpoch"] > before.version + 1:
            before.full_isr = []
        is_full = len(isr) >= min(self.cluster.estate.minimum, len(replicas))
        full_isr = isr if is_full or not before else before.full_isr
        leader = self.numbers.get(fields["leader"])
        after = Partition(leader, fields["leaderEpoch"], fields["partitionEpoch"], replicas, isr, full_isr)
        self.partitions = self.partitions | {name: after}
        if before and leader and after.epoch > before.epoch:
            self.on_election(name, before, after)
