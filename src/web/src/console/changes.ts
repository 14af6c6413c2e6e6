// The previous record of each object and the names of topics, to describe changes.

import { describe, key, type Names } from "../shared/describe";
import type { Envelope } from "../shared/records";
import { get } from "./api";
import { brokerName } from "./brokers";
import type { Lists } from "./types";

/** Previous records that are remembered, by object. */
const KNOWN_MAX = 20_000;

const known = new Map<string, Envelope>();
const topics = new Map<string, string>();
const names: Names = { broker: brokerName, topic: (uuid) => topics.get(uuid) ?? uuid.slice(0, 8) };

/** Learns the names of the topics that `records` refer to. */
export async function learnTopics(records: Envelope[]) {
  for (const { name, fields } of records) {
    if (name === "TopicRecord" || name === "RemoveTopicRecord") topics.set(String(fields.topicUUID), String(fields.name));
  }
  const unknown = new Set(records.filter((r) => r.name === "PartitionRecord").map((r) => String(r.fields.topicUUID)));
  const asked = [...unknown].filter((uuid) => !topics.has(uuid)).map(async (uuid) => {
    const answer = await get<Lists>(`/describe_topic/${uuid}?limit=1&consistency=stale`).catch(() => null);
    topics.set(uuid, answer?.records.TopicRecord![0]?.fields.name ?? "a deleted topic");
  });
  await Promise.all(asked);
}

/** Forgets the previous records. Otherwise a replayed record is compared with a later one. */
export const forgetRecords = () => known.clear();

/** Describes a record, and remembers it for the next one of the same object. */
export function describeNext(record: Envelope): string {
  const id = key(record);
  const text = describe(record, names, known.get(id));
  known.delete(id);
  known.set(id, record);
  if (known.size > KNOWN_MAX) known.delete(known.keys().next().value!);
  return text;
}
