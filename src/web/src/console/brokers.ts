// The brokers, for the views that refer to them by their UUID or id.

import { signal } from "@preact/signals";
import { duration } from "../shared/format";
import type { Broker, Envelope } from "../shared/records";
import { plain } from "../shared/text";
import { get } from "./api";
import type { BrokerWork, Lists } from "./types";

export const brokers = signal<readonly Broker[]>([]);

export async function loadBrokers(abort?: AbortSignal): Promise<readonly Broker[]> {
  const answer = await get<Lists>("/get_brokers?consistency=stale", abort);
  brokers.value = answer.records.RegisterBrokerRecord!.map((record) => record.fields);
  return brokers.value;
}

/** The brokers, each with its partitions and its last heartbeat. */
export async function loadBrokersAtWork(stop: AbortSignal): Promise<{ broker: Broker; work?: BrokerWork }[]> {
  const [all, described] = await Promise.all([loadBrokers(stop), get<{ brokers: BrokerWork[] }>("/describe_brokers?consistency=stale", stop)]);
  const work = new Map(described.brokers.map((work) => [work.brokerId, work]));
  return all.map((broker) => ({ broker, work: work.get(broker.brokerId) }));
}

export const addressOf = ({ brokerHost, brokerPort }: Broker): string => `${plain(brokerHost)}:${brokerPort}`;

/** The reason for the broker's status. */
export function statusReason(broker: Broker, work?: BrokerWork): string {
  const silent = work?.silentMs ?? null;
  const timeout = broker.sessionTimeoutMs;
  if (broker.brokerStatus === "FENCED") {
    if (timeout === null) return "An operator fenced it. It has no session.";
    if (silent === null) return `It sends no heartbeats to this cluster. Its session lasts ${duration(timeout)}.`;
    if (silent >= timeout) return `No heartbeat for ${duration(silent)}. Its session lasts only ${duration(timeout)}.`;
    return "It sends heartbeats, and waits until it has caught up.";
  }
  if (broker.inControlledShutdown) return "It hands over its partitions before it stops.";
  if (timeout === null) return "No session, so it sends no heartbeats.";
  return `Its session lasts ${duration(timeout)}.`;
}

export const isActive = (broker?: Broker) =>
  broker !== undefined && (broker.brokerStatus === "ALIVE" || broker.brokerStatus === "UNFENCED") && !broker.inControlledShutdown;

/** Whether all log directories of a broker are cordoned. It then gets no new replicas. */
export const isCordoned = ({ logDirs = [], cordonedLogDirs }: Broker): boolean =>
  cordonedLogDirs !== undefined && logDirs.every((directory) => cordonedLogDirs.includes(directory));

/** The ids of closed brokers, which are in no list. */
const former = signal<ReadonlyMap<string, number | null>>(new Map());

/** The id of the broker with a UUID, or a part of the UUID until the id is known. */
export function brokerName(uuid: string): string {
  const id = brokers.value.find((broker) => broker.internalUUID === uuid)?.brokerId ?? former.value.get(uuid);
  if (id === undefined) {
    queueMicrotask(() => {
      if (former.value.has(uuid)) return;
      const note = (id: number | null) => { former.value = new Map(former.value).set(uuid, id); };
      note(null);
      get<Envelope<Broker>>(`/get_broker_by_id/${uuid}?consistency=stale`).then((record) => note(record.fields.brokerId), () => {});
    });
  }
  return id === undefined || id === null ? uuid.slice(0, 8) : String(id);
}
