// The dialogs that start and alter jobs.

import { count } from "../../shared/format";
import type { Change } from "../api";
import { brokersTitle, goalTitle, type Goal } from "../jobs";
import { propose, type Field, type Values } from "../operation";
import { exactRate, parseRate, rateFault } from "../sizes";
import type { Job } from "../types";

/** Each move copies a whole partition, and competes with the clients for disks and the network. */
const IN_FLIGHT_DEFAULT = 10;
const IN_FLIGHT_MAX = 65_535;

const THROTTLE = "A throttle limits the copying on each broker. It must exceed the rate at which producers write to the moving partitions. The job removes it at its end.";

const limitFault = (text: string): string | null =>
  (/^[1-9]\d*$/.test(text.trim()) && Number(text) <= IN_FLIGHT_MAX ? null : `write a number from 1 to ${count(IN_FLIGHT_MAX)}.`);

const paceFields = (job?: Job): Field[] => [
  { name: "throttle", label: "Throttle, in bytes per second", initial: job?.throttle ? exactRate(job.throttle) : "", placeholder: "none, or for example 50MB", optional: true, fault: rateFault },
  { name: "limit", label: "Moves in flight", initial: String(job?.maxMoves ?? IN_FLIGHT_DEFAULT), fault: limitFault },
];

const paceOf = ({ throttle, limit }: Values): object => ({ throttle: parseRate(throttle), maxMoves: Number(limit) });

const alteration = ({ id }: Job, body: object): Change => ({ method: "POST", path: "/alter_job", body: { id, ...body } });

export function startJob(goal: Goal): void {
  const isDrain = goal.kind === "drain";
  propose({
    title: `Start the ${goalTitle(goal)}?`,
    effects: [
      "The leader plans again, and makes the moves. You can close this tab.",
      ...(isDrain ? [`This also cordons ${brokersTitle(goal.brokers)}: it gets no new replicas until you uncordon it.`] : []),
      THROTTLE,
    ],
    fields: paceFields(),
    verb: "Start it",
    needs: "write",
    change: (values) => ({ method: "POST", path: "/start_job", body: { ...goal, ...(isDrain && { cordon: true }), ...paceOf(values) } }),
  });
}

export function throttleJob(job: Job): void {
  propose({
    title: `Change the throttle of the ${goalTitle(job)}?`,
    effects: [THROTTLE, "The change also applies to the moves in flight. An empty field removes the throttle."],
    fields: paceFields(job),
    verb: "Change it",
    needs: "write",
    change: (values) => alteration(job, paceOf(values)),
  });
}

const steps = {
  Pause: ["pause", "No further move begins. The moves in flight continue."],
  Resume: ["resume", "The leader plans again, and begins further moves."],
  Cancel: ["cancel", "Finished moves and cordons stay. The moves in flight are undone, unless that would leave too few replicas in sync."],
  Dismiss: ["cancel", "The job has ended. It then no longer counts as a problem of the cluster."],
} as const;

export type Step = keyof typeof steps;

export function steerJob(job: Job, step: Step): void {
  const [action, effect] = steps[step];
  propose({ title: `${step} the ${goalTitle(job)}?`, effects: [effect], verb: `${step} the job`, needs: "write", change: alteration(job, { action }) });
}
