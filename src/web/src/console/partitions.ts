// Searches for partitions, and their condition.

import type { Partition } from "../shared/records";
import { get } from "./api";
import { brokers, isActive } from "./brokers";
import { PAGE_ROWS, type Page } from "./list";
import { matches } from "./topics";
import type { Lists } from "./types";

/** The highest number of a partition. A search that continues after it skips the rest of a topic. */
const PARTITION_MAX = 2 ** 31 - 1;

export interface NamedPartition extends Partition {
  topic: string;
}

export const brokerOf = (id: number) => brokers.value.find((broker) => broker.brokerId === id);
export const runningReplicas = (partition: Partition): number[] => partition.replicas.filter((id) => isActive(brokerOf(id)));
/** The replicas that have every committed record. */
export const completeReplicas = ({ ISR, eligibleLeaderReplicas = [] }: Partition): number[] => [...ISR, ...eligibleLeaderReplicas];
/** The outlook of a partition without complete replicas. */
export const lastHope = ({ lastKnownLeader }: Partition): string =>
  `No replica is known to have all records.${lastKnownLeader === undefined ? "" : ` Broker ${lastKnownLeader} led last, and the partition gets a leader when it returns.`}`;
export const isMoving = (partition: Partition): boolean => partition.addingReplicas.length + partition.removingReplicas.length > 0;
/** As in Kafka, the replicas that a move adds do not count. */
export const isUnderReplicated = ({ leader, ISR, replicas, addingReplicas }: Partition): boolean =>
  leader !== "" && ISR.length < replicas.length - addingReplicas.length;

/** Whether the first replica could lead the partition, and another one leads it. */
export function isUnbalanced({ leader, replicas, ISR }: Partition): boolean {
  const preferred = brokerOf(replicas[0]!);
  return leader !== "" && isActive(preferred) && preferred!.internalUUID !== leader && ISR.includes(replicas[0]!);
}

/** For each filter: the API's classes of health that are read, in this order, and a test for the rest. */
const filters = {
  "": [["leaderless", "belowMinIsr", "underReplicated", "healthy"], () => true],
  offline: [["leaderless"], () => true],
  "below-min-isr": [["belowMinIsr"], () => true],
  "under-replicated": [["belowMinIsr", "underReplicated"], isUnderReplicated],
  unbalanced: [["underReplicated", "healthy"], isUnbalanced],
} satisfies Record<string, [string[], (partition: Partition) => boolean]>;

export type Filter = keyof typeof filters;

export interface Search {
  only?: Filter;
  /** A part of the topic's name. */
  text?: string;
  /** The whole name of the topic. */
  topic?: string;
  /** A broker with a replica. */
  broker?: number;
}

export interface Cursor {
  health: number;
  after?: string;
}

/** The next partitions of a search. Those that need attention come first. */
export async function findPartitions(search: Search, { health, after }: Cursor, stop?: AbortSignal): Promise<Page<NamedPartition, Cursor>> {
  const { only = "", text = "", topic, broker } = search;
  const [classes, test]: [string[], (partition: Partition) => boolean] = filters[only];
  const query = new URLSearchParams({ health: classes[health]!, limit: String(PAGE_ROWS), consistency: "stale" });
  if (topic) query.set("prefix", topic);
  if (after) query.set("after", after);
  const answer = await get<Lists>(`/get_partitions?${query}`, stop);
  const names = new Map(answer.records.TopicRecord!.map(({ fields }) => [fields.topicUUID, fields.name]));
  const isWanted = (name: string): boolean => (topic ? name === topic : matches(name, text));
  // The class `underReplicated` contains the class `belowMinIsr`.
  const isRepeated = (row: Partition): boolean => row.belowMinIsr === true && classes.slice(0, health).includes("belowMinIsr");
  const rows = answer.records.PartitionRecord!
    .map(({ fields }) => ({ ...fields, topic: names.get(fields.topicUUID) ?? fields.topicUUID }))
    .filter((row) => isWanted(row.topic) && test(row) && !isRepeated(row) && (broker === undefined || row.replicas.includes(broker)));
  const next = String(answer.next ?? "");
  const reached = next.slice(0, next.lastIndexOf("/"));
  // A topic comes before all others whose names begin with its name.
  if (!next || (topic && reached !== topic)) return { rows, next: health + 1 < classes.length ? { health: health + 1 } : null };
  return { rows, next: { health, after: isWanted(reached) ? next : `${reached}/${PARTITION_MAX}` } };
}

/** The first `limit` partitions of a search. */
export async function firstPartitions(search: Search, limit: number, stop?: AbortSignal): Promise<NamedPartition[]> {
  const found: NamedPartition[] = [];
  for (let from: Cursor | null = { health: 0 }; from && found.length < limit;) {
    const page: Page<NamedPartition, Cursor> = await findPartitions(search, from, stop);
    found.push(...page.rows);
    from = page.next;
  }
  return found.slice(0, limit);
}
