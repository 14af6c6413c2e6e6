// What the page knows about the nodes: their latest statuses, and the elections that it has seen.
//
// The page watches every member by itself (`/cluster/watch`). So it sees each vote, and notices a
// dead node when the connection breaks. All times are those at which the page learned of an event,
// by the clock of the browser.

import { computed, effect, signal, untracked } from "@preact/signals";
import type { Election, Lane, Role, Span, Vote } from "../shared/lanes";
import { HOME, originAt, others, source } from "./api";
import { refusal } from "./session";
import { listen } from "./stream";
import type { Member, Status } from "./types";

/** The part of the past that the page remembers. */
export const MEMORY_MS = 15 * 60_000;
/** A node that sends nothing for this long is lost. It sends its status every second. */
const SILENCE_MAX_MS = 3_500;
/**
 * A hidden page watches the nodes for this long, because its reader may be looking at a terminal. Then it
 * closes its connections: a browser allows only six to each node, for all of its pages.
 */
const HIDDEN_MAX_MS = 10 * 60_000;
/** A connection that breaks so soon after an election broke because of the same failure. */
const LATE_MAX_MS = 1_000;
/** Pauses between two attempts to reach a lost node. */
const RETRY_MS = [250, 500, 1_000, 2_000];

/** Now, in milliseconds since the Unix epoch. Unlike `Date.now()`, it never goes back. */
export const now = () => performance.timeOrigin + performance.now();

/** The id of the page's own node. */
export const home = signal<number | null>(null);
/** The latest status of each node that the page is connected to. */
export const statuses = signal<ReadonlyMap<number, Status>>(new Map());
export const lanes = signal<ReadonlyMap<number, Lane>>(new Map());
export const votes = signal<readonly Vote[]>([]);
export const elections = signal<readonly Election[]>([]);
/** The present leader. `ended` is the time at which it was lost. */
export const reign = signal<{ leader: number; term: number; since: number; ended: number | null } | null>(null);
/** The time at which the page began to watch. */
export const begun = now();

/** The most recent status. A leader knows most about the others. */
export const best = computed<Status | null>(() => {
  const known = [...statuses.value.values()].filter((status) => status.nodes.length > 0);
  const rank = (s: Status) => s.term * 4 + (s.leader === s.node ? 2 : 0) + (s.leader !== null ? 1 : 0);
  return known.reduce<Status | null>((best, s) => (!best || rank(s) > rank(best) ? s : best), null);
});

/** The members, also if no node answers any more. */
export const members = signal<readonly Member[]>([]);

/** The address at which the page reaches a member. */
export const originOf = (node: Member) => (node.id === home.value ? HOME : originAt(node.http));

/** The commits per second, from two statuses of the leader. */
export const rate = signal(0);

function roleOf(status: Status): Role {
  // The others may report the result of an election before the new leader does.
  if (reign.value?.leader === status.node && reign.value.term === status.term && reign.value.ended === null) {
    if (status.leader === null || status.leader === status.node) return "leader";
  }
  const role = status.nodes.find((node) => node.id === status.node)?.role ?? "learner";
  // An elected node reports that it leads when a majority has answered its first message.
  const last = lanes.value.get(status.node)?.spans.at(-1);
  const isElected = last?.state === "candidate" && last.term === status.term && status.votedFor === status.node;
  return isElected && status.leader === null ? "candidate" : role;
}

function enter(id: number, state: Span["state"], term: number, at: number) {
  const lane = lanes.value.get(id) ?? { id, spans: [] };
  const last = lane.spans.at(-1);
  if (last && last.state === state && last.term === term) return;
  const spans = lane.spans.filter((_, i) => (lane.spans[i + 1]?.from ?? at) > at - MEMORY_MS);
  lanes.value = new Map(lanes.value).set(id, { id, spans: [...spans, { from: at, state, term }] });
}

/** Ends the present reign, if `leader` is its leader. */
function dethrone(leader: number, at: number) {
  const present = reign.value;
  if (present?.leader === leader && present.ended === null) reign.value = { ...present, ended: at };
}

/** Learns from the status of one node. */
export function learn(status: Status, at = now()) {
  const before = statuses.value.get(status.node);
  const role = roleOf(status);
  enter(status.node, role, status.term, at);
  if (status.votedFor !== null && (before?.term !== status.term || before.votedFor !== status.votedFor)) {
    const vote = { at, voter: status.node, candidate: status.votedFor, term: status.term };
    // After the page is loaded, the first status of a node shows an old vote.
    if (before) votes.value = [...votes.value.filter((v) => v.at > at - MEMORY_MS), vote];
  }
  if (before && status.leader === status.node && before.leader === status.node && before.term === status.term) {
    const seconds = (at - (arrivals.get(status.node) ?? at)) / 1_000;
    if (seconds > 0.5) rate.value = Math.max(0, (status.committed - before.committed) / seconds);
  }
  arrivals.set(status.node, at);
  statuses.value = new Map(statuses.value).set(status.node, status);

  const present = reign.value;
  if (present && status.term > present.term) dethrone(present.leader, at);
  if (status.node === present?.leader && status.term === present.term) {
    if (role !== "leader") dethrone(status.node, at);
    // The connection broke, but the node still leads.
    else if (present.ended !== null) reign.value = { ...present, ended: null };
  }
  if (status.leader !== null && status.term > (reign.value?.term ?? -1)) crown(status, status.leader, at);
  const latest = best.value;
  if (latest && latest.nodes !== members.value) {
    members.value = latest.nodes;
    others.value = latest.nodes.filter((node) => node.id !== home.value).map(originOf);
  }
}

