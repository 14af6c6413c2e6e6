"""Jobs and healing fill no disk of a real broker, and lose no message."""

import os
import subprocess
import threading
import unittest
from pathlib import Path

from harness import Broker, Toolbox, Traffic, slow, until
from operations import SETTINGS, OperationsCase

MB = 1_000_000
DISK = 100 * MB
NAMESPACE = ["unshare", "--mount", "--propagation", "private"]

small_disks = unittest.skipIf(
    subprocess.run([*NAMESPACE, "true"], capture_output=True, check=False).returncode,
    "a small disk needs a mount namespace, which root has on Linux",
)


class SmallBroker(Broker):
    """Its log directory is a small file system in memory, which ends with its process."""

    def start(self):
        directory, seed = self.directories[0], self.file.with_suffix(".meta")
        (directory / "meta.properties").rename(seed)
        mount = f'mount -t tmpfs -o size={DISK} none "{directory}" && cp "{seed}" "{directory}/meta.properties"'
        self.prefix = [*NAMESPACE, "sh", "-c", mount + ' && exec "$@"', "sh"]
        super().start()
        self.directories = [Path(f"/proc/{self.child.pid}/root{directory}")]
        return self

    def free(self):
        disk = os.statvfs(self.directories[0])
        return disk.f_bavail * disk.f_frsize

    def fill(self, percent):
        """Adds a file of another program, up to this use of the disk."""
        with (self.directories[0] / "other").open("ab") as file:
            file.write(bytes(max(0, self.free() - DISK * (100 - percent) // 100)))


class HealingCase(OperationsCase):
    def start_brokers(self, nodes, racks, small=(), directories=1):
        self.start_nodes(nodes, session_ms=9000)
        self.tools, self.brokers = Toolbox(self).start(), {}
        for number, rack in enumerate(racks, 1):
            settings = self.yakt("kafka", "config", "--broker-id", number) + SETTINGS
            settings += f"broker.rack={rack}\nlog.segment.delete.delay.ms=2000\nreplica.lag.time.max.ms=10000"
            kind = SmallBroker if number in small else Broker
            self.brokers[number] = kind(self, number, "4.4.0", settings, directories).start()
        for broker in self.brokers.values():
            broker.wait()
        self.least_free, done = dict.fromkeys(small, DISK), threading.Event()
        self.addCleanup(done.set)
        threading.Thread(target=self.watch_disks, args=[done], daemon=True).start()

    def watch_disks(self, done):
        while not done.wait(0.05):
            for number in self.least_free:
                try:
                    self.least_free[number] = min(self.least_free[number], self.brokers[number].free())
                except OSError:
                    continue

    def assert_no_disk_was_full(self):
        self.assertGreater(min(self.least_free.values()), DISK // 25, self.least_free)
        for broker in self.brokers.values():
            self.assertNotIn("No space left", broker.log.read_text())

    def create_filled(self, topic, assignments, megabytes):
        self.post("/create_topic", {"name": topic, "assignments": assignments})
        self.wait_in_sync(topic)
        messages = f"--num-records {megabytes * 50} --record-size 20000 --throughput -1"
        self.admin("ProducerPerformance", f"--topic {topic} {messages}")

    def warnings(self):
        return {it["kind"]: it["message"] for it in self.get("/describe_health").get("warnings", [])}

    def jobs(self):
        return self.get("/get_jobs")["jobs"]

    def await_end(self, number):
        return until(f"job {number} ends", lambda: self.job(number)["ended"] and self.job(number), 180)


@small_disks
class Disks(HealingCase):
    def test_jobs_fill_no_disk(self):
        self.start_brokers(nodes=1, racks="aa", small=[2])
        self.create_filled("large", [[1]] * 7, 70)
        self.create_filled("small", [[1]] * 6, 48)
        self.count_all_moves_together()
        self.give_up_a_copy()
        self.refuse_a_move_by_hand()
        self.assert_no_disk_was_full()
        self.assert_no_faults(*self.brokers.values())

    def replicate(self, topic, factor, throttle="none"):
        command = f"yakt topics replicate {topic} --replication-factor {factor} --throttle {throttle}"
        return self.json(f"{command} --max-moves 20 --detach")["id"]

    def count_all_moves_together(self):
        jobs = [self.replicate(topic, 2, "5MB") for topic in ("large", "small")]
        ended = [self.await_end(it) for it in jobs]
        self.assertIn("room", " ".join(it["reason"] or "" for it in ended))
        self.assertGreater(DISK - self.brokers[2].free(), 70 * MB)
        for topic in ("large", "small"):
            self.await_end(self.replicate(topic, 1))
        until("the copies are deleted", lambda: self.brokers[2].free() > 95 * MB)

    def give_up_a_copy(self):
        job = self.replicate("large", 2, "500kB")
        until("the copy begins", lambda: self.stored_bytes(2, "large"))
        self.brokers[2].fill(60)
        until("a copy is given up", lambda: "would fill a disk" in self.nodes[1].output())
        self.must(f"yakt jobs throttle {job} none")
        self.assertIn("room", self.await_end(job)["reason"])
        self.assertIn([1], self.replicas("large"))

    def refuse_a_move_by_hand(self):
        self.brokers[2].fill(90)
        move = f"yakt partitions move large {self.replicas('large').index([1])} --to 1,2"
        until("the full disk is reported", lambda: "broker 2 lacks room" in self.attempt(f"{move} --dry-run")[1])
        self.assertIn("--force", self.refusal(move))
        self.must(f"{move} --force --dry-run")


@small_disks
class Healing(HealingCase):
    def test_a_dead_broker_and_a_nearly_full_disk_need_no_command(self):
        self.start_brokers(nodes=3, racks="aabba", small=range(1, 6))
        self.must("yakt configs set brokers min.insync.replicas=2", "yakt heal on --after 5s --throttle 5MB")
        self.post("/create_topic", {"name": "t", "assignments": [[1, 2, 3], [2, 3, 4], [3, 4, 1], [4, 1, 2]]})
        traffic = Traffic(self, self.brokers.values(), "t", heavy_rounds=300)

        self.brokers[1].kill()
        until("healing starts a job", self.jobs)
        self.nodes[self.leader()].kill()
        self.assertEqual(self.await_end(1)["state"], "done")
        self.wait_in_sync("t")
        self.assertTrue(all(len(it) == 3 and 1 not in it for it in self.replicas("t")), self.replicas("t"))
        traffic.advance()

        self.brokers[3].fill(88)
        self.assertEqual(self.await_end(until("healing starts a job", lambda: self.jobs()[1:])[0]["id"])["state"], "done")
        until("the disk has room", lambda: self.brokers[3].free() > 20 * MB and not self.warnings())
        self.wait_in_sync("t")
        traffic.finish()
        self.assertEqual([it["scope"] for it in self.jobs()], ["down_broker", "full_disk"])
        self.assertRegex(self.must("yakt history --action heal"), r"(?s)broker 3 is 8\d% full.*broker 1 is down")
        self.assert_no_disk_was_full()
        self.assert_no_faults(*self.brokers.values())


class Racks(HealingCase):
    @slow
    def test_a_drain_waits_for_a_rack_and_a_failed_directory_is_replaced(self):
        self.start_brokers(nodes=1, racks="aabb", directories=2)
        self.create_filled("t", [[1, 3], [4, 1], [1, 4], [3, 1]], 4)
        self.drain_during_a_restart()
        self.drain_without_a_rack()
        self.replace_a_directory()

    def stop(self, number):
        self.brokers[number].stop()
        until("the broker is fenced", lambda: self.status(number) == "FENCED")

    def drain_during_a_restart(self):
        self.stop(2)
        job = self.json("yakt brokers drain 1 --detach --replan-after 5m")["id"]
        until("the job waits", lambda: "lack its rack" in (self.job(job)["reason"] or ""))
        self.brokers[2].start().wait()
        self.assertEqual(self.await_end(job)["state"], "done")
        self.assertEqual(self.replicas("t"), [[2, 3], [2, 4], [2, 4], [2, 3]])
        self.must("yakt brokers uncordon 1")

    def drain_without_a_rack(self):
        self.stop(1)
        self.assertIn("4 moves went into fewer racks", self.must("yakt brokers drain 2 --replan-after 2s"))
        self.brokers[1].start().wait()
        self.assertIn("warning: the loss of rack b would needlessly take 4", self.must("yakt health"))
        self.must("yakt rebalance --only racks")
        self.assertNotIn("one_rack", self.warnings())

    def replace_a_directory(self):
        # The first directory of a broker has its metadata.
        number, folder = next((n, it.directories[1]) for n, it in self.brokers.items() if any(it.directories[1].glob("t-?")))
        lost = [int(it.name[2:]) for it in folder.glob("t-?")]
        before = self.replicas("t")
        folder.rename(self.folder / "broken")
        folder.touch()
        until("the health names it", lambda: f"{folder} has failed, with" in self.warnings().get("failed_directory", ""))
        self.assertIn(f"{folder}: failed", self.must(f"yakt brokers describe {number}"))
        self.must(f"yakt brokers drain {number} --only failed-directory")
        for partition, (old, new) in enumerate(zip(before, self.replicas("t"))):
            self.assertEqual((number in new, len(new)), (number in old and partition not in lost, 2))
        self.assertIn("has failed; replace the disk", self.must("yakt health"))
