// The objects that a node knows at a step. All nodes that applied the same entries know the same objects.
//
// The recording has the records that each entry wrote. For a service without records, each applied
// entry counts as an object, with the text that the service gave it.

import { describe, isRepetition, key, type Names } from "../shared/describe";
import { list, plural } from "../shared/format";
import type { Broker, Envelope, Partition, ProducerBlock } from "../shared/records";
import { run, type Change } from "./recording";
import { termAt, type NodeState } from "./nodes";

/** The name of the pseudo-records for a service without records. */
const ENTRY = "Entry";

/** The latest record of an object, and the entry that wrote it. */
export interface Known {
  record: Envelope;
  index: number;
}

export const hasRecords = Boolean(run.changes?.length);

function entries(): Change[] {
  const seen = new Map<string, Change>();
  for (const { kind, index, term, text } of run.events) {
    if (kind !== "apply" || index == null || seen.has(`${index}/${term}`)) continue;
    const record: Envelope = { type: "metadata", name: ENTRY, fields: { name: index, text }, timestamp: 0 };
    seen.set(`${index}/${term}`, { index, term: term ?? 0, records: [record] });
  }
  return [...seen.values()].sort((a, b) => a.index - b.index || a.term - b.term);
}

const changes = hasRecords ? run.changes! : entries();

const topics = new Map<string, string>();
const brokers = new Map<string, string>();
for (const { name, fields } of changes.flatMap((change) => change.records)) {
  if (name === "TopicRecord") topics.set(String(fields.topicUUID), String(fields.name));
  if (name === "RegisterBrokerRecord") brokers.set(String(fields.internalUUID), String(fields.brokerId));
}
const names: Names = { topic: (uuid) => topics.get(uuid) ?? uuid.slice(0, 8), broker: (uuid) => brokers.get(uuid) ?? uuid.slice(0, 8) };

/** The objects by their keys, the latest change last. */
export type Objects = ReadonlyMap<string, Known>;

/** Replaces or removes the object that `record` describes. `configs` has the keys of all configs. */
function replay(objects: Map<string, Known>, configs: Set<string>, record: Envelope, index: number) {
  const { name, fields } = record;
  if (isRepetition(record)) return;
  if (name === "RemoveTopicRecord") {
    objects.delete(`TopicRecord/${fields.topicUUID}`);
    for (const { first, last } of fields.partitions as { first: number; last: number }[]) {
      for (let id = first; id <= last; id++) objects.delete(`${fields.topicUUID}/${id}`);
    }
    for (const config of configs) if (config.startsWith(`TOPIC/${fields.name}/`)) objects.delete(config);
    return;
  }
  const isGone = name === "RegisterBrokerRecord" ? fields.brokerStatus === "CLOSED" : name === "ConfigRecord" && fields.value === null;
  const id = key(record);
  objects.delete(id);
  if (!isGone) objects.set(id, { record, index });
  if (name === "ConfigRecord") configs.add(id);
}

/** The change of each entry in words, by index and term. */
export const words = new Map<string, string>();
if (hasRecords) {
  const before = new Map<string, Envelope>();
  for (const { index, term, records } of changes) {
    const texts = records.filter((record) => !isRepetition(record)).map((record) => {
      const text = describe(record, names, before.get(key(record)));
      before.set(key(record), record);
      return text;
    });
    words.set(`${index}/${term}`, `${texts.slice(0, 3).join(" ")}${texts.length > 3 ? ` And ${texts.length - 3} more records.` : ""}`);
  }
}

/** The objects of the last few states, because several nodes usually have the same. */
const cache = new Map<string, Objects>();
const CACHED_MAX = 12;

export function objectsOf(node: NodeState): Objects {
  const applied = node.applied ?? -1;
  const id = `${applied}/${termAt(node, applied) ?? ""}`;
  const cached = cache.get(id);
  if (cached) return cached;
  const [objects, configs] = [new Map<string, Known>(), new Set<string>()];
  for (let i = 0; i < changes.length && changes[i]!.index <= applied; i++) {
    const { index, term, records } = changes[i]!;
    // If the history forked, an index has several entries. The node applied the one in its log.
    const hasSibling = changes[i - 1]?.index === index || changes[i + 1]?.index === index;
    if (hasSibling && (termAt(node, index) ?? term) !== term) continue;
    for (const record of records) replay(objects, configs, record, index);
  }
  cache.set(id, objects);
  if (cache.size > CACHED_MAX) cache.delete(cache.keys().next().value!);
  return objects;
}

