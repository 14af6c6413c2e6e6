// The drain of one broker: its plan, its job, and the broker's removal.

import type { JSX } from "preact";
import type { Broker } from "../../shared/records";
import { hasCordon, isUnfinished, jobList, jobs, type Goal } from "../jobs";
import { mayUnregister } from "../mode";
import { Action } from "../operation";
import { unregister } from "../operations/brokers";
import { Failure, usePolled } from "../ui";
import { JobPanels } from "./job";
import { loadNamedMoves, MoveList } from "./moves";
import { isEmpty, loadPlan, PlanReview } from "./plan";

interface Props {
  id: number;
  /** Absent if the broker is unregistered. */
  broker?: Broker;
}

function Drained({ id, broker }: Props): JSX.Element {
  return (
    <div class="panel">
      <h2>Broker {id} has no replicas</h2>
      {broker && <p class="soft">Stop its process, and then unregister it. {!hasCordon(id) && "It is not cordoned, so new partitions may be placed on it."}</p>}
      {broker && mayUnregister(broker) && <Action class="risky" onClick={() => unregister(broker, undefined, true)}>Remove broker {id}</Action>}
    </div>
  );
}

function DrainPlan({ id, broker, isMoving }: Props & { isMoving: boolean }): JSX.Element {
  const goal: Goal = { kind: "drain", brokers: [id] };
  // A plan is expensive, and should not change while the user reads it. The end of the last move makes it outdated.
  const { value: plan, error } = usePolled(`plan ${isMoving}`, 60_000, (stop) => loadPlan(goal, stop));
  if (!plan) return error ? <Failure error={error} /> : <p class="soft">Planning …</p>;
  if (isEmpty(plan) && !isMoving) return <Drained id={id} broker={broker} />;
  return (
    <>
      <Failure error={error} />
      {plan.total.stuck > 0 && <p>Broker {id} keeps the replicas that cannot move. If a partition has no leader, <a href="#/partitions/offline">repair it</a> first.</p>}
      <PlanReview goal={goal} plan={plan} />
    </>
  );
}

export function Drain({ id, broker }: Props): JSX.Element {
  const { value, error } = usePolled("moves", 1_000, loadNamedMoves);
  const moves = value?.filter((partition) => partition.replicas.includes(id));
  const drains = jobs().filter((job) => job.brokers.includes(id));
  return (
    <>
      <p class="soft">A drain moves every replica of this broker to the other brokers. The partitions stay available.</p>
      <Failure error={error} />
      <JobPanels jobs={drains} />
      {moves && jobList.value && !drains.some(isUnfinished) && <DrainPlan key={drains[0]?.id} id={id} broker={broker} isMoving={moves.length > 0} />}
      <MoveList moves={moves ?? []} />
    </>
  );
}
