// Jobs and cordons. The leader carries out the jobs, so the page only starts, alters and shows them.

import { signal } from "@preact/signals";
import { list } from "../shared/format";
import { plain } from "../shared/text";
import { get } from "./api";
import type { Job, JobList } from "./types";

/** The purpose of a job, as `/start_job` takes it. */
export type Goal =
  | { kind: "drain"; brokers: number[] }
  | { kind: "rebalance" }
  | { kind: "replicate"; topic: string; replicationFactor: number };

export const jobList = signal<JobList | undefined>(undefined);
/** The failure of the last read. `jobList` is then outdated. */
export const jobsError = signal<unknown>(undefined);

export const loadJobs = (stop: AbortSignal): Promise<JobList> => get("/get_jobs?consistency=stale", stop);

export const isUnfinished = ({ state }: Job): boolean => state === "running" || state === "paused";

/** Whether a job still concerns the operator. */
export const isCurrent = (job: Job): boolean => isUnfinished(job) || job.blocked || job.moving > 0;

/** The newest first. */
export const jobs = (): Job[] => [...jobList.value?.jobs ?? []].reverse();

/** Whether an operator has cordoned the broker with this id. */
export const hasCordon = (id: number): boolean => jobList.value?.cordonedBrokers.includes(id) ?? false;

export const brokersTitle = (ids: number[]): string => `${ids.length === 1 ? "broker" : "brokers"} ${list(ids)}`;

const scopes: Record<NonNullable<Job["scope"]>, string> = {
  down_broker: "replacement of the replicas", failed_directory: "replacement of a failed directory",
  full_disk: "relief of the disk", racks: "spread over the racks",
};

/** `drain of broker 3` */
export function goalTitle(goal: Goal | Job): string {
  if ("scope" in goal && goal.scope) return scopes[goal.scope] + (goal.brokers.length ? ` of ${brokersTitle(goal.brokers)}` : "");
  switch (goal.kind) {
    case "drain": return `drain of ${brokersTitle(goal.brokers)}`;
    case "replicate": return `change of ${plain(goal.topic ?? "a deleted topic")} to replication factor ${goal.replicationFactor}`;
    default: return goal.kind;
  }
}

const states: Record<Job["state"], string> = {
  running: "is running", paused: "is paused", done: "has finished", cancelled: "was cancelled", failed: "has failed",
};

export const headline = (job: Job): string => `The ${goalTitle(job)} ${job.blocked && job.state === "running" ? "is blocked" : states[job.state]}`;
