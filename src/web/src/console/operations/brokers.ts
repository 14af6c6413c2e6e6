// The dialogs that change brokers.

import { plural } from "../../shared/format";
import type { Broker } from "../../shared/records";
import { addressOf } from "../brokers";
import { propose } from "../operation";
import type { BrokerWork } from "../types";

const name = (broker: Broker): string => `broker ${broker.brokerId} (${addressOf(broker)})`;

export function fence(broker: Broker, work?: BrokerWork) {
  propose({
    title: `Fence ${name(broker)}?`,
    effects: [
      `It leads ${plural(work?.leads ?? 0, "partition")} now. For each, the next in-sync replica becomes the leader. A partition without one has no leader until the broker is back.`,
      broker.sessionTimeoutMs === null
        ? "It stays fenced until an operator changes its status."
        : "Its next heartbeat ends the fencing. To keep it out, stop the broker.",
    ],
    verb: "Fence it",
    danger: true,
    change: { method: "POST", path: "/update_broker", body: { brokerId: broker.brokerId, brokerStatus: "FENCED", epoch: broker.epoch } },
  });
}

export function unfence(broker: Broker) {
  propose({
    title: `Return ${name(broker)} to service?`,
    effects: ["It may lead partitions again, and becomes the leader of those that have none and for which it has all data.",
      "Do this only if the broker is running."],
    verb: "Return it to service",
    change: { method: "POST", path: "/update_broker", body: { brokerId: broker.brokerId, brokerStatus: "ALIVE", epoch: broker.epoch } },
  });
}

export function unregister(broker: Broker, work?: BrokerWork, isDrained = false) {
  propose({
    title: `Unregister ${name(broker)}?`,
    warning: !isDrained && work?.inSync ? `It is an in-sync replica of ${plural(work.inSync, "partition")}. Drain it first.` : undefined,
    effects: [
      isDrained ? "It has no replicas, and is closed for good."
        : `It is closed for good, and loses the lead of ${plural(work?.leads ?? 0, "partition")}. It stays in the replica lists of its partitions until you move them.`,
      "A broker may register with the same id again. It then counts as a new one.",
    ],
    verb: "Unregister it",
    danger: true,
    change: { method: "DELETE", path: `/unregister_broker/${broker.brokerId}` },
  });
}
