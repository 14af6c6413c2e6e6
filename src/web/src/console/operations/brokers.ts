// The dialogs that change brokers.

import { plural } from "../../shared/format";
import type { Broker } from "../../shared/records";
import type { Change } from "../api";
import { addressOf } from "../brokers";
import { hasCordon } from "../jobs";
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

const cordoning = (id: number, cordoned: boolean): Change => ({ method: "POST", path: "/cordon_brokers", body: { brokers: [id], cordoned } });

export function cordon(id: number): void {
  propose({
    title: `Cordon broker ${id}?`,
    effects: ["It gets no new replicas until you uncordon it. It keeps the replicas that it has, and still leads partitions."],
    verb: "Cordon it",
    needs: "write",
    change: cordoning(id, true),
  });
}

export function uncordon(id: number): void {
  propose({
    title: `Uncordon broker ${id}?`,
    effects: ["New partitions and moves may place replicas on it again. A rebalance gives it a share of the existing ones."],
    verb: "Uncordon it",
    needs: "write",
    change: cordoning(id, false),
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
      ...(hasCordon(broker.brokerId) ? ["The cordon stays, and applies to the next broker with this id."] : []),
    ],
    verb: "Unregister it",
    danger: true,
    change: { method: "DELETE", path: `/unregister_broker/${broker.brokerId}` },
  });
}
