"""Jobs, healing and manual moves fill no disk of a real broker, and lose no message."""

import json
import os
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Broker, Toolbox, Traffic, run, slow, until
from kraft import KraftServer
from migration import MigrationCase
from operations import SETTINGS, OperationsCase

MB = 1_000_000
DISK = 100 * MB
NAMESPACE = ["unshare", "--mount", "--propagation", "private"]

small_disks = unittest.skipIf(
    subprocess.run([*NAMESPACE, "true"], capture_output=True, check=False).returncode,
    "a small disk needs a mount namespace, which root has on Linux",
)


def shrink(server, directory):
    """Makes a log directory a small file system in memory, which ends with the server's process."""
    seed = server.file.with_suffix(".meta")
    (directory / "meta.properties").rename(seed)
    mount = f'mount -t tmpfs -o size={DISK} none "{directory}" && cp "{seed}" "{directory}/meta.properties"'
    server.prefix = [*NAMESPACE, "sh", "-c", mount + ' && exec "$@"', "sh"]


class SmallBroker(Broker):
    def start(self):
        directory = self.directories[0]
        shrink(self, directory)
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
class ManualMoves(HealingCase):
    def test_no_way_of_moving_fills_a_disk(self):
        self.start_brokers(nodes=3, racks="aa", small=[2])
        self.create_filled("large", [[1]], 60)
        self.create_filled("parts", [[1]] * 4, 56)
        self.brokers[2].fill(60)
        self.refuse_at_every_door()
        self.count_a_request_as_a_whole()
        self.count_simultaneous_requests()
        self.cancel_a_growing_partition()
        self.keep_a_forced_move()
        self.assert_no_disk_was_full()
        self.assert_no_faults(*self.brokers.values())
        self.keep_the_copies_of_an_offline_partition()

    def reassign(self, topic, targets, flags=""):
        """Runs `kafka-reassign-partitions.sh` for the first partitions of a topic."""
        plan = self.folder / "plan.json"
        moves = [{"topic": topic, "partition": number, "replicas": it} for number, it in enumerate(targets)]
        plan.write_text(json.dumps({"version": 1, "partitions": moves}))
        return self.admin("ReassignPartitionsCommand", f"--reassignment-json-file {plan} --execute {flags}", False)

    def move(self, topic, number, replicas, **further):
        request = {"topicUUID": self.partitions(topic)[0]["topicUUID"], "partitionId": number, "replicas": replicas}
        return self.ask("POST", "/reassign_partition", request | further)

    def refuse_at_every_door(self):
        self.assertIn("broker 2 lacks room", self.reassign("large", [[2]]))
        for further in ({}, {"validateOnly": True}):
            status, answer = self.move("large", 0, [2], **further)
            self.assertEqual((status, answer["code"]), (400, "invalid_assignment"))
            self.assertIn("broker 2 lacks room", answer["detail"])
        self.assertIn("broker 2 lacks room", self.refusal("yakt partitions move large 0 --to 2"))
        self.assertEqual(self.replicas("large"), [[1]])

    def expect_two_copies(self):
        self.wait_in_sync("parts")
        self.assertEqual(sorted(self.replicas("parts")), [[1], [1], [1, 2], [1, 2]])
        self.must("yakt topics replicate parts --replication-factor 1")
        until("the copies are deleted", lambda: self.brokers[2].free() > 39 * MB)
        for node in self.nodes:
            dry_run = f"yakt partitions move parts 0 --to 1,2 --dry-run --addr {self.addr(node, 1)}"
            until("the node knows that", lambda it=dry_run: self.attempt(it)[0] == 0)

    def count_a_request_as_a_whole(self):
        self.assertIn("broker 2 lacks room", self.reassign("parts", [[1, 2]] * 4))
        self.expect_two_copies()

    def count_simultaneous_requests(self):
        with ThreadPoolExecutor(4) as pool:
            answers = pool.map(lambda number: self.move("parts", number, [1, 2])[0], range(4))
        self.assertEqual(sorted(answers), [200, 200, 400, 400])
        self.expect_two_copies()

    def cancel_a_growing_partition(self):
        self.create_filled("growing", [[1]], 20)
        self.assertIn("Successfully started", self.reassign("growing", [[2]], "--throttle 50000"))
        until("the copy begins", lambda: self.stored_bytes(2, "growing"))
        former = self.nodes[self.leader()]
        former.kill()
        former.start()
        self.admin("ProducerPerformance", "--topic growing --num-records 1500 --record-size 20000 --throughput -1")
        until("the move is cancelled", lambda: "cancelled_move" in self.warnings())
        self.assertEqual((self.replicas("growing"), self.brokers[1].offsets("growing")), ([[1]], (0, 2500)))
        self.assertRegex(self.must("yakt health"), "cancelled the move of growing/0, because broker 2 lacks room")
        self.assertIn("broker 2 lacks room", self.must("yakt history --topic growing --action cancel-move"))

    def keep_a_forced_move(self):
        """The throttles of Kafka's tool are still set."""
        self.must("yakt partitions move growing 0 --to 2 --force")
        self.assertNotIn("cancelled_move", self.warnings())
        self.create_filled("other", [[1]], 10)
        move = "yakt partitions move other 0 --to 2"
        until("the new topic's size is reported", lambda: "lacks room" in self.attempt(f"{move} --dry-run")[1])
        until("the copy goes on", lambda: self.stored_bytes(2, "growing") > MB / 2)
        self.assertEqual(self.replicas("growing"), [[1, 2]])
        self.must("yakt partitions cancel growing 0")

    def keep_the_copies_of_an_offline_partition(self):
        """With eligible replicas, its ISR would be empty, and the move would wait for a leader."""
        self.must("yakt features set eligible.leader.replicas.version 0 --allow-downgrade")
        self.create("last", [1, 2])
        self.wait_in_sync("last")
        for number in (2, 1):
            self.brokers[number].stop()
            until("the broker is fenced", lambda it=number: self.status(it) == "FENCED")
        self.assertIn("only readable", self.refusal("yakt partitions move last 0 --to 1"))
        self.assertEqual(self.replicas("last"), [[1, 2]])


