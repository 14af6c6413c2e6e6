// The page of one broker: its partitions, its configs, and its drain.

import type { JSX } from "preact";
import { count, plural } from "../../shared/format";
import type { Broker } from "../../shared/records";
import { plain } from "../../shared/text";
import { addressOf, loadBrokersAtWork, statusReason } from "../brokers";
import { brokerPage, Tabs } from "../links";
import { isBusy, progress } from "../mover";
import { fence, unfence, unregister } from "../operations/brokers";
import type { BrokerWork } from "../types";
import { Failure, Heading, usePolled } from "../ui";
import { BrokerList, BrokerStatus } from "./brokers";
import { ConfigTable } from "./configs";
import { loadNamedMoves, MoveList } from "./moves";
import { PartitionList, ReplicaLegend } from "./partition-list";
import { loadPlan, PlanProgress, PlanReview } from "./plan";

/** The plan of a drain, or its result. `moving` is the number of the broker's partitions that move. */
function DrainPlan({ broker, work, moving }: { broker: Broker; work?: BrokerWork; moving: number }): JSX.Element {
  // A plan is expensive, and should not change while the user reads it. The end of the last move makes it outdated.
  const { value: plan, error } = usePolled(`plan ${moving > 0}`, 60_000, (stop) => loadPlan(broker.brokerId, stop));
  if (!plan) return error ? <Failure error={error} /> : <p class="soft">Planning …</p>;
  if (plan.moves.length || plan.stuck.length || plan.more || moving) return <><Failure error={error} /><PlanReview broker={broker.brokerId} plan={plan} /></>;
  return (
    <div class="panel">
      <h2>Broker {broker.brokerId} has no replicas</h2>
      <p class="soft">Stop its process, and then unregister it. While it is registered, new partitions may be placed on it.</p>
      <button class="risky" onClick={() => unregister(broker, work, true)}>Remove broker {broker.brokerId}</button>
    </div>
  );
}

function Drain({ broker, work }: { broker: Broker; work?: BrokerWork }): JSX.Element {
  const id = broker.brokerId;
  const { value, error } = usePolled("moves", 1_000, loadNamedMoves);
  const moves = value?.filter((partition) => partition.replicas.includes(id));
  const state = progress.value?.broker === id ? progress.value : null;
  return (
    <>
      <p class="soft">A drain moves every replica of this broker to the other brokers. The partitions stay available.</p>
      <Failure error={error} />
      {state && <PlanProgress state={state} />}
      {moves && !(state && isBusy()) && <DrainPlan broker={broker} work={work} moving={moves.length} />}
      <MoveList moves={moves ?? []} />
    </>
  );
}

function BrokerPage({ id, tab }: { id: string; tab: string }): JSX.Element {
  const { value, error } = usePolled("brokers", 1_000, loadBrokersAtWork);
  const { broker, work } = value?.find(({ broker }) => String(broker.brokerId) === id) ?? {};
  if (!broker) {
    return (
      <>
        <Heading title={`Broker ${plain(id)}`}>{value ? <>No broker with this id is registered. <a href="#/brokers">Show all brokers</a></> : "Loading …"}</Heading>
        <Failure error={error} />
        {/* An unregistered broker stays in the lists of replicas until they move. */}
        {value && /^\d+$/.test(id) && <PartitionList search={{ broker: Number(id) }} empty="No partition has a replica on it." />}
      </>
    );
  }
  return (
    <>
      <Heading title={`Broker ${id}`} path={`/get_broker_by_id/${id}`}>
        <BrokerStatus broker={broker} /> {statusReason(broker, work)}<br />
        It listens at <code>{addressOf(broker)}</code>{broker.rackId && <>, in rack <code>{plain(broker.rackId)}</code></>}.
        It leads {plural(work?.leads ?? 0, "partition")}, and is in sync for {count(work?.inSync ?? 0)}.
      </Heading>
      <Failure error={error} />
      <div class="tools">
        {broker.brokerStatus !== "FENCED" ? <button class="risky" onClick={() => fence(broker, work)}>Fence</button>
          : broker.sessionTimeoutMs === null && <button onClick={() => unfence(broker)}>Return to service</button>}
        <button class="risky" onClick={() => unregister(broker, work)}>Unregister</button>
      </div>
      <Tabs base={brokerPage(id)} tabs={[["", "Partitions"], ["configs", "Configs"], ["drain", "Drain"]]} current={tab} />
      {tab === "configs" ? <ConfigTable resource={{ resourceType: "BROKER", resourceName: id }} /> : tab === "drain" ? <Drain broker={broker} work={work} /> : (
        <>
          <PartitionList search={{ broker: broker.brokerId }} empty="No partition has a replica on this broker." />
          <ReplicaLegend />
        </>
      )}
    </>
  );
}

export const Brokers = ({ path: [id, tab = ""] }: { path: string[] }): JSX.Element =>
  (id === undefined ? <BrokerList /> : <BrokerPage key={id} id={id} tab={tab} />);
