// The state of every node at a step, from the events up to it.

import type { Span } from "../shared/lanes";
import { ENDS, outdating } from "./history";
import { idOf, roleIn, run, type Recorded } from "./recording";

/** Entries of one term that follow each other in a log. */
export interface Run {
  term: number;
  first: number;
  last: number;
}

export interface NodeState {
  id: number;
  role: Span["state"];
  /** The reason why the process is down. */
  why?: string;
  isPaused: boolean;
  term: number;
  /** The term of its role. A vote for another node can make `term` later. */
  roleTerm: number;
  /** The saved vote. */
  vote: { candidate: number; term: number } | null;
  log: Run[];
  /** The last entry that was removed from the beginning of the log. */
  purged: { index: number; term: number } | null;
  /** The last entry on the disk, the last committed and the last applied one. */
  synced: number | null;
  committed: number | null;
  applied: number | null;
  /** The memberships in the log. The last one is in force. */
  members: { index: number; text: string }[];
}

/** The last entry of the log. */
export function lastEntry({ log, purged }: NodeState): { index: number; term: number } | null {
  const run = log.at(-1);
  return run ? { index: run.last, term: run.term } : purged;
}

/** The term of the entry at `index`, if the log has this entry. */
export const termAt = ({ log }: NodeState, index: number) => log.find((run) => run.first <= index && index <= run.last)?.term;

const empty = { vote: null, purged: null, synced: null, committed: null, applied: null } as const;

const first = (host: string): NodeState => ({ id: idOf(host), role: "down", why: "not started", isPaused: false, term: 0, roleTerm: 0, log: [], members: [], ...empty });

/** Removes the entries from `index` on. */
function truncate(node: NodeState, index: number) {
  node.log = node.log.filter((run) => run.first < index).map((run) => ({ ...run, last: Math.min(run.last, index - 1) }));
  node.members = node.members.filter((members) => members.index < index);
  if (node.synced !== null) node.synced = Math.min(node.synced, index - 1);
}

const effects: Record<string, (node: NodeState, event: Recorded, index: number, term: number) => void> = {
  // The process reads everything else from its disk. These events follow.
  start: (node) => Object.assign(node, { role: "starting", why: undefined, isPaused: false, log: [], members: [], ...empty }),
  pause: (node) => { node.isPaused = true; },
  resume: (node) => { node.isPaused = false; },
  role: (node, event, _, term) => { [node.role, node.term, node.roleTerm] = [roleIn(event), term, term]; },
  ballot: (node, event, _, term) => {
    node.vote = { candidate: idOf(event.others![0]!), term };
    node.term = Math.max(node.term, term);
  },
  append: (node, _, index, term) => {
    const last = lastEntry(node);
    if (last && node.log.length && last.term === term) node.log.at(-1)!.last = index;
    else node.log.push({ term, first: (last?.index ?? -1) + 1, last: index });
  },
  // The node may have removed the entry while it was written.
  sync: (node, _, index, term) => { if (termAt(node, index) === term) node.synced = index; },
  truncate: (node, _, index) => truncate(node, index),
  purge: (node, _, index, term) => {
    node.purged = { index, term };
    node.log = node.log.filter((run) => run.last > index).map((run) => ({ ...run, first: Math.max(run.first, index + 1) }));
  },
  commit: (node, _, index) => { node.committed = index; },
  apply: (node, _, index) => { node.applied = index; },
  install: (node, _, index) => { node.applied = index; node.committed = Math.max(node.committed ?? 0, index); },
  membership: (node, event, index) => {
    const others = node.members.filter((members) => members.index !== index);
    node.members = [...others, { index, text: event.text }].sort((a, b) => a.index - b.index);
  },
};

function take(node: NodeState, event: Recorded) {
  if (ENDS[event.kind]) {
    // Only the entries on the disk remain.
    if (node.synced !== null) truncate(node, node.synced + 1);
    Object.assign(node, { role: "down", why: ENDS[event.kind], isPaused: false, committed: null, applied: null });
  } else {
    effects[event.kind]?.(node, event, event.index ?? 0, event.term ?? 0);
  }
}

/** Marks the leaders that are outdated after `count` events. */
function markStale(nodes: NodeState[], count: number): NodeState[] {
  return nodes.map((node) => {
    const place = node.role === "leader" ? outdating(node.roleTerm) : -1;
    return place >= 0 && place < count ? { ...node, role: "stale" } : node;
  });
}

const copy = (node: NodeState): NodeState => ({ ...node, log: node.log.map((run) => ({ ...run })) });

/** The states of all nodes after `before` events, and after `count` events. */
export function states(before: number, count: number): [NodeState[], NodeState[]] {
  const nodes = new Map(run.nodes.map((host) => [host, first(host)]));
  const advance = (from: number, to: number) => {
    for (let i = from; i < to; i++) {
      const event = run.events[i]!;
      const node = event.node !== null && nodes.get(event.node);
      if (node) take(node, event);
    }
  };
  advance(0, before);
  const past = [...nodes.values()].map(copy);
  advance(before, count);
  return [markStale(past, before), markStale([...nodes.values()], count)];
}
