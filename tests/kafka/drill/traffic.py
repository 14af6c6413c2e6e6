"""The topics of an estate, and their producers. All of them use acks=all."""

import itertools
import threading
import time
from contextlib import suppress
from typing import NamedTuple

import segments
from client import LEADER_NOT_AVAILABLE, Client
from harness import until
from judges import KEYS, name_of
from support.codec import batch
from wire import NOT_ENOUGH_REPLICAS

# A quota allows a burst of ten seconds. The last batches of `images` are three times as large.
QUOTA = 50_000


class Topic(NamedTuple):
    partitions: int
    # -1 stands for the cluster's default.
    replicas: int
    configs: dict
    # A busy topic gets messages all the time. The others get some between the steps of a fault.
    is_busy: bool = False
    size: int = 20


def topics_of(estate):
    topics = {"orders": Topic(3, -1, {}, is_busy=True), "pairs": Topic(3, 2, {}, is_busy=True), "audit": Topic(3, 3, {})}
    if estate.quota:
        topics["images"] = Topic(15, 3, {}, size=100_000)
    if estate.tiers:
        topics["archive"] = Topic(6, 3, {"remote.storage.enable": "true", "local.retention.ms": 500})
    if estate.compaction:
        configs = {"cleanup.policy": "compact", "segment.ms": 5000, "min.cleanable.dirty.ratio": 0.01}
        topics["changelog"] = Topic(2, 3, configs, is_busy=True)
    if estate.transactions:
        topics["payments"] = Topic(1, 3, {})
    return topics


class Traffic:
    def __init__(self, cluster, judge):
        self.cluster, self.judge, self.topics = cluster, judge, topics_of(cluster.estate)
        self.client, self.leaders, self.errors = Client(cluster.security), {}, {}
        self.serials, self.lookups = itertools.count(), itertools.count()
        # A fault takes this lock to damage a disk, so that the judge first counts the copies of each message.
        self.turn = threading.RLock()

    def any_broker(self):
        if brokers := self.cluster.serving():
            return brokers[next(self.lookups) % len(brokers)].addr
        raise ConnectionRefusedError("no broker serves")

    def create_topics(self):
        # A broker's first requests may wait for its classes.
        until("a broker answers", lambda: self.client.leaders(self.any_broker()) is not None)
        if kind := self.cluster.estate.quota:
            self.client.set_default_quota(self.any_broker(), kind, "consumer_byte_rate", QUOTA)
        for name, topic in self.topics.items():
            self.client.create_topic(self.any_broker(), name, topic.partitions, topic.replicas, topic.configs)
        self.client.close()

    def partitions(self, is_busy):
        chosen = {name: it for name, it in self.topics.items() if it.is_busy == is_busy and name != "payments"}
        return [(name, index) for name, topic in chosen.items() for index in range(topic.partitions)]

    def send(self, partitions, transaction=None, producer=None):
        """Sends one message to each partition, and returns the errors."""
        if not all(self.leaders.get(it) for it in partitions):
            with suppress(OSError):
                self.leaders = self.client.leaders(self.any_broker())
        errors = {it: LEADER_NOT_AVAILABLE for it in partitions if not self.leaders.get(it)}
        for addr in {self.leaders.get(it) for it in partitions} - {None}:
            errors |= self.send_to(addr, [it for it in partitions if self.leaders.get(it) == addr], transaction, producer)
        for partition in errors:
            self.leaders.pop(partition, None)
        return errors

    def send_to(self, addr, partitions, transaction, producer):
        serials = {it: next(self.serials) for it in partitions}
        batches = {
            it: batch(b"%d" % (serial % KEYS), segments.value(serial, self.topics[it[0]].size), int(time.time() * 1000), producer)
            for it, serial in serials.items()
        }
        try:
            results = self.client.produce(addr, batches, transaction)
        except OSError as error:
            return dict.fromkeys(partitions, error)
        for partition, (error, offset) in results.items():
            if not error:
                self.judge.note_acknowledgement(partition, serials[partition], offset)
        return {it: error for it, (error, _) in results.items() if error}

    def transact(self):
        partition = "payments", 0
        try:
            coordinator, producer = self.client.begin_transaction(self.any_broker(), "till", partition)
            errors = self.send([partition], "till", producer)
            self.client.end_transaction(coordinator, "till", producer, commits=not errors and producer[1] % 3)
            return errors
        except OSError as error:
            return {partition: error}

    def round(self):
        with self.turn:
            errors = self.send(self.partitions(is_busy=True))
            self.errors = errors | (self.transact() if self.cluster.estate.transactions else {})

    def failures(self):
        return {f"the producer of {name_of(it)} fails": f"({error})" for it, error in self.errors.items()}

    def burst(self, attempts=4):
        """Sends a message to each partition that takes one."""
        left = self.partitions(is_busy=True) + self.partitions(is_busy=False)
        for _ in range(attempts):
            with self.turn:
                left = [it for it, error in self.send(left).items() if error != NOT_ENOUGH_REPLICAS]
            if not left:
                return
            self.cluster.case.pause(0.3)
