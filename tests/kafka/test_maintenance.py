"""Under load, a rolling restart and a throttled drain refuse no message and lose none."""

import json
import re
import time

from harness import ROOT, Process, Traffic, run, slow, until
from operations import LISTS, OperationsCase

ASSIGNMENTS = [[1, 2, 3], [2, 3, 1], [3, 1, 2], [1, 3, 2]]
# Each partition has 4 MiB. At the low rate, one copy takes more than three minutes.
HEAVY_ROUNDS = 128
LOW_RATE, HIGH_RATE = 20_000, 2_000_000
# Brokers average a rate over this time, so they begin with a burst.
QUOTA_WINDOW_SECONDS = 11


class Maintenance(OperationsCase):
    """The course of both tests. A subclass has the operator's actions."""

    def maintain(self):
        self.start_cluster(nodes=3, brokers=5)
        self.must("yakt configs set brokers min.insync.replicas=2")
        self.post("/create_topic", {"name": "t", "assignments": ASSIGNMENTS})
        self.traffic = Traffic(self, self.brokers.values(), "t", HEAVY_ROUNDS)
        self.restart_in_turn()
        self.brokers[3].wait()
        self.wait_in_sync("t")
        self.assertEqual(self.traffic.refusals(), [])
        self.drain_through_faults()
        self.assertEqual(self.traffic.refusals(), [])
        self.stop_one_too_many()
        self.traffic.finish()
        self.assert_no_faults(*self.brokers.values())

    def restart(self, number):
        """Does not wait for the new process. Broker 2 crashes, so the nodes still count it as in sync."""
        broker = self.brokers[number]
        (broker.kill if number == 2 else broker.stop)()
        broker.start()

    def drain_through_faults(self):
        self.began = time.monotonic()
        job = self.begin_drain()
        for target in (4, 5):
            until(f"broker {target} copies", lambda it=target: self.stored_bytes(it, "t"))
        self.assert_throttled(job)

        self.nodes[self.leader()].kill()
        self.leader()
        self.brokers[4].kill()
        until("the job names the dead target", lambda: "broker 4" in self.describe(job))
        until("the job has planned again", lambda: self.replicas("t") == [[1, 2, 3, 5]] * 4, seconds=180)
        self.traffic.advance()
        self.assert_throttled(job)

        self.finish_drain(job)
        self.assertEqual(self.replicas("t"), [[2, 3, 5]] * 4)
        self.assertEqual(self.job(job)["done"], 4)
        self.assertEqual(self.get("/get_jobs")["cordonedBrokers"], [1])
        self.brokers[4].start().wait()
        self.wait_for_no_throttle("t")
        for broker in (1, 4):
            until(f"broker {broker} has dropped its copies", lambda it=broker: not self.stored_bytes(it, "t"))

    def assert_throttled(self, job):
        for broker in self.running_brokers():
            self.wait_for_rate(broker, LOW_RATE)
        self.assertEqual(sorted(self.throttles("--topic t")), LISTS)
        # A slow machine only copies less. The factor allows for the fetches that cross the limit.
        copied = self.stored_bytes(5, "t")
        self.assertLess(copied, 2 * LOW_RATE * (time.monotonic() - self.began + QUOTA_WINDOW_SECONDS))
        self.assertEqual(self.job(job)["state"], "running")

    def stop_one_too_many(self):
        """Shows that the producer notices a wrong stop. It also makes the new copies the ones that are read."""
        self.brokers[2].stop()
        self.assertFalse(self.can_stop(3))
        self.brokers[3].stop()
        until("the producer is refused", self.traffic.refusals)
        self.must("yakt configs set topic:t min.insync.replicas=1")


class ByCommand(Maintenance):
    flags = ("--kafka-release", "4.4")

    @slow
    def test_a_restart_and_a_drain_fail_no_message(self):
        self.maintain()

    def restart_in_turn(self):
        loop = re.search(r"(?s)```sh\n(for .*?)```", (ROOT / "docs/operations/restart.md").read_text())[1]
        script = Process(self, "restart", self.shell('restart_broker() { echo "restart $1 now"; read; }', loop)).start()
        for number in (1, 2, 3):
            script.wait_for(f"restart {number} now")
            self.restart(number)
            script.tell("")
        self.assertEqual(script.child.wait(60), 0, script.output())

    def can_stop(self, number):
        status, output = self.attempt(f"yakt brokers can-stop {number} --json 2>/dev/null")
        self.assertEqual(status, 0 if json.loads(output)["canStop"] else 1)
        return status == 0

    def begin_drain(self):
        job = self.json(f"yakt brokers drain 1 --throttle {LOW_RATE // 1000}KB --replan-after 15s --detach")["id"]
        self.waiter = Process(self, "wait", self.shell(f"exec yakt jobs wait {job}")).start()
        return job

    def describe(self, job):
        return self.must(f"yakt jobs describe {job}")

    def finish_drain(self, job):
        self.must(f"yakt jobs throttle {job} {HIGH_RATE // 1000}KB")
        self.assertEqual(self.waiter.child.wait(180), 0, self.waiter.output())


class InTheConsole(Maintenance):
    """Each action opens a browser, and closes it. This cluster has no eligible leader replicas."""

    @slow
    def test_a_restart_and_a_drain_fail_no_message(self):
        self.maintain()

    def click(self, *words):
        url = f"http://{self.addr(self.running_node(), 1)}"
        output = run(["node", ROOT / "src/web/test/drive.mjs", url, *words, "--timeout", 180], seconds=300)
        return json.loads(output.splitlines()[0])

    def restart_in_turn(self):
        for number in (1, 2, 3):
            self.assertTrue(self.click("can-stop", number, "--wait")["canStop"])
            self.restart(number)

    def can_stop(self, number):
        return self.click("can-stop", number)["canStop"]

    def begin_drain(self):
        return self.click("drain", 1, "--throttle", f"{LOW_RATE // 1000}KB")["id"]

    def describe(self, job):
        return self.click("job", job)["text"]

    def finish_drain(self, job):
        self.click("throttle", job, f"{HIGH_RATE // 1000}KB")
        self.assertEqual(self.click("job", job, "--until", "done")["state"], "done")
