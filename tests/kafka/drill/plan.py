"""Draws an estate and its faults. The draw depends only on the seed."""

import random
from dataclasses import dataclass, field

# `sasl-bare` has a controller's file without the brokers' listener. `oauth` has a listener that no node can ask.
SECURITIES = {"open": 5, "key": 5, "ca": 3, "sasl": 3, "sasl-bare": 2, "oauth": 2}
RELEASES = {"3.9.2": 1, "4.0.2": 1, "4.3.1": 4, "4.4.0": 4}
# The part of its unsynced batches that a log loses. `torn` keeps half of the last batch.
CUTS = {"nothing": 2, "torn": 1, "last": 2, "half": 2, "all": 2}
# The faults besides the outage may take about this many seconds.
BUDGET = 45


class Dice(random.Random):
    def chance(self, percent):
        return self.random() * 100 < percent

    def weighted(self, weights):
        return self.choices(list(weights), list(weights.values()))[0]

    def groups(self, items, percent):
        """`items` in a random order. Each begins a new group with the chance `percent`."""
        groups = []
        for item in self.sample(items, len(items)):
            if not groups or self.chance(percent):
                groups.append([])
            groups[-1].append(item)
        return groups


@dataclass
class Estate:
    release: str
    # Whether the nodes get `--kafka-release`.
    names_release: bool
    security: str
    nodes: int
    brokers: int
    disks: int
    racks: bool
    # `min.insync.replicas`, and whether it and `default.replication.factor` are in the `files` or `stored`.
    minimum: int
    defaults: str
    unclean: bool
    healing: bool
    # The kind of caller that has a default `consumer_byte_rate`.
    quota: str | None
    tiers: bool
    compaction: bool
    transactions: bool
    # Whether the operator of a listener that no node can ask chooses Kafka's rule.
    kafka_rule: bool


@dataclass
class Stop:
    brokers: list[int]


@dataclass
class PowerLoss:
    cuts: dict[int, str]
    with_nodes: bool


@dataclass
class Outage:
    """Brokers go down in `steps`, with messages between the steps, and return in `waves`."""

    steps: list[Stop | PowerLoss]
    waves: list[list[int]]
    # The first broker that returns has another `crash`, or a clean `restart`.
    relapse: str | None = None
    # A firewall keeps the nodes from asking this broker, until the operator has seen the trouble.
    hidden: int | None = None
    # This broker is `late`, so the operator elects without it, or `lost`, or returns with `new-disks`.
    absent: tuple[int, str] | None = None


@dataclass
class CrashLoop:
    broker: int
    # For each crash, whether the broker serves already, and what its logs lose.
    crashes: list[tuple[bool, str]]
    seconds: int = field(default=35, repr=False)


@dataclass
class FailedDisk:
    broker: int
    disk: int
    seconds: int = field(default=25, repr=False)


@dataclass
class FullDisk:
    broker: int
    seconds: int = field(default=20, repr=False)


@dataclass
class Firewall:
    broker: int
    # It bars the broker's calls `to-nodes`, the calls `from-nodes`, or the calls `from-all`.
    bars: str
    seconds: int = field(default=20, repr=False)


@dataclass
class NodeKill:
    # The `leader`, or `all`.
    which: str
    seconds: int = field(default=10, repr=False)


@dataclass
class Renewal:
    seconds: int = field(default=25, repr=False)


@dataclass
class NewAuthority:
    # Whether the brokers reload their stores. Otherwise they restart.
    reloads: bool
    seconds: int = field(default=45, repr=False)


@dataclass
class Drain:
    broker: int
    successor: int
    # A `node` or the `successor` is killed during the job.
    victim: str | None
    seconds: int = field(default=25, repr=False)


def draw(seed):
    """The estate, and the list of its faults."""
    dice = Dice(seed)
    estate = draw_estate(dice)
    brokers, faults, left = list(range(1, estate.brokers + 1)), [], BUDGET
    count = dice.choice([1, 2, 2, 3])
    outage_at = dice.randrange(count)
    for place in range(count):
        fault = draw_outage(dice, brokers) if place == outage_at else draw_fault(dice, estate, brokers)
        left -= getattr(fault, "seconds", 0)
        if left >= 0 or place == outage_at:
            faults.append(fault)
            if isinstance(fault, Drain):
                brokers = [it for it in brokers if it != fault.broker] + [fault.successor]
    return estate, faults


def draw_estate(dice):
    release, security = dice.weighted(RELEASES), dice.weighted(SECURITIES)
    return Estate(
        release=release,
        # The default levels lock brokers of 3.9 out.
        names_release=dice.chance(55) or release < "4",
        security=security,
        nodes=dice.choice([1, 3]),
        brokers=4 if dice.chance(15) else 3,
        disks=2 if dice.chance(35) else 1,
        racks=dice.chance(35),
        minimum=2 if dice.chance(75) else 1,
        defaults="files" if dice.chance(40) else "stored",
        unclean=dice.chance(30),
        healing=dice.chance(35),
        quota=dice.choice(["user", "client-id"]) if dice.chance(40) else None,
        tiers=dice.chance(35),
        compaction=dice.chance(40),
        transactions=dice.chance(35),
        kafka_rule=dice.chance(35) and security == "oauth",
    )


def draw_outage(dice, brokers):
    victims = brokers if dice.chance(85) else dice.sample(brokers, dice.choice([1, 2]))
    *earlier, last = dice.groups(victims, 60)

    def power_loss(group, with_nodes=False):
        return PowerLoss({it: dice.weighted(CUTS) for it in sorted(group)}, with_nodes)

    steps = [Stop(sorted(it)) if dice.chance(55) else power_loss(it) for it in earlier]
    steps.append(power_loss(last, with_nodes=dice.chance(25)))
    absent = None
    if len(victims) > 1 and dice.chance(40):
        absent = dice.choice(last), dice.choice(["late", "lost", "new-disks"])
    returning = [it for it in victims if not absent or it != absent[0] or absent[1] == "new-disks"]
    return Outage(
        steps,
        waves=dice.groups(returning, 45),
        relapse=dice.weighted({None: 8, "crash": 1, "restart": 1}),
        hidden=dice.choice(returning) if dice.chance(10) else None,
        absent=absent,
    )


def draw_fault(dice, estate, brokers):
    broker = dice.choice(brokers)
    crashes = [(dice.chance(50), dice.weighted(CUTS)) for _ in range(2)]
    weighted = [
        (CrashLoop(broker, crashes), 2),
        (FailedDisk(broker, dice.randrange(estate.disks)), 3),
        (FullDisk(broker), 2),
        (Firewall(broker, dice.choice(["to-nodes", "from-nodes", "from-all"])), 4),
        (NodeKill(dice.choice(["leader", "all"])), 3),
        (Drain(broker, max(brokers) + 1, dice.choice([None, "node", "successor"])), 3),
        (Renewal(), 0 if estate.security == "open" else 2),
        (NewAuthority(reloads=estate.security == "ca" and dice.chance(75)), {"key": 2, "ca": 12}.get(estate.security, 0)),
    ]
    return dice.choices(*zip(*weighted, strict=True))[0]


def has_firewalls(faults):
    return any(isinstance(it, Firewall) or getattr(it, "hidden", None) for it in faults)
