// The recording that the page contains: `sim/engine/record/recording.rs` explains the fields. Times are
// milliseconds of virtual time since the start of the run.

import type { Role } from "../shared/lanes";
import type { Envelope } from "../shared/records";

export interface Recorded {
  at: number;
  /** The host, such as `n1`. `null` for the whole cluster. */
  node: string | null;
  kind: string;
  text: string;
  role?: string | null;
  term?: number | null;
  index?: number | null;
  others?: string[];
}

export interface Message {
  sent: number;
  answered: number | null;
  from: string;
  to: string;
  kind: string;
  text: string;
}

export interface Operation {
  client: string;
  node: string;
  begin: number;
  end: number | null;
  text: string;
  outcome: string;
  kind: "ok" | "rejected" | "failed" | "unknown";
  offending: boolean;
}

export interface Change {
  index: number;
  term: number;
  records: Envelope[];
}

export interface Recording {
  scenario: string;
  command: string;
  build: string;
  verdict: { kind: string; what: string };
  nodes: string[];
  millis: number;
  events: Recorded[];
  messages: Message[];
  messages_left_out: number;
  operations: Operation[];
  changes?: Change[];
}

const element = document.getElementById("recording")!;

export const run: Recording = JSON.parse(element.textContent!);
// A JavaScript number is exact only up to 53 bits, so the page has the seed also as text.
export const seed = element.dataset.seed!;

run.events.sort((a, b) => a.at - b.at);

/** The end of the run. */
export const total = Math.max(run.millis, run.events.at(-1)?.at ?? 0, 1);

/** The number of node `n1` is 1. */
export const idOf = (host: string) => Number(host.slice(1));

const roles: readonly string[] = ["leader", "follower", "candidate", "learner"] satisfies Role[];

/** The new role of a node. A process that stops has none. */
export const roleIn = ({ role }: Recorded) => (roles.includes(role ?? "") ? role as Role : "starting");

export const seconds = (millis: number, digits = 3) => `${(millis / 1_000).toFixed(digits)} s`;
export const took = (begin: number, end: number) => `${(end - begin).toFixed(1)} ms`;

/** The number of items up to `limit`. They are sorted by `of`, which is their time by default. */
export function countUntil<T extends { at: number }>(items: readonly T[], limit: number, of = (item: T) => item.at): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (of(items[middle]!) <= limit) low = middle + 1; else high = middle;
  }
  return low;
}
