// The brokers, their sessions and their partitions.

import { useState } from "preact/hooks";
import { count, duration, plural } from "../../shared/format";
import type { Broker } from "../../shared/records";
import { plain } from "../../shared/text";
import { Badge, Choice, SearchBox, type Tone } from "../../shared/ui";
import type { Change } from "../api";
import { addressOf, isCordoned, loadBrokersAtWork, statusReason } from "../brokers";
import { hasCordon, jobList } from "../jobs";
import { brokerPage } from "../links";
import { maySetStatus, mayUnregister } from "../mode";
import { Action } from "../operation";
import { fence, unfence, unregister } from "../operations/brokers";
import { matches } from "../topics";
import { Curl, Failure, Heading, usePolled } from "../ui";

const tones: Record<string, Tone> = { ALIVE: "good", UNFENCED: "good", FENCED: "bad" };

export const BrokerStatus = ({ broker }: { broker: Broker }) => (
  <>
    <Badge tone={tones[broker.brokerStatus]}>{broker.inControlledShutdown ? "shutting down" : broker.brokerStatus.toLowerCase()}</Badge>
    {(broker.cordonedLogDirs || hasCordon(broker.brokerId)) && (
      <> <Badge tone="accent">{isCordoned(broker) || hasCordon(broker.brokerId) ? "cordoned" : "partly cordoned"}</Badge></>
    )}
  </>
);

/** Registers a first broker. */
const EXAMPLE: Change = { method: "POST", path: "/register_broker", body: { brokerId: 1, brokerHost: "10.0.0.1", brokerPort: 9092 } };

export function BrokerList() {
  const [text, setText] = useState("");
  const [only, setOnly] = useState("all");
  const { value, error } = usePolled("brokers", 1_000, loadBrokersAtWork);
  const all = value ?? [];
  const fenced = all.filter(({ broker }) => broker.brokerStatus === "FENCED");
  const shown = (only === "fenced" ? fenced : all).filter(({ broker }) =>
    matches(`${broker.brokerId} ${broker.brokerHost}:${broker.brokerPort} ${broker.rackId}`, text));
  const gone = value && jobList.value?.cordonedBrokers.filter((id) => all.every(({ broker }) => broker.brokerId !== id));
  if (value && !all.length) {
    return (
      <>
        <Heading title="Brokers">No broker has registered yet. {maySetStatus() && "This command registers one:"}</Heading>
        {maySetStatus() && <Curl path={EXAMPLE.path} change={EXAMPLE} />}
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
            {shown.map(({ broker, work }) => {
              const silent = work?.silentMs ?? null;
              const isFenced = broker.brokerStatus === "FENCED";
              return (
                <tr key={broker.internalUUID} data-broker={broker.brokerId} data-status={broker.brokerStatus}>
                  <th scope="row"><a href={brokerPage(broker.brokerId)}>Broker {broker.brokerId}</a></th>
                  <td><BrokerStatus broker={broker} /></td>
                  <td class="address"><span class="clipped" title={addressOf(broker)}>{addressOf(broker)}</span></td>
                  <td class="rack"><span class="clipped" title={plain(broker.rackId)}>{plain(broker.rackId || "–")}</span></td>
                  <td class="number">{count(work?.leads ?? 0)}</td>
                  <td class="number">{count((work?.inSync ?? 0) - (work?.leads ?? 0))}</td>
                  <td class="number">{silent === null ? "–" : `${duration(silent)} ago`}</td>
                  <td class="reason">{statusReason(broker, work)}</td>
                  <td class="actions">
                    {maySetStatus() && (isFenced ? <Action class="quiet" disabled={broker.sessionTimeoutMs !== null} aria-label={`Return broker ${broker.brokerId}`} onClick={() => unfence(broker)}>Return</Action>
                      : <Action class="quiet risky" aria-label={`Fence broker ${broker.brokerId}`} onClick={() => fence(broker, work)}>Fence</Action>)}
                    {mayUnregister(broker) && <Action class="quiet risky" aria-label={`Unregister broker ${broker.brokerId}`} onClick={() => unregister(broker, work)}>Unregister</Action>}
                  </td>
                </tr>
              );
            })}
          </tbody>
        </table>
      </div>
      {gone?.map((id) => <p class="soft note"><a href={brokerPage(id)}>Broker {id}</a> is unregistered, but its id is still cordoned.</p>)}
    </>
  );
}
