// Changes of the metadata in words. A record has the complete new value of its object. So the words
// for a change need the previous record of the object, if the page has seen it.

import { count, list, plural } from "./format";
import type { Broker, Envelope, Partition, ProducerBlock, Topic } from "./records";
import { plain } from "./text";

/** The names of the objects that a record refers to by their UUIDs. */
export interface Names {
  broker: (uuid: string) => string;
  topic: (uuid: string) => string;
}

/** The identity of the object that a record describes. */
export function key({ name, fields }: Envelope): string {
  switch (name) {
    case "RegisterBrokerRecord": return `${name}/${fields.internalUUID}`;
    case "TopicRecord": return `${name}/${fields.topicUUID}`;
    case "PartitionRecord": return `${fields.topicUUID}/${fields.partitionId}`;
    case "ConfigRecord": return `${fields.resourceType}/${fields.resourceName}/${fields.name}`;
    case "ProducerIdsRecord": return `${name}/${fields.producerId}`;
    // There is only one block of producer ids.
    default: return `${name}/${fields.name ?? ""}`;
  }
}

/**
 * Whether a record says nothing new. One kind repeats the broker's own record from the same change. The level of
 * `kraft.version` stands in for no-ops, and for the records that only Kafka's brokers read.
 */
export const isRepetition = ({ name, fields }: Envelope) =>
  name === "RegistrationChangeBrokerRecord" || (name === "FeatureLevelRecord" && fields.name === "kraft.version");

const brokersText = (ids: number[]) => `${ids.length === 1 ? "broker" : "brokers"} ${list(ids)}`;

function partition(now: Partition, names: Names, before?: Partition): string {
  const name = `Partition ${plain(names.topic(now.topicUUID))} / ${now.partitionId}`;
  const leader = (uuid: string) => (uuid ? `broker ${names.broker(uuid)}` : "no leader");
  if (!before) {
    if (now.partitionEpoch === 0) return `${name} was created on ${brokersText(now.replicas)}. Its leader is ${leader(now.leader)}.`;
    return `${name} changed. It has ${now.leader ? `the leader ${leader(now.leader)}` : "no leader"} and ${now.ISR.length ? `the in-sync replicas ${list(now.ISR)}` : "no in-sync replica"}.`;
  }
  const changes = [];
  if (now.leader !== before.leader) {
    changes.push(!now.leader ? `it lost its leader, ${leader(before.leader)}`
      : before.leader ? `its leader changed from ${leader(before.leader)} to ${leader(now.leader)}` : `its leader is now ${leader(now.leader)}`);
  }
  const joined = now.ISR.filter((id) => !before.ISR.includes(id));
  const left = before.ISR.filter((id) => !now.ISR.includes(id));
  if (now.recovering && !before.recovering) changes.push("the election was unclean, so records may be lost");
  else if (joined.length) changes.push(`${brokersText(joined)} caught up`);
  if (left.length) changes.push(`${brokersText(left)} left the in-sync replicas`);
  if (String(now.replicas) !== String(before.replicas)) changes.push(`its replicas are now ${list(now.replicas)}`);
  return `${name}: ${changes.join("; ") || "its epoch changed"}.`;
}

const statuses: Record<string, string> = {
  ALIVE: "is alive", UNFENCED: "is unfenced", FENCED: "was fenced", CLOSED: "was unregistered",
};

/** Describes a record. `before` is the previous record of the same object. */
export function describe(record: Envelope, names: Names, before?: Envelope): string {
  const fields = record.fields;
  const field = (name: string): string => plain(String(fields[name]));
  switch (record.name) {
    case "RegisterBrokerRecord": {
      const broker = fields as unknown as Broker;
      const address = `${plain(broker.brokerHost)}:${broker.brokerPort}`;
      if (!before && broker.epoch === 0) return `Broker ${broker.brokerId} registered at ${address}${broker.rackId ? `, in rack ${plain(broker.rackId)}` : ""}.`;
      const text = `Broker ${broker.brokerId} (${address})`;
      return broker.inControlledShutdown ? `${text} is shutting down.` : `${text} ${statuses[broker.brokerStatus] ?? broker.brokerStatus}.`;
    }
    case "TopicRecord": return `Topic ${plain((fields as unknown as Topic).name)} was created.`;
    case "RemoveTopicRecord": return `Topic ${field("name")} was deleted, with its partitions and configs.`;
    case "PartitionRecord": return partition(fields as unknown as Partition, names, before?.fields as unknown as Partition | undefined);
    case "ProducerIdsRecord": return `Broker ${names.broker(String(fields.brokerId))} got the producer id ${fields.producerId}.`;
    case "ProducerIdBlockRecord": {
      const block = fields as unknown as ProducerBlock;
      return `Broker ${names.broker(block.brokerId)} got the producer ids ${block.firstProducerId} to ${block.nextProducerId - 1}.`;
    }
    case "ConfigRecord": {
      const resource = fields.resourceType === "TOPIC" ? `topic ${field("resourceName")}` : fields.resourceName ? `broker ${field("resourceName")}` : "all brokers";
      return fields.value === null ? `${field("name")} of ${resource} has its default again.` : `${field("name")} of ${resource} is now “${field("value")}”.`;
    }
    case "FeatureLevelRecord": return `Feature ${field("name")} is now at level ${fields.featureLevel}.`;
    default: return record.name;
  }
}

/** Describes one change in a line: its cause, and the number of its effects. `texts` describe its `records`. */
export function describeChange(records: readonly Envelope[], texts: readonly string[], names: Names): string {
  // In Kafka mode, the resets of a topic's configs come before its removal.
  if (records.length === 1 || records.at(-1)?.name === "RemoveTopicRecord") return texts.at(-1)!;
  const partitions = records.filter(({ name }) => name === "PartitionRecord").map(({ fields }) => fields as unknown as Partition);
  const causes = texts.filter((_, i) => records[i]!.name !== "PartitionRecord");
  const topics = [...new Set(partitions.map(({ topicUUID }) => topicUUID))];
  const where = topics.length === 1 ? plain(names.topic(topics[0]!)) : plural(topics.length, "topic");
  const created = partitions.length === 1 ? "was created" : "were created";
  const offline = partitions.filter(({ leader }) => !leader).length;
  return [
    causes[0],
    partitions.length && `${plural(partitions.length, "partition")} of ${where} ${partitions.every((p) => p.partitionEpoch === 0) ? created : "changed"}.`,
    offline && `${count(offline)} ${offline === 1 ? "has" : "have"} no leader.`,
    causes.length > 1 && `The change has ${plural(causes.length - 1, "further record")}.`,
  ].filter(Boolean).join(" ");
}