/** Notes that `leader` was elected in the term of `status`. */
function crown(status: Status, leader: number, at: number) {
  const before = reign.value;
  const since = !before && status.leaderSince !== null ? status.leaderSince * 1_000 : at;
  if (before) {
    const lost = lanes.value.get(before.leader)?.spans.at(-1)?.state === "lost";
    const election = { term: status.term, leader, before: before.leader, lost, from: before.ended ?? at, to: at, late: false };
    elections.value = [...elections.value.filter((e) => e.to > at - MEMORY_MS), election];
  }
  reign.value = { leader, term: status.term, since, ended: null };
  if (statuses.value.has(leader)) enter(leader, "leader", status.term, at);
}

/**
 * Learns that the connection to a node broke. A killed process closes its connections only when its last write
 * to the disk is over. Until then, the others may already have elected a new leader.
 */
function lose(id: number, at = now()) {
  const last = elections.value.at(-1);
  if (last?.before === id && !last.lost && at - last.to < LATE_MAX_MS) {
    elections.value = [...elections.value.slice(0, -1), { ...last, lost: true, late: true }];
  }
  if (statuses.value.has(id)) {
    const left = new Map(statuses.value);
    left.delete(id);
    statuses.value = left;
  }
  const lane = lanes.value.get(id)?.spans.at(-1);
  enter(id, lane && lane.state !== "unseen" ? "lost" : "unseen", lane?.term ?? 0, at);
  dethrone(id, at);
}

// ---- Connections ----

const arrivals = new Map<number, number>();
/** The connection to each node, by its origin. */
const watchers = new Map<string, Watcher>();

class Watcher {
  private disconnect = () => {};
  private timer = 0;
  private failures = 0;

  constructor(
    private readonly origin: string,
    private id: number | null,
  ) {
    this.connect();
  }

  private connect() {
    this.disconnect = listen(this.origin, "/cluster/watch", {
      onEvent: ({ name, data }) => { if (name === "message") this.receive(JSON.parse(data)); },
      onEnd: () => this.fail(),
    });
    this.expect();
  }

  private expect() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.fail(), SILENCE_MAX_MS);
  }

  private receive(status: Status) {
    this.failures = 0;
    this.expect();
    this.id = status.node;
    if (this.origin === HOME) {
      home.value = status.node;
      source.value = HOME;
    }
    learn(status);
    follow();
  }

  private fail() {
    this.disconnect();
    clearTimeout(this.timer);
    if (this.id !== null) lose(this.id);
    if (this.origin === source.value) {
      const other = members.value.find((node) => node.id !== this.id && statuses.value.has(node.id));
      if (other) source.value = originOf(other);
    }
    const pause = RETRY_MS[Math.min(this.failures++, RETRY_MS.length - 1)];
    this.timer = setTimeout(() => this.connect(), pause);
  }

  close() {
    this.disconnect();
    clearTimeout(this.timer);
  }
}

/** Watches exactly the present members. */
function follow() {
  const wanted = new Map(members.value.map((node) => [originOf(node), node.id]));
  // Until the page's own node has answered, its address is not known to be that of a member.
  if (home.value === null) return;
  for (const [origin, id] of wanted) {
    if (!watchers.has(origin)) watchers.set(origin, new Watcher(origin, id));
  }
  for (const [origin, watcher] of watchers) {
    if (!wanted.has(origin) && origin !== HOME) {
      watcher.close();
      watchers.delete(origin);
    }
  }
}

export function watch() {
  let timer = 0;
  const begin = () => { watchers.set(HOME, new Watcher(HOME, null)); };
  const end = () => {
    watchers.forEach((watcher) => watcher.close());
    watchers.clear();
    lanes.value.forEach((lane) => enter(lane.id, "unseen", 0, now()));
    // The page does not see the elections of the pause.
    statuses.value = new Map();
    reign.value = null;
  };
  effect(() => { untracked(refusal.value ? end : begin); });
  document.addEventListener("visibilitychange", () => {
    clearTimeout(timer);
    if (document.hidden) timer = setTimeout(end, HIDDEN_MAX_MS);
    else if (watchers.size === 0 && !refusal.value) begin();
  });
}
