// The history of the run: the roles of each node, the elections, the faults and the lanes of the clients.

import type { Election, Lane, Span, Vote } from "../shared/lanes";
import { idOf, roleIn, run, total, type Operation, type Recorded } from "./recording";

/** Ends of a process, and the words for them. */
export const ENDS: Record<string, string> = { exit: "exited", kill: "killed", crash: "no power" };

export interface Pause {
  from: number;
  to: number;
  text: string;
}

export interface Node extends Lane {
  host: string;
  pauses: Pause[];
  /** The commit index from a time on. `null` while the process is down. */
  commits: { at: number; index: number | null }[];
}

function history(host: string): Node {
  const events = run.events.filter((event) => event.node === host);
  const life = events.find((event) => event.kind === "start" || ENDS[event.kind]);
  const node: Node = { id: idOf(host), host, spans: [], pauses: [], commits: [] };
  const become = (from: number, state: Span["state"], term = 0, why?: string) => {
    const last = node.spans.at(-1);
    if (last?.state === state && last.term === term) return;
    node.spans.push({ from, state, term, why });
  };
  let pause: Pause | null = null;
  const wake = (at: number) => { if (pause) pause.to = at; pause = null; };
  if (life?.kind === "start" && life.at > 0) become(0, "down", 0, "not started"); else become(0, "starting");
  for (const event of events) {
    const { at, kind, text } = event;
    if (kind === "start") { wake(at); become(at, "starting"); }
    if (kind === "role") become(at, roleIn(event), event.term ?? 0);
    if (ENDS[kind]) { wake(at); become(at, "down", 0, ENDS[kind]); node.commits.push({ at, index: null }); }
    if (kind === "pause" && !pause) node.pauses.push(pause = { from: at, to: total, text });
    if (kind === "resume") wake(at);
    if (kind === "commit" && event.index != null) node.commits.push({ at, index: event.index });
  }
  return node;
}

export const nodes = run.nodes.map(history);

/** A period in which a node believed that it was the leader. */
interface Reign {
  node: Node;
  span: Span;
  to: number;
}

const reigns: Reign[] = nodes.flatMap((node) => node.spans.flatMap((span, i) =>
  (span.state === "leader" ? [{ node, span, to: node.spans[i + 1]?.from ?? total }] : [])));
reigns.sort((a, b) => a.span.from - b.span.from);

/** How an election began: the end of the reign before. */
function end({ node, span, to }: Reign, next: Reign): { from: number; cause: string } {
  const risen = run.events.find((event) => event.kind === "role" && (event.term ?? 0) > span.term && event.at >= span.from);
  const from = Math.min(to, next.span.from, risen?.at ?? Infinity);
  const pause = node.pauses.find((pause) => pause.from <= from && pause.to >= from);
  if (pause) return { from: pause.from, cause: `Node ${node.id} was paused` };
  const after = node.spans[node.spans.indexOf(span) + 1];
  if (to > next.span.from) return { from, cause: `The others left node ${node.id}, which still believed that it led` };
  const causes: Record<string, string> = {
    exited: `The process of node ${node.id} ended`, killed: `Node ${node.id} was killed`, "no power": `Node ${node.id} lost its power`,
  };
  return { from, cause: causes[after?.why ?? ""] ?? `Node ${node.id} gave up the lead` };
}

/** The elections, and their causes. */
export const causes = new Map<Election, string>();
let last: Reign | undefined;
for (const reign of reigns) {
  const { node, span } = reign;
  if (last && span.term <= last.span.term) continue;
  const { from, cause } = last ? end(last, reign) : { from: 0, cause: "The cluster was new" };
  causes.set({ term: span.term, leader: node.id, before: last?.node.id ?? null, from, to: span.from, lost: false, late: false }, cause);
  last = reign;
}
export const elections = [...causes.keys()];

/** The votes that decided the elections. A node saves its vote again when it accepts the leader, and finds it again when it starts. */
export const votes: Vote[] = [];
for (const { at, kind, node, term, others } of run.events) {
  if (kind !== "ballot") continue;
  const vote = { at, voter: idOf(node!), candidate: idOf(others![0]!), term: term! };
  const isLate = at > (elections.find((election) => election.term === term)?.to ?? Infinity);
  if (!isLate && !votes.some(({ voter, term }) => voter === vote.voter && term === vote.term)) votes.push(vote);
}

/**
 * The place of the event from which a leader of `term` is outdated, because another node leads a later term. -1 if there
 * is none. Outdated leaders can cause stale reads.
 */
export const outdating = (term: number) =>
  run.events.findIndex((event) => event.kind === "role" && event.role === "leader" && (event.term ?? 0) > term);

for (const { node, span, to } of reigns) {
  const event = run.events[outdating(span.term)];
  if (!event || event.at >= to) continue;
  node.spans.splice(node.spans.indexOf(span) + 1, 0, { ...span, from: Math.max(event.at, span.from), state: "stale" });
}

/** Puts each item into the first free row, and returns the number of rows. */
function pack<T extends { row: number }>(items: T[], from: (item: T) => number, to: (item: T) => number): number {
  const ends: number[] = [];
  for (const item of items) {
    const free = ends.findIndex((end) => end <= from(item));
    item.row = free < 0 ? ends.length : free;
    ends[item.row] = to(item);
  }
  return ends.length;
}

export interface Fault extends Recorded {
  to: number;
  isOpen: boolean;
  row: number;
}

/** Whether `heal` ends `fault`. Without hosts, it ends all faults. */
function heals(heal: Recorded, fault: Recorded): boolean {
  const [healed, hit] = [heal, fault].map((event) => [event.node, ...(event.others ?? [])].filter(Boolean));
  if (healed!.length === 0 || hit!.every((host) => healed!.includes(host))) return true;
  return fault.node === heal.node && !heal.others?.length;
}

/** The network faults, each from its `network` event to its `heal`. */
export const faults: Fault[] = [];
for (const event of run.events) {
  if (event.kind === "network") faults.push({ ...event, to: total, isOpen: true, row: 0 });
  if (event.kind !== "heal") continue;
  for (const fault of faults) if (fault.isOpen && heals(event, fault)) [fault.to, fault.isOpen] = [event.at, false];
}
export const faultRows = pack(faults, (fault) => fault.at, (fault) => fault.to);

export interface Request extends Operation {
  /** The end of its bar. */
  until: number;
  row: number;
}

export interface Client {
  name: string;
  requests: Request[];
  rows: number;
}

/** One lane for each client. Requests that overlap in time are in separate rows. */
export const clients: Client[] = [...Map.groupBy(run.operations, (operation) => operation.client)].map(([name, operations]) => {
  const requests = operations.map((operation, i) => ({ ...operation, until: operation.end ?? operations[i + 1]?.begin ?? total, row: 0 }));
  return { name, requests, rows: pack(requests, (request) => request.begin, (request) => request.until) };
}).sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));

export const offending = clients.flatMap((client) => client.requests.filter((request) => request.offending));

const isSound = ["clean", "unrecoverable", "undecided", "recorded"].includes(run.verdict.kind);

/** The violations. If a failed run has no such event, it failed at its end. */
export const violations = run.events.filter((event) => event.kind === "violation");
if (!isSound && violations.length === 0) violations.push({ at: total, node: null, kind: "violation", text: run.verdict.what });
export const violation = violations[0];
