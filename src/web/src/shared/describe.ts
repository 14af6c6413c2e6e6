// Changes of the metadata in words. A record has the complete new value of its object. So the words
// for a change need the previous record of the object, if the page has seen it.

import { list } from "./format";
import type { Broker, Envelope, Partition, ProducerBlock, Topic } from "./records";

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

/** Whether a record only repeats the broker's own record, which the same change has before it. */
export const isRepetition = ({ name }: Envelope) => name === "RegistrationChangeBrokerRecord";

const brokersText = (ids: number[]) => `${ids.length === 1 ? "broker" : "brokers"} ${list(ids)}`;

function partition(now: Partition, names: Names, before?: Partition): string {
  const name = `Partition ${names.topic(now.topicUUID)} / ${now.partitionId}`;
  const leader = (uuid: string) => (uuid ? `broker ${names.broker(uuid)}` : "no leader");
  if (!before) {
    if (now.partitionEpoch === 0) return `${name} was created on ${brokersText(now.replicas)}. Its leader is ${leader(now.leader)}.`;
    return `${name} changed. It has ${now.leader ? `the leader ${leader(now.leader)}` : "no leader"} and the in-sync replicas ${list(now.ISR)}.`;
  }
  const changes = [];
  if (now.leader !== before.leader) {
    changes.push(!now.leader ? `it lost its leader, ${leader(before.leader)}`
      : before.leader ? `its leader changed from ${leader(before.leader)} to ${leader(now.leader)}` : `its leader is now ${leader(now.leader)}`);
  }
  const joined = now.ISR.filter((id) => !before.ISR.includes(id));
  const left = before.ISR.filter((id) => !now.ISR.includes(id));
  if (joined.length) changes.push(`${brokersText(joined)} caught up`);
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
  switch (record.name) {
    case "RegisterBrokerRecord": {
      const broker = fields as unknown as Broker;
      const address = `${broker.brokerHost}:${broker.brokerPort}`;
      if (!before && broker.epoch === 0) return `Broker ${broker.brokerId} registered at ${address}${broker.rackId ? `, in rack ${broker.rackId}` : ""}.`;
      const text = `Broker ${broker.brokerId} (${address})`;
      return broker.inControlledShutdown ? `${text} is shutting down.` : `${text} ${statuses[broker.brokerStatus] ?? broker.brokerStatus}.`;
    }
    case "TopicRecord": return `Topic ${(fields as unknown as Topic).name} was created.`;
    case "RemoveTopicRecord": return `Topic ${fields.name} was deleted, with its partitions and configs.`;
    case "PartitionRecord": return partition(fields as unknown as Partition, names, before?.fields as unknown as Partition | undefined);
    case "ProducerIdsRecord": return `Broker ${names.broker(String(fields.brokerId))} got the producer id ${fields.producerId}.`;
    case "ProducerIdBlockRecord": {
      const block = fields as unknown as ProducerBlock;
      return `Broker ${names.broker(block.brokerId)} got the producer ids ${block.firstProducerId} to ${block.nextProducerId - 1}.`;
    }
    case "ConfigRecord": {
      const resource = fields.resourceType === "TOPIC" ? `topic ${fields.resourceName}` : fields.resourceName ? `broker ${fields.resourceName}` : "all brokers";
      return fields.value === null ? `${fields.name} of ${resource} has its default again.` : `${fields.name} of ${resource} is now “${fields.value}”.`;
    }
    case "FeatureLevelRecord": return `Feature ${fields.name} is now at level ${fields.featureLevel}.`;
    default: return record.name;
  }
}
