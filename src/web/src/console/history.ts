// The elections that the nodes remember (`/cluster/elections`), joined with those that the page has seen.
//
// A node reports its own view since its process started, by its own clock. The earliest report of a term is taken
// as its time.

import { computed, effect, signal } from "@preact/signals";
import type { Election, Lane, Span, Vote } from "../shared/lanes";
import { send } from "./api";
import { elections, lanes, members, now, originOf, reign, statuses, votes } from "./cluster";
import type { TermSeen } from "./types";

export interface KnownElection extends Election {
  /** Whether the page knows it only from the nodes. They do not know its cause. */
  recalled?: boolean;
}

/** The terms that each node has seen, with times in milliseconds. */
const memories = signal<ReadonlyMap<number, readonly TermSeen[]>>(new Map());

/** The highest number of voters so far. After a removal, a minority of the past must not look like a majority. */
export const voters = signal(0);

/** Reads the memory of each node when the page reaches it, and again after each election. */
export function recall(): void {
  const asked = new Map<number, string>();
  effect(() => {
    voters.value = Math.max(voters.peek(), members.value.filter((node) => node.voter).length);
    for (const node of members.value) {
      const status = statuses.value.get(node.id);
      const view = status ? `${status.term}/${status.leader}` : "";
      if (asked.get(node.id) === view) continue;
      asked.set(node.id, view);
      if (status) read(node.id, originOf(node)).catch(() => asked.delete(node.id));
    }
  });
}

async function read(id: number, origin: string): Promise<void> {
  const answer = await send(origin, "/cluster/elections");
  if (!answer.ok) return;
  // The clock of a node may be ahead of the browser's.
  const millis = (seconds: number): number => Math.min(now(), seconds * 1_000);
  const terms = ((await answer.json()) as TermSeen[]).map((seen) => ({ ...seen, began: millis(seen.began), ended: seen.ended && millis(seen.ended) }));
  // A node forgets its terms when it restarts.
  const earlier = (memories.value.get(id) ?? []).filter((seen) => seen.term < (terms[0]?.term ?? Infinity));
  memories.value = new Map(memories.value).set(id, [...earlier, ...terms]);
}

const recalled = computed<KnownElection[]>(() => {
  const terms = Map.groupBy([...memories.value.values()].flat(), (seen) => seen.term);
  const found: KnownElection[] = [];
  let from = Infinity;
  for (const [term, reports] of [...terms].sort(([a], [b]) => a - b)) {
    // The time without a leader includes the terms without a winner.
    from = Math.min(from, ...reports.map((seen) => seen.began));
    const decided = reports.filter((seen) => seen.leader !== null);
    if (!decided.length) continue;
    const to = Math.min(...decided.map((seen) => seen.ended ?? seen.began));
    found.push({ term, leader: decided[0]!.leader!, before: found.at(-1)?.leader ?? null, lost: false, from, to, late: true, recalled: true });
    from = Infinity;
  }
  return found;
});

/** All known elections, the oldest first. */
export const allElections = computed<readonly KnownElection[]>(() => {
  const byTerm = new Map([...recalled.value, ...elections.value].map((election) => [election.term, election]));
  return [...byTerm.values()].sort((a, b) => a.term - b.term);
});

/**
 * The votes to draw. The leader's first message can overtake the report of a vote, so some votes stay unknown. The
 * votes for a winner are drawn only if they are a majority, because fewer would show an impossible election.
 */
export const ballots = computed<readonly Vote[]>(() => {
  const won = new Map(allElections.value.map((election) => [election.term, election]));
  const remembered = [...memories.value].flatMap(([voter, terms]) => terms.flatMap(({ term, votedFor, began }) => {
    const { from, to } = won.get(term) ?? { from: began, to: began };
    return votedFor === null ? [] : [{ voter, term, candidate: votedFor, at: Math.min(to, Math.max(from, began)) }];
  }));
  // A node that reports after the end of an election may only have accepted the leader.
  const seen = votes.value.filter((vote) => vote.at <= (won.get(vote.term)?.to ?? Infinity));
  // A candidate always votes for itself.
  const own = allElections.value.map(({ term, leader, to }) => ({ term, voter: leader, candidate: leader, at: to }));
  const known = [...new Map([...own, ...remembered, ...seen].map((vote) => [`${vote.term}/${vote.voter}`, vote])).values()];
  const winner = (term: number): number | undefined => won.get(term)?.leader ?? (reign.value?.term === term ? reign.value.leader : undefined);
  return [...Map.groupBy(known, (vote) => `${vote.term}/${vote.candidate}`).values()]
    .filter((tally) => tally[0]!.candidate !== winner(tally[0]!.term) || tally.length > voters.value / 2).flat();
});

/** The roles of a node as the nodes remember them. */
function pastSpans(id: number): Span[] {
  const terms = memories.value.get(id) ?? [];
  const passive = members.value.some((node) => node.id === id && node.nonVoter) ? "learner" : "follower";
  const own = terms.flatMap(({ term, votedFor, leader, began, ended }): Span[] => [
    { from: began, term, state: votedFor === id || leader === id ? "candidate" : passive },
    ...(ended !== null && (votedFor === id || leader === id) ? [{ from: ended, term, state: leader === id ? "leader" as const : "follower" as const }] : []),
  ]);
  // A node that is dead, or was restarted, does not tell of its reigns. The others do.
  const reigns = recalled.value.flatMap(({ term, leader, to }, i, all): Span[] => {
    if (leader !== id || terms.some((seen) => seen.term === term && seen.began <= to)) return [];
    const next = all[i + 1];
    return [{ from: to, term, state: "leader" }, ...(next ? [{ from: next.from, term, state: "unseen" as const }] : [])];
  });
  return [...reigns, ...own].sort((a, b) => a.from - b.from);
}

/** The lanes of the nodes, with the time before the page watched them. */
export const allLanes = computed<readonly Lane[]>(() => [...lanes.value.values()].sort((a, b) => a.id - b.id).map(({ id, spans }) => {
  const joined = [...pastSpans(id).filter((span) => span.from < spans[0]!.from), ...spans];
  return { id, spans: joined.filter((span, i) => span.state !== joined[i - 1]?.state || span.term !== joined[i - 1]?.term) };
}));
