// The size and health of single topics. The API has no list of them, so the page reads the partitions of the
// topics that are visible.

import { get } from "./api";
import { firstPartitions, isMoving, isUnderReplicated } from "./partitions";
import type { Lists } from "./types";

/** Topics that are read at the same time. A browser has six connections to a node, and other requests need some. */
const READERS = 2;

export interface Summary {
  uuid: string;
  /** Whether the topic has more partitions than one answer contains. The counts are then lower bounds. */
  more: boolean;
  partitions: number;
  /** The different numbers of replicas, in ascending order. */
  factors: number[];
  offline: number;
  belowMinIsr: number;
  underReplicated: number;
  moving: number;
}

export async function summarize(name: string, stop: AbortSignal): Promise<Summary> {
  const answer = await get<Lists>(`/describe_topic/name:${encodeURIComponent(name)}?consistency=stale`, stop);
  const partitions = answer.records.PartitionRecord!.map(({ fields }) => fields);
  const more = answer.next !== undefined;
  const summary: Summary = {
    uuid: answer.records.TopicRecord![0]!.fields.topicUUID,
    more,
    partitions: partitions.length,
    factors: [...new Set(partitions.map((p) => p.replicas.length - p.removingReplicas.length))].sort((a, b) => a - b),
    offline: partitions.filter((partition) => !partition.leader).length,
    belowMinIsr: partitions.filter((partition) => partition.belowMinIsr).length,
    underReplicated: partitions.filter(isUnderReplicated).length,
    moving: partitions.filter(isMoving).length,
  };
  // A problem among the later partitions must not be hidden.
  if (more) summary.offline ||= (await firstPartitions({ topic: name, only: "offline" }, 1, stop)).length;
  if (more) summary.belowMinIsr ||= (await firstPartitions({ topic: name, only: "below-min-isr" }, 1, stop)).length;
  if (more) summary.underReplicated ||= (await firstPartitions({ topic: name, only: "under-replicated" }, 1, stop)).length;
  return summary;
}

const queues: Promise<unknown>[] = Array.from({ length: READERS }, () => Promise.resolve());

/** Like `summarize`, but waits for a turn. A row that has left the window by then sends no request. */
export function summarizeInTurn(name: string, stop: AbortSignal): Promise<Summary> {
  const summary = queues.shift()!.then(() => summarize(name, stop));
  queues.push(summary.catch(() => {}));
  return summary;
}