@small_disks
class InheritedMove(MigrationCase):
    @slow
    def test_a_takeover_cancels_a_move_that_does_not_fit(self):
        self.start_kafka(voters=[0], brokers=[5], further=SETTINGS)
        source, target = self.brokers[0], KraftServer(self, 6, "broker").format()
        shrink(target, target.directory)
        self.start_servers(target)
        self.create_in_kafka("t", [source])
        messages = "--topic t --num-records 6000 --record-size 20000 --throughput -1"
        self.tool("ProducerPerformance", *messages.split(), "--bootstrap-server", source.addr)
        self.move("t", [target], "--execute --throttle 20000")
        self.start_shadow(1, "--kafka-properties", self.controllers[0].file)
        self.wait_until_ready("takeover")
        self.assertEqual(self.partitions("t")[0]["addingReplicas"], [6])
        run(self.kafka_command("takeover", "--yes"))
        until("the move is cancelled", lambda: "cancelled the move of t/0" in self.yakt("health", check=False))
        self.assertEqual((self.partitions("t")[0]["replicas"], source.offsets("t")), ([5], (0, 6000)))
        self.assert_no_faults(source, target)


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


class Volumes(HealingCase):
    """The cases of the simulator's exemption `VOLUME_CHOICE`."""

    @slow
    def test_a_broker_chooses_the_volume_of_a_lost_or_a_new_replica_by_itself(self):
        self.start_brokers(nodes=1, racks="aa", directories=2)
        broker = self.brokers[2]
        first, second = broker.directories
        self.must("yakt features set metadata.version 30")
        cordon = f"--bootstrap-server {broker.addr} --alter --broker 2 --add-config cordoned.log.dirs={first}"
        self.tools.call("ConfigCommand", *cordon.split())
        until("the cordon is reported", lambda: "cordoned" in self.must("yakt brokers describe 2"))
        self.create_filled("t", [[1, 2]] * 4, 1)
        self.assertEqual(self.count_folders(broker, "t"), [0, 4])

        self.must("yakt configs reset broker:2 cordoned.log.dirs")
        until("the cordon is lifted", lambda: "cordoned" not in self.must("yakt brokers describe 2"))
        self.create_filled("new", [[1, 2]], 1)
        self.assertEqual(self.count_folders(broker, "new"), [1, 0])

        broker.stop()
        second.rename(self.folder / "broken")
        broker.format([second])
        broker.start().wait()
        until("the lost replicas return", lambda: sum(self.count_folders(broker, "t")) == 4)
        self.assertNotIn(0, self.count_folders(broker, "t"))

    def count_folders(self, broker, topic):
        return [len(list(it.glob(f"{topic}-?"))) for it in broker.directories]
