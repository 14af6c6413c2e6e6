// The brokers, their sessions and their partitions.

import { useState } from "preact/hooks";
import { count, duration, plural } from "../../shared/format";
import type { Broker } from "../../shared/records";
import { Badge, Choice, SearchBox, type Tone } from "../../shared/ui";
import { get, type Change } from "../api";
import { loadBrokers } from "../brokers";
import type { BrokerWork } from "../types";
import { Curl, Failure, Heading, propose, usePolled } from "../ui";

const tones: Record<string, Tone> = { ALIVE: "good", UNFENCED: "good", FENCED: "bad" };

/** The reason for the broker's status. */
function reason(broker: Broker, silent: number | null): string {
  const timeout = broker.sessionTimeoutMs;
  if (broker.brokerStatus === "FENCED") {
    if (timeout === null) return "An operator fenced it. It has no session.";
    if (silent === null) return `It sends no heartbeats. Its session lasts ${duration(timeout)}.`;
    if (silent >= timeout) return `No heartbeat for ${duration(silent)}. Its session lasts only ${duration(timeout)}.`;
    return "It sends heartbeats, and waits until it has caught up.";
  }
  if (broker.inControlledShutdown) return "It hands over its partitions before it stops.";
  if (timeout === null) return "No session, so it sends no heartbeats.";
  return `Its session lasts ${duration(timeout)}.`;
}

const name = ({ brokerId, brokerHost, brokerPort }: Broker) => `broker ${brokerId} (${brokerHost}:${brokerPort})`;

function fence(broker: Broker, work?: BrokerWork) {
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

function unfence(broker: Broker) {
  propose({
    title: `Return ${name(broker)} to service?`,
    effects: ["It may lead partitions again, and becomes the leader of those that have none and for which it has all data.",
      "Do this only if the broker is running."],
    verb: "Return it to service",
    change: { method: "POST", path: "/update_broker", body: { brokerId: broker.brokerId, brokerStatus: "ALIVE", epoch: broker.epoch } },
  });
}

function unregister(broker: Broker, work?: BrokerWork) {
  propose({
    title: `Unregister ${name(broker)}?`,
    effects: [
      `It is closed for good, and loses the lead of ${plural(work?.leads ?? 0, "partition")}. It stays in the replica lists of its partitions until you move them.`,
      "A broker may register with the same id again. It then counts as a new one.",
    ],
    verb: "Unregister it",
    danger: true,
    change: { method: "DELETE", path: `/unregister_broker/${broker.brokerId}` },
  });
}

/** Registers a first broker. */
const EXAMPLE: Change = { method: "POST", path: "/register_broker", body: { brokerId: 1, brokerHost: "10.0.0.1", brokerPort: 9092 } };

export function Brokers() {
  const [text, setText] = useState("");
  const [only, setOnly] = useState("all");
  const { value, error } = usePolled("brokers", 1_000, async (stop) => {
    const [brokers, work] = await Promise.all([
      loadBrokers(stop), get<{ brokers: BrokerWork[] }>("/describe_brokers?consistency=stale", stop),
    ]);
    return { brokers, work: new Map(work.brokers.map((broker) => [broker.brokerId, broker])) };
  });
  const all = value?.brokers ?? [];
  const fenced = all.filter((broker) => broker.brokerStatus === "FENCED");
  const shown = (only === "fenced" ? fenced : all).filter((broker) =>
    `${broker.brokerId} ${broker.brokerHost}:${broker.brokerPort} ${broker.rackId}`.includes(text.trim()));
  if (value && !all.length) {
    return (
      <>
        <Heading title="Brokers">No broker has registered yet. This command registers one:</Heading>
        <Curl path={EXAMPLE.path} change={EXAMPLE} />
        <Failure error={error} />
      </>
    );
  }
  return (
    <>
      <Heading title="Brokers" path="/describe_brokers">
        {!value ? "Loading …"
          : fenced.length ? <><strong class="bad">{count(fenced.length)} fenced</strong> of {plural(all.length, "broker")}.</> : `All ${plural(all.length, "broker")} are active.`}
      </Heading>
      <Failure error={error} />
      <div class="tools">
        <SearchBox label="Id, address or rack" value={text} onInput={setText} />
        <Choice label="Brokers to show" options={[["all", "All"], ["fenced", "Fenced"]]} value={only} onChange={setOnly} />
      </div>
      <div class="scroll" tabIndex={0} role="region" aria-label="Brokers">
        <table class="brokers">
          <thead>
            <tr>
              <th>Broker</th><th>Status</th><th>Address</th><th>Rack</th><th class="number">Leads</th><th class="number">Follows in sync</th>
              <th class="number">Last heartbeat</th><th>Session</th><th><span class="hidden">Operations</span></th>
            </tr>
          </thead>
          <tbody>
            {shown.map((broker) => {
              const work = value?.work.get(broker.brokerId);
              const silent = work?.silentMs ?? null;
              const isFenced = broker.brokerStatus === "FENCED";
              return (
                <tr key={broker.internalUUID} data-broker={broker.brokerId} data-status={broker.brokerStatus}>
                  <th scope="row">{broker.brokerId}</th>
                  <td><Badge tone={tones[broker.brokerStatus]}>{broker.inControlledShutdown ? "shutting down" : broker.brokerStatus.toLowerCase()}</Badge></td>
                  <td class="address">{broker.brokerHost}:{broker.brokerPort}</td>
                  <td>{broker.rackId || "–"}</td>
                  <td class="number">{count(work?.leads ?? 0)}</td>
                  <td class="number">{count((work?.inSync ?? 0) - (work?.leads ?? 0))}</td>
                  <td class="number">{silent === null ? "–" : `${duration(silent)} ago`}</td>
                  <td class="reason">{reason(broker, silent)}</td>
                  <td class="actions">
                    {isFenced ? <button class="quiet" disabled={broker.sessionTimeoutMs !== null} aria-label={`Return broker ${broker.brokerId}`} onClick={() => unfence(broker)}>Return</button>
                      : <button class="quiet" aria-label={`Fence broker ${broker.brokerId}`} onClick={() => fence(broker, work)}>Fence</button>}
                    <button class="quiet" aria-label={`Unregister broker ${broker.brokerId}`} onClick={() => unregister(broker, work)}>Unregister</button>
                  </td>
                </tr>
              );
            })}
          </tbody>
        </table>
      </div>
    </>
  );
}
