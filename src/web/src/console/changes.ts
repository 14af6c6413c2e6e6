// The previous record of each object and the names of topics, to describe changes.

import { describe, describeChange, key, type Names } from "../shared/describe";
import type { Envelope } from "../shared/records";
import { brokerName } from "./brokers";
import { learnNames, noteTopic, topicName } from "./topics";

/** Previous records that are remembered, by object. */
const KNOWN_MAX = 20_000;

const known = new Map<string, Envelope>();
const names: Names = { broker: brokerName, topic: topicName };

/** Learns the names of the topics that `records` refer to. */
export async function learnTopics(records: Envelope[]) {
  for (const { name, fields } of records) {
    if (name === "TopicRecord" || name === "RemoveTopicRecord") noteTopic(String(fields.topicUUID), String(fields.name));
  }
  await learnNames(records.filter((r) => r.name === "PartitionRecord").map((r) => String(r.fields.topicUUID)));
}

/** Forgets the previous records. Otherwise a replayed record is compared with a later one. */
export const forgetRecords = () => known.clear();

/** Describes a record, and remembers it for the next one of the same object. */
function describeNext(record: Envelope): string {
  const id = key(record);
  const text = describe(record, names, known.get(id));
  known.delete(id);
  known.set(id, record);
  if (known.size > KNOWN_MAX) known.delete(known.keys().next().value!);
  return text;
}

/** Describes the records of one change: all together, and each by itself. */
export function describeBatch(records: readonly Envelope[]): { text: string; texts: string[] } {
  const texts = records.map(describeNext);
  return { text: describeChange(records, texts, names), texts };
}
