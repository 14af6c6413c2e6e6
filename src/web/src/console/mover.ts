// Carries out a plan of moves, a few at a time.
//
// The cluster knows only the moves that have begun. The rest of the plan is in this tab, and continues while the
// user looks at other views. If the tab closes, the moves in flight still finish, and a new plan contains the rest.

import { signal } from "@preact/signals";
import type { Partition } from "../shared/records";
import { ApiError, change, get, newKey, type Change } from "./api";
import { isMoving } from "./partitions";
import { refusal } from "./session";
import type { Lists, PlannedMove } from "./types";
import { refresh } from "./ui";

/** Pause between two looks at the moves in flight. */
const ROUND_MS = 500;

type PartitionKey = Pick<Partition, "topicUUID" | "partitionId">;

export const keyOf = ({ topicUUID, partitionId }: PartitionKey): string => `${topicUUID}/${partitionId}`;

/** The request that moves a partition to `replicas`. `null` cancels its move. */
export const reassignment = ({ topicUUID, partitionId }: PartitionKey, replicas: number[] | null): Change =>
  ({ method: "POST", path: "/reassign_partition", body: { topicUUID, partitionId, replicas } });

/** The partitions that move. The read is linearizable, because otherwise a move that has just begun may look finished. */
export async function loadMoves(stop?: AbortSignal): Promise<Partition[]> {
  return (await get<Lists>("/get_reassignments", stop)).records.PartitionRecord!.map(({ fields }) => fields);
}

export interface Progress {
  /** The broker that is drained. `null` for a rebalance. */
  broker: number | null;
  phase: "running" | "cancelling" | "cancelled" | "finished";
  total: number;
  done: number;
  inFlight: number;
  /** The moves that were not made, each with its reason. */
  skipped: readonly { move: PlannedMove; reason: string }[];
  /** The failure of the last round. The next round tries again. */
  error?: unknown;
}

/** The present plan, or the last one. */
export const progress = signal<Progress | null>(null);

export const isBusy = (): boolean => progress.value?.phase === "running" || progress.value?.phase === "cancelling";

const report = (news: Partial<Progress>): void => { progress.value = { ...progress.value!, ...news }; };

/** Whether the cluster has refused a request, so that another attempt is useless. */
const isRefused = (error: unknown): error is ApiError => error instanceof ApiError && [400, 403, 404, 409].includes(error.problem.status);

async function readPartition({ topicUUID, partitionId }: PartitionKey): Promise<Partition | undefined> {
  const answer = await get<Lists>(`/describe_topic/${topicUUID}?first=${partitionId}&limit=1`);
  return answer.records.PartitionRecord![0]?.fields;
}

class Mover {
  /** The moves that were requested and have not ended, by partition. A request with an unknown outcome counts. */
  private readonly begun = new Map<string, PlannedMove>();
  /** The idempotency key of the first waiting move, once it has been sent. */
  private key: string | null = null;

  constructor(private readonly broker: number | null, private readonly waiting: PlannedMove[], private readonly limit: number) {}

  async run(): Promise<void> {
    while (isBusy()) {
      try {
        // Without a token, every request would fail.
        if (!refusal.value) await (progress.value!.phase === "running" ? this.advance() : this.cancel());
        report({ error: undefined });
      } catch (error) {
        report({ error });
      }
      if (isBusy()) await new Promise((resolve) => setTimeout(resolve, ROUND_MS));
    }
    refresh();
  }

  /** The moves in flight: those of this plan, and those of an earlier drain of the same broker. */
  private async inFlight(): Promise<Partition[]> {
    const isOurs = (partition: Partition): boolean => this.begun.has(keyOf(partition)) || partition.removingReplicas.includes(this.broker ?? -1);
    return (await loadMoves()).filter(isOurs);
  }

  private async advance(): Promise<void> {
    const flying = new Set((await this.inFlight()).map(keyOf));
    for (const [key, move] of this.begun) {
      if (!flying.has(key) && move !== this.waiting[0]) await this.attempt(move, () => this.conclude(move));
    }
    while (this.waiting.length && (flying.size < this.limit || this.key) && progress.value!.phase === "running") {
      const move = this.waiting[0]!;
      await this.attempt(move, () => this.begin(move));
      if (this.begun.has(keyOf(move))) flying.add(keyOf(move));
      this.waiting.shift();
      this.key = null;
    }
    report({ inFlight: flying.size });
    if (!this.waiting.length && !flying.size) report({ phase: "finished" });
  }

  /** Runs one step of a move. The step returns a reason if the move is given up. */
  private async attempt(move: PlannedMove, step: () => Promise<string | null>): Promise<void> {
    const reason = await step().catch((error: unknown) => {
      if (isRefused(error)) return error.message;
      throw error;
    });
    if (reason === null) return;
    this.begun.delete(keyOf(move));
    report({ skipped: [...progress.value!.skipped, { move, reason }] });
  }

  private async begin(move: PlannedMove): Promise<string | null> {
    if (!this.key) {
      // The plan may be hours old, and must not undo another operator's move.
      const now = await readPartition(move);
      if (!now || isMoving(now) || String(now.replicas) !== String(move.replicas)) return "Its replicas changed after the plan was made.";
      this.key = newKey();
    }
    this.begun.set(keyOf(move), move);
    await change(reassignment(move, move.target), this.key);
    return null;
  }

  private async conclude(move: PlannedMove): Promise<string | null> {
    if (String((await readPartition(move))?.replicas) !== String(move.target)) return "Its move was cancelled or replaced.";
    this.begun.delete(keyOf(move));
    report({ done: progress.value!.done + 1 });
    return null;
  }

  private async cancel(): Promise<void> {
    let left = 0;
    for (const partition of await this.inFlight()) {
      // Another operator may have replaced this plan's move.
      const target = partition.replicas.filter((id) => !partition.removingReplicas.includes(id));
      if (this.begun.get(keyOf(partition))?.target.some((id) => !target.includes(id))) continue;
      await change(reassignment(partition, null), newKey()).catch(async (error: unknown) => {
        if (!isRefused(error)) throw error;
        // The move may have finished meanwhile.
        if ((await loadMoves()).some((other) => keyOf(other) === keyOf(partition))) left++;
      });
    }
    report({ phase: "cancelled", inFlight: left });
  }
}

/** Begins `moves`, with at most `limit` in flight. A tab carries out one plan at a time. */
export function startPlan(broker: number | null, moves: readonly PlannedMove[], limit: number): void {
  if (isBusy()) return;
  progress.value = { broker, phase: "running", total: moves.length, done: 0, inFlight: 0, skipped: [] };
  void new Mover(broker, [...moves], limit).run();
}

/** Begins no further move, and cancels those in flight. Finished moves stay. */
export function cancelPlan(): void {
  if (progress.value?.phase === "running") report({ phase: "cancelling" });
}
