// The page of one broker. An unregistered broker has one too, because it keeps its replicas and its cordon.

import type { JSX } from "preact";
import { count, plural } from "../../shared/format";
import type { Broker } from "../../shared/records";
import { plain } from "../../shared/text";
import { addressOf, loadBrokersAtWork, statusReason } from "../brokers";
import { hasCordon, jobList } from "../jobs";
import { brokerPage, Tabs } from "../links";
import { maySetStatus, mayUnregister, phaseObstacle } from "../mode";
import { Action } from "../operation";
import { cordon, fence, uncordon, unfence, unregister } from "../operations/brokers";
import type { BrokerWork } from "../types";
import { Failure, Heading, usePolled } from "../ui";
import { BrokerList, BrokerStatus } from "./brokers";
import { ConfigTable } from "./configs";
import { Drain } from "./drain";
import { History } from "./history";
import { PartitionList, ReplicaLegend } from "./partition-list";
import { Repair } from "./repair";
import { CanStop } from "./stop";
import { BrokerDisks } from "./warnings";

function Operations({ id, broker, work }: { id: number; broker?: Broker; work?: BrokerWork }): JSX.Element {
  return (
    <div class="tools">
      {hasCordon(id) ? <Action onClick={() => uncordon(id)}>Uncordon</Action>
        : broker && jobList.value && <Action onClick={() => cordon(id)}>Cordon</Action>}
      {broker && maySetStatus() && (broker.brokerStatus !== "FENCED" ? <Action class="risky" onClick={() => fence(broker, work)}>Fence</Action>
        : broker.sessionTimeoutMs === null && <Action onClick={() => unfence(broker)}>Return to service</Action>)}
      {broker && mayUnregister(broker) && <Action class="risky" onClick={() => unregister(broker, work)}>Unregister</Action>}
    </div>
  );
}

function Parts({ id, broker, tab }: { id: number; broker?: Broker; tab: string }): JSX.Element {
  const isDown = !broker || broker.brokerStatus === "FENCED";
  const isOurs = phaseObstacle() === null;
  const all: [string, string, JSX.Element | false | undefined][] = [
    ["", "Partitions", <><PartitionList search={{ broker: id }} empty="No partition has a replica on this broker." /><ReplicaLegend /></>],
    ["configs", "Configs", broker && <ConfigTable resource={{ resourceType: "BROKER", resourceName: String(id) }} />],
    ["stop", "Can it stop?", isOurs && broker && <CanStop id={id} />],
    ["drain", "Drain", <Drain id={id} broker={broker} />],
    ["repair", "Repair", isOurs && isDown && <Repair id={id} />],
    ["history", "History", <History object={{ kind: "broker", name: String(id) }} />],
  ];
  const parts = all.filter(([, , content]) => content);
  const [current, , content] = parts.find(([name]) => name === tab) ?? parts[0]!;
  return <><Tabs base={brokerPage(id)} tabs={parts.map(([name, title]) => [name, title] as const)} current={current} />{content}</>;
}

function BrokerPage({ id, tab }: { id: string; tab: string }): JSX.Element {
  const { value, error } = usePolled("brokers", 1_000, loadBrokersAtWork);
  const { broker, work } = value?.find(({ broker }) => String(broker.brokerId) === id) ?? {};
  return (
    <>
      {broker ? (
        <Heading title={`Broker ${id}`} path={`/get_broker_by_id/${id}`}>
          <BrokerStatus broker={broker} /> {statusReason(broker, work)}<br />
          It listens at <code>{addressOf(broker)}</code>{broker.rackId && <>, in rack <code>{plain(broker.rackId)}</code></>}.
          It leads {plural(work?.leads ?? 0, "partition")}, and is in sync for {count(work?.inSync ?? 0)}.
        </Heading>
      ) : <Heading title={`Broker ${plain(id)}`}>{value ? <>No broker with this id is registered. <a href="#/brokers">Show all brokers</a></> : "Loading …"}</Heading>}
      <Failure error={error} />
      {broker && <BrokerDisks id={broker.brokerId} />}
      {value && id === String(parseInt(id)) && <><Operations id={Number(id)} broker={broker} work={work} /><Parts id={Number(id)} broker={broker} tab={tab} /></>}
    </>
  );
}

export const Brokers = ({ path: [id, tab = ""] }: { path: string[] }): JSX.Element =>
  (id === undefined ? <BrokerList /> : <BrokerPage key={id} id={id} tab={tab} />);
