// The plan of a job, before anything changes.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { getSlowly } from "../api";
import { jobList, type Goal } from "../jobs";
import { brokerPage, PartitionName } from "../links";
import { ShortList } from "../list";
import { isInControl } from "../mode";
import { startJob } from "../operations/jobs";
import { bytes } from "../sizes";
import type { Plan } from "../types";
import { Curl, Failure } from "../ui";

/** Partitions that a list of obstacles names. */
const NAMED_MAX = 20;

/** The request for the plan of a goal, and its short name. */
function formsOf(goal: Goal): { path: string; noun: string } {
  switch (goal.kind) {
    case "drain": return { path: `/plan_moves?drain=${goal.brokers}`, noun: "drain" };
    case "rebalance": return { path: "/plan_moves", noun: "rebalance" };
    case "replicate": return {
      path: `/plan_moves?topic=name:${encodeURIComponent(goal.topic)}&replicationFactor=${goal.replicationFactor}`,
      noun: "change",
    };
  }
}

export const loadPlan = (goal: Goal, stop?: AbortSignal): Promise<Plan> => getSlowly(formsOf(goal).path, stop);

export const isEmpty = ({ total }: Plan): boolean => total.moves + total.stuck === 0;

function Obstacles({ plan: { stuck, total } }: { plan: Plan }): JSX.Element | null {
  if (!total.stuck) return null;
  return (
    <div class="obstacles">
      <strong>{plural(total.stuck, "partition")} cannot move</strong>
      <ul>
        {stuck.slice(0, NAMED_MAX).map(({ topic, partitionId, reason }) => <li><PartitionName topic={topic} id={partitionId} /> {plain(reason)}</li>)}
        {total.stuck > NAMED_MAX && <li>…</li>}
      </ul>
    </div>
  );
}

function Loads({ plan }: { plan: Plan }): JSX.Element {
  const hasSizes = plan.total.bytes !== undefined;
  const pair = (values: [number, number] | undefined, text = count): JSX.Element => {
    const [now = "–", after = now] = values?.map((n) => text(n)) ?? [];
    return <td class="number">{now}{now !== after && <> → <strong>{after}</strong></>}</td>;
  };
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label="Brokers after the plan">
      <table>
        <thead>
          <tr>
            <th>Broker</th><th>Rack</th><th class="number">Replicas</th><th class="number">Leaders</th>
            {hasSizes && <><th class="number">Size</th><th class="number">Room now</th></>}
          </tr>
        </thead>
        <tbody>
          {plan.brokers.map((it) => (
            <tr>
              <th scope="row"><a href={brokerPage(it.brokerId)}>Broker {it.brokerId}</a></th><td class="rack">{plain(it.rackId || "–")}</td>
              {pair(it.replicas)}{pair(it.leaders)}
              {hasSizes && <>{pair(it.bytes, bytes)}<td class="number">{it.roomBytes === undefined ? "–" : bytes(it.roomBytes)}</td></>}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function Start({ goal }: { goal: Goal }): JSX.Element | null {
  if (!isInControl() || !jobList.value) return null;
  return <div class="tools"><button class="primary" onClick={() => startJob(goal)}>Start the {formsOf(goal).noun}</button></div>;
}

export function PlanReview({ goal, plan }: { goal: Goal; plan: Plan }): JSX.Element {
  const { total, moves, sizesNote } = plan;
  const note = sizesNote && <p class="soft sentence">{plain(sizesNote)}</p>;
  const replicas = (ids: number[], others: number[]): JSX.Element =>
    <span class="replicas">{ids.map((id) => <span class={others.includes(id) ? "" : "changed"}>{id}</span>)}</span>;
  return (
    <>
      <Obstacles plan={plan} />
      {total.moves === 0 ? note : (
        <div class="panel">
          <h2>The plan has {plural(total.moves, "move")}</h2>
          <p>
            It copies {plural(total.copies, "replica")}{total.bytes !== undefined && <> with <strong>{bytes(total.bytes)}</strong></>}.{" "}
            No partition moves until you start it. {moves.length < total.moves && `The list shows the first ${count(moves.length)}.`}
          </p>
          {note}
          {total.belowMinIsr > 0 && (
            <p class="obstacles">
              {plural(total.belowMinIsr, "partition")} will refuse writes with <code>acks=all</code> during the copy. To avoid that, first
              lower <code>min.insync.replicas</code> to the present number of replicas.
            </p>
          )}
          {total.fewerRacks ? <p class="obstacles">{plural(total.fewerRacks, "partition")} would use fewer racks. The job first waits for a rack that is down.</p> : null}
          <Start goal={goal} />
          <div class="plan">
            <Loads plan={plan} />
            <ShortList label="Planned moves" layout="planned" head={["Topic / partition", "From", "To"]} items={moves} empty=""
              row={(move) => [<PartitionName topic={move.topic} id={move.partitionId} />, replicas(move.replicas, move.target), replicas(move.target, move.replicas)]} />
          </div>
          <Curl path={formsOf(goal).path} />
        </div>
      )}
    </>
  );
}

/** A form that plans on request, because a plan reads all partitions. `children` are the fields of the goal. */
export function PlanForm({ goal, verb, empty, children }: { goal: Goal; verb: string; empty: string; children?: JSX.Element }): JSX.Element {
  const { path } = formsOf(goal);
  const [state, setState] = useState<{ path?: string; busy?: boolean; plan?: Plan; error?: unknown }>({});
  const submit = (event: Event): void => {
    event.preventDefault();
    setState({ busy: true });
    loadPlan(goal).then((plan) => setState({ path, plan }), (error: unknown) => setState({ path, error }));
  };
  const { plan, error } = state.path === path ? state : {};
  return (
    <>
      <form class="tools" onSubmit={submit}>
        {children}
        <button disabled={state.busy}>{state.busy ? "Planning …" : verb}</button>
        {plan && isEmpty(plan) && <span role="status">{empty}</span>}
      </form>
      <Failure error={error} silence="No node answers." />
      {plan && <PlanReview goal={goal} plan={plan} />}
    </>
  );
}
