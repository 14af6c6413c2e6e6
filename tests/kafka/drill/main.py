"""Runs seeds of the drill with real Kafka."""

import argparse
import os
import queue
import signal
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import plan
from drill import Drill


def again(seed):
    return f"again: tests/kafka/drill/run --seed {seed}"


def show(seed):
    estate, faults = plan.draw(seed)
    print(f"seed {seed}", estate, *faults, sep="\n  ")
    return estate, faults


def run_here(seed):
    result, begin = unittest.TestResult(), time.monotonic()
    Drill(*show(seed)).run(result)
    for _, trace in result.failures + result.errors:
        print(trace + again(seed))
    used = sum(os.times()[:4])
    verdict = "passed" if result.wasSuccessful() else "FAILED"
    print(f"seed {seed} {verdict} after {time.monotonic() - begin:.0f} s, with {used:.0f} s of CPU")
    return result.wasSuccessful()


def run_side_by_side(seeds, jobs):
    """Each seed has its own process and its own ports. A seed that passes prints only its last line."""
    ports = queue.SimpleQueue()
    for job in range(jobs):
        ports.put(int(os.environ.get("YAKT_KAFKA_PORT", "19000")) + 100 * job)

    def run_one(seed):
        command, port = [sys.executable, "-B", __file__, "--seed", str(seed)], ports.get()
        environment = os.environ | {"YAKT_KAFKA_PORT": str(port)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        ports.put(port)
        print(done.stdout + done.stderr if done.returncode else done.stdout.splitlines()[-1])
        return done.returncode == 0

    pool = ThreadPoolExecutor(jobs)
    try:
        failed = [seed for seed, has_passed in zip(seeds, pool.map(run_one, seeds), strict=True) if not has_passed]
    finally:
        pool.shutdown(cancel_futures=True)
    print(f"{len(seeds) - len(failed)} of {len(seeds)} seeds passed", *map(again, failed), sep="\n")
    return not failed


def main():
    parser = argparse.ArgumentParser(prog="tests/kafka/drill/run", description=__doc__)
    parser.add_argument("--seed", type=int, required=True, help="the first seed")
    parser.add_argument("--seeds", type=int, default=1, help="the number of seeds")
    parser.add_argument("--jobs", type=int, default=2, help="the number of seeds that run at the same time")
    parser.add_argument("--plan-only", action="store_true", help="only print the estates and their faults")
    args = parser.parse_args()
    if args.seeds < 1 or args.jobs < 1:
        parser.error("--seeds and --jobs must be at least 1")
    seeds = range(args.seed, args.seed + args.seeds)
    # A signal must not leave brokers behind.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if args.plan_only:
        for seed in seeds:
            show(seed)
    elif not (run_here(args.seed) if args.seeds == 1 else run_side_by_side(seeds, args.jobs)):
        sys.exit(1)


if __name__ == "__main__":
    main()
