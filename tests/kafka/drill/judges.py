"""The judges. They believe only the producers' acknowledgements and the brokers' files."""

import threading
import time
from dataclasses import dataclass, field

from records import Records

# The keys of a compacted topic.
KEYS = 4
# `health` may miss a trouble for this many seconds.
BLINDNESS_MAX = 60


@dataclass
class Message:
    serial: int
    offset: int
    epoch: int
    # The brokers that had it at the last look at their disks.
    holders: set[int] = field(default_factory=set)
    # The first election of a leader without it, and the holders that the nodes should have asked then.
    dropped_by: str | None = None
    ignored: set[int] = field(default_factory=set)


def held(messages, batches, is_compacted):
    """The `messages` that a log has. In a compacted log, a later message with the same key counts too."""
    found = {(it.offset, it.serial) for it in batches}
    latest = {it.serial % KEYS: it.serial for it in batches if is_compacted and it.serial is not None}
    return [it for it in messages if (it.offset, it.serial) in found or latest.get(it.serial % KEYS, -1) > it.serial]


class LossJudge:
    """No acknowledged message is lost while a replica that could be asked still has it.

    A replica could be asked if its broker was active and within the nodes' reach. Unless the operator has accepted a
    loss, the nodes can also wait. Then the last full ISR counts too, and so do brokers whose listener they cannot use.

    Each message must also have `min.insync.replicas` copies when it is acknowledged.
    """

    def __init__(self, cluster, findings):
        self.cluster, self.findings, self.lock = cluster, findings, threading.RLock()
        self.messages, self.records = {}, Records(cluster, self.judge_election)
        self.acknowledged = self.excused = 0
        # The operator's choices, and the brokers that a firewall hides from the nodes.
        self.has_accepted_loss, self.has_kafka_rule, self.hidden = False, False, set()

    def held_by(self, broker, partition, messages):
        return held(messages, broker.batches(partition), is_compacted=partition[0] == "changelog")

    def note_acknowledgement(self, partition, serial, offset):
        copies = {
            number: batch.epoch
            for number, broker in self.cluster.brokers.items()
            for batch in broker.batches(partition, with_failed_disks=True)
            if (batch.offset, batch.serial) == (offset, serial)
        }
        estate = self.cluster.estate
        if len(copies) < estate.minimum:
            place = "the brokers' files" if estate.defaults == "files" else "the stored configs"
            self.findings.add(
                "too few copies",
                f"acks=all acknowledged offset {offset} of {name_of(partition)} with copies on {sorted(copies)}, "
                f"but {place} demand {estate.minimum}",
            )
        with self.lock:
            self.acknowledged += 1
            if copies:
                message = Message(serial, offset, max(copies.values()), set(copies))
                self.messages.setdefault(partition, []).append(message)

    def count_copies(self, brokers):
        """Followers cut their logs right after an election, so the judge must know the holders before."""
        with self.lock:
            self.records.read()
            for partition, messages in self.messages.items():
                for broker in brokers:
                    for message in messages:
                        message.holders.discard(broker.number)
                    for message in self.held_by(broker, partition, messages):
                        message.holders.add(broker.number)

    def follow(self):
        with self.lock:
            self.records.read()

    def could_ask(self, before):
        """The brokers whose logs an election must not ignore."""
        brokers = self.cluster.brokers
        reached = {it for it in self.records.active - self.hidden if it in brokers and brokers[it].has_registered()}
        if self.cluster.estate.unclean or self.has_accepted_loss or self.has_kafka_rule:
            return reached if self.cluster.security.is_askable else set()
        return reached | set(before.full_isr)

    def judge_election(self, partition, before, after):
        leader = self.cluster.brokers.get(after.leader)
        # The nodes also elect dead brokers that are not fenced yet. No follower copies their logs.
        if not leader or not leader.has_registered():
            return
        due = [it for it in self.messages.get(partition, []) if it.epoch < after.epoch and not it.dropped_by]
        kept = {it.serial for it in self.held_by(leader, partition, due)}
        others = (self.could_ask(before) & set(after.replicas)) - {after.leader}
        for message in (it for it in due if it.serial not in kept):
            message.dropped_by = f"the election of broker {after.leader} in epoch {after.epoch}"
            message.ignored = message.holders & others

    def judge(self):
        """Looks for each message at its leader. All partitions must have one."""
        with self.lock:
            self.records.read()
            for partition, messages in self.messages.items():
                leader = self.cluster.brokers[self.records.partitions[partition].leader]
                kept = self.held_by(leader, partition, messages)
                serials = {it.serial for it in kept}
                lost = [it for it in messages if it.serial not in serials]
                wrongly = [it for it in lost if it.ignored or not it.dropped_by]
                self.excused += len(lost) - len(wrongly)
                if wrongly:
                    self.report(partition, wrongly, len(messages))
                self.messages[partition] = [Message(it.serial, it.offset, it.epoch) for it in kept]
            self.has_accepted_loss = False
            self.count_copies(self.cluster.brokers.values())

    def report(self, partition, lost, total):
        first = lost[0]
        self.findings.add(
            "lost messages",
            f"{name_of(partition)} lost {len(lost)} of {total} acknowledged messages, from offset {first.offset}, by "
            f"{first.dropped_by or 'no election'}, although brokers {sorted(first.ignored or first.holders)} had them",
        )


class HealthJudge:
    """`health` does not say `healthy` for more than a minute while a producer fails, or a broker lags."""

    def __init__(self, cluster, traffic, findings):
        self.cluster, self.traffic, self.findings = cluster, traffic, findings
        # The bytes of the latest change, which every broker must get.
        self.mark, self.marks = b"", 0
        # The times from which `health` has missed each trouble.
        self.missed = {}

    def change_metadata(self):
        self.marks += 1
        retention = str(987_654_321_000 + self.marks)
        if self.cluster.attempt("configs", "set", "topic:orders", f"retention.ms={retention}").returncode:
            raise OSError("the nodes take no change")
        self.mark = retention.encode()
        return True

    def troubles(self):
        lagging = [it.number for it in self.cluster.serving() if not it.has_metadata(self.mark)]
        return self.traffic.failures() | {f"broker {it} lags behind the metadata": "" for it in lagging}

    def sample(self):
        troubles, now = self.troubles(), time.monotonic()
        if not troubles or not self.cluster.report("health").get("healthy"):
            troubles = {}
        self.missed = {it: self.missed.get(it, now) for it in troubles}
        for trouble, since in self.missed.items():
            if now - since > BLINDNESS_MAX:
                raise AssertionError(f"`health` said healthy for {BLINDNESS_MAX} s, but {trouble} {troubles[trouble]}")


class Findings:
    def __init__(self, cluster):
        self.cluster, self.by_kind = cluster, {}

    def add(self, kind, text):
        texts = self.by_kind.setdefault(kind, [])
        if len(texts) < 60 and not (texts and kind == "too few copies"):
            texts.append(text)
            self.cluster.say(f"FINDING: {text}")


def name_of(partition):
    return "{}-{}".format(*partition)
