// The brokers, for the views that refer to them by their UUID or id.

import { signal } from "@preact/signals";
import type { Broker, Envelope } from "../shared/records";
import { get } from "./api";
import type { Lists } from "./types";

export const brokers = signal<readonly Broker[]>([]);

export async function loadBrokers(abort?: AbortSignal): Promise<readonly Broker[]> {
  const answer = await get<Lists>("/get_brokers?consistency=stale", abort);
  brokers.value = answer.records.RegisterBrokerRecord!.map((record) => record.fields);
  return brokers.value;
}

export const isActive = (broker?: Broker) =>
  broker !== undefined && (broker.brokerStatus === "ALIVE" || broker.brokerStatus === "UNFENCED") && !broker.inControlledShutdown;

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
