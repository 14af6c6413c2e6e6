"""One secured cluster with combined nodes switches many times, each time with one seeded fault."""

import os
import random
import signal
import time
import unittest

from firewall import FirewallCase
from harness import MARKS, until
from kraft import Load

SWITCHES = int(os.environ.get("YAKT_SWITCHES", "0"))


@unittest.skipUnless(SWITCHES, "`.ci/release switches` runs it")
class Switches(FirewallCase):
    """The controllers 0 and 1 are also the brokers. The load has a transactional producer."""

    is_secured, session_ms = True, 18_000

    def test_every_switch_survives_its_fault(self):
        seed = int(os.environ.get("YAKT_SEED", "1"))
        print(f"\nagain: YAKT_SEED={seed} YAKT_SWITCHES={SWITCHES} tests/kafka/run -k Switches")
        self.random = random.Random(seed)
        self.start_gated(nodes=3, brokers=(0, 1), further="broker.heartbeat.interval.ms=2000")
        self.load = Load(self)
        for number in range(SWITCHES):
            self.switch_with_a_fault(number, *(("takeover", "leading"), ("handback", "shadow"))[number % 2])
        self.load.finish_move()
        self.load.finish()

    def switch_with_a_fault(self, number, word, goal):
        self.wait_until_ready(word)
        turn, leader = self.migration()["turn"], self.nodes[self.leader()]
        fault, delay, seconds = self.random.choice(FAULTS), self.random.random() ** 2, self.random.uniform(1, 6)
        victim = self.random.choice([leader, leader, self.nodes[self.random.randint(1, 3)], *self.controllers])
        command = self.begin(word)
        until("the switch begins", lambda: self.migration()["turn"] > turn or not command.runs())
        time.sleep(delay)
        fault(self, victim, seconds)
        status = command.child.wait(180)
        print(f"{number + 1}: {word}, {fault.__name__} {victim.log.stem} after {delay:.2f} s: status {status}", flush=True)
        self.revive()
        if status:
            self.assertRegex(command.output(), "fell back|Nothing was changed|has not arrived")
            until("the switch is repeated", lambda: self.command(word, "--yes")[0] == 0, 180)
        self.assertEqual(until("a node answers", self.migration)["phase"], goal)
        self.check_service(goal)

    def kill(self, victim, seconds):
        victim.kill()
        time.sleep(seconds)
        victim.start()

    def pause(self, victim, seconds):
        victim.child.send_signal(signal.SIGSTOP)
        time.sleep(seconds)
        victim.child.send_signal(signal.SIGCONT)

    def bar_calls_of(self, victim, seconds):
        self.bar([victim], self.gates)
        time.sleep(seconds)
        self.heal()

    def bar_calls_to(self, victim, seconds):
        self.bar(self.gates, [victim])
        time.sleep(seconds)
        self.heal()

    def revive(self):
        """Only the exit that the manual describes may have ended a server."""
        for server in self.servers.values():
            if not server.runs():
                self.assertIn("Unknown leader endpoints", server.output())
                server.kill()
                server.start()
            server.wait()

    def check_service(self, phase):
        self.load.advance()
        self.wait_in_sync("load")
        mark, written = next(MARKS), self.load.topics()
        self.create_in_kafka(mark, self.brokers)
        until("YAKt has the new topic", lambda: mark in self.topics())
        self.assertEqual(written - self.topics(), set())
        ids = [3000 + it for it in self.nodes] if phase == "leading" else list(self.servers)
        until("all follow one side", lambda: all(it.quorum_state()["leaderId"] in ids for it in self.controllers))
        self.wait_until_healthy()


FAULTS = (Switches.kill, Switches.pause, Switches.bar_calls_of, Switches.bar_calls_to)