const kinds: Record<string, string> = { RegisterBrokerRecord: "broker", TopicRecord: "topic", PartitionRecord: "partition" };
const summaries = new WeakMap<Objects, string>();

/** The numbers of objects. */
export function summary(objects: Objects): string {
  const known = summaries.get(objects);
  if (known !== undefined) return known;
  const counts = new Map<string, number>();
  for (const { record: { name } } of objects.values()) counts.set(name, (counts.get(name) ?? 0) + 1);
  const texts = Object.entries(kinds).filter(([name]) => counts.has(name)).map(([name, kind]) => plural(counts.get(name)!, kind));
  const text = texts.join(", ") || "nothing";
  summaries.set(objects, text);
  return text;
}

/** The kind, the name and the value of an object. */
export function columns({ record: { name, fields } }: Known): [kind: string, name: string, value: string] {
  switch (name) {
    case "RegisterBrokerRecord": {
      const broker = fields as unknown as Broker;
      const status = broker.inControlledShutdown ? "shutting down" : broker.brokerStatus.toLowerCase();
      return ["broker", String(broker.brokerId), `${status}, at ${broker.brokerHost}:${broker.brokerPort}, epoch ${broker.epoch}`];
    }
    case "TopicRecord": return ["topic", String(fields.name), ""];
    case "PartitionRecord": {
      const { topicUUID, partitionId, leader, ISR, replicas, leaderEpoch } = fields as unknown as Partition;
      const value = `${leader ? `leader ${names.broker(leader)}` : "no leader"}, in sync ${list(ISR)}, replicas ${list(replicas)}, leader epoch ${leaderEpoch}`;
      return ["partition", `${names.topic(topicUUID)} / ${partitionId}`, value];
    }
    case "ConfigRecord": return ["config", `${fields.name} of ${fields.resourceName || "all brokers"}`, String(fields.value)];
    case "FeatureLevelRecord": return ["feature", String(fields.name), `level ${fields.featureLevel}`];
    case "ProducerIdsRecord": return ["producer id", String(fields.producerId), `broker ${names.broker(String(fields.brokerId))}`];
    case "ProducerIdBlockRecord": {
      const { brokerId, firstProducerId, nextProducerId } = fields as unknown as ProducerBlock;
      return ["producer ids", "latest block", `${firstProducerId} to ${nextProducerId - 1}, broker ${names.broker(brokerId)}`];
    }
    default: return ["entry", String(fields.name), String(fields.text)];
  }
}

/** The record of an object that a node knows. `missing`: it has not applied the entry yet. `deleted`: it has applied the deletion. */
export type Knowledge = "latest" | "older" | "missing" | "deleted";

export interface Compared {
  latest: Known;
  /** The knowledge of each node. */
  knows: Knowledge[];
  isEqual: boolean;
}

/** All objects that one of `nodes` knows. Those that the nodes know differently come first, then the latest ones. */
export function compare(nodes: NodeState[]): Compared[] {
  const known = nodes.map(objectsOf);
  const distinct = [...new Set(known)];
  const latest = new Map<string, Known>();
  for (const objects of distinct) {
    for (const [id, object] of objects) if (object.index >= (latest.get(id)?.index ?? 0)) latest.set(id, object);
  }
  const [equal, different]: [Compared[], Compared[]] = [[], []];
  const everywhere = known.map((): Knowledge => "latest");
  for (const [id, object] of latest) {
    if (distinct.every((objects) => objects.get(id)?.record === object.record)) {
      equal.push({ latest: object, knows: everywhere, isEqual: true });
      continue;
    }
    const knows = known.map((objects, i): Knowledge => {
      const own = objects.get(id);
      if (!own) return (nodes[i]!.applied ?? -1) >= object.index ? "deleted" : "missing";
      return own.record === object.record ? "latest" : "older";
    });
    different.push({ latest: object, knows, isEqual: false });
  }
  const byIndex = (a: Compared, b: Compared) => b.latest.index - a.latest.index;
  return [...different.sort(byIndex), ...equal.sort(byIndex)];
}
