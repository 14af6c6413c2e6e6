// The plan of a drain or a rebalance, and its progress.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { get, homeAnswers } from "../api";
import { brokerPage, PartitionName } from "../links";
import { ShortList } from "../list";
import { cancelPlan, isBusy, progress, startPlan, type Progress } from "../mover";
import { lacking } from "../session";
import type { Plan } from "../types";
import { Curl, Failure } from "../ui";
import { ElectPreferred } from "./partition-list";

/** Each move copies a whole partition, and competes with the clients for disks and the network. */
const IN_FLIGHT_DEFAULT = 10;
const IN_FLIGHT_MAX = 100;
/** Partitions that a list of obstacles names. */
const NAMED_MAX = 20;

const pathOf = (broker: number | null): string => `/plan_moves${broker === null ? "" : `?drain=${broker}`}`;

export const loadPlan = (broker: number | null, stop?: AbortSignal): Promise<Plan> => get(pathOf(broker), stop);

function Obstacles({ title, items }: { title: string; items: Plan["stuck"] }): JSX.Element | null {
  if (!items.length) return null;
  return (
    <div class="obstacles">
      <strong>{plural(items.length, "partition")} {title}</strong>
      <ul>
        {items.slice(0, NAMED_MAX).map(({ topic, partitionId, reason }) => <li><PartitionName topic={topic} id={partitionId} /> {plain(reason)}</li>)}
        {items.length > NAMED_MAX && <li>…</li>}
      </ul>
    </div>
  );
}

const phases: Record<Progress["phase"], string> = { running: "is running", cancelling: "is being cancelled", cancelled: "was cancelled", finished: "has finished" };

export const headline = ({ broker, phase }: Progress): string => `${broker === null ? "The rebalance" : `The drain of broker ${broker}`} ${phases[phase]}`;

export function PlanProgress({ state }: { state: Progress }): JSX.Element {
  const { phase, total, done, inFlight, skipped } = state;
  return (
    <div class="panel">
      <h2>{headline(state)}</h2>
      <progress max={total} value={done} aria-label="Finished moves" />
      <p role="status">{count(done)} of {plural(total, "move")} finished, {count(inFlight)} in flight.</p>
      {phase === "running" && <p class="soft">Keep this tab open: it begins the remaining moves. If it closes, plan again to resume.</p>}
      {phase === "cancelled" && <p class="soft">Finished moves stay. Plan again to resume.</p>}
      <Failure error={state.error} />
      <Obstacles title="did not move" items={skipped.map(({ move, reason }) => ({ ...move, reason }))} />
      {phase === "finished" && state.broker === null && (
        <>
          <p class="soft">A move that only reorders replicas keeps the leader. The cluster elects the preferred leaders within five minutes.</p>
          <div class="tools"><ElectPreferred search={{}} /></div>
        </>
      )}
      {phase === "running" && <button onClick={cancelPlan}>Cancel the remaining moves</button>}
    </div>
  );
}

function Loads({ plan }: { plan: Plan }): JSX.Element {
  const pair = ([now, after]: [number, number]): JSX.Element =>
    <td class="number">{now === after ? count(now) : <>{count(now)} → <strong>{count(after)}</strong></>}</td>;
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label="Brokers after the plan">
      <table>
        <thead><tr><th>Broker</th><th>Rack</th><th class="number">Replicas</th><th class="number">Leaders</th></tr></thead>
        <tbody>
          {plan.brokers.map(({ brokerId, rackId, replicas, leaders }) => (
            <tr><th scope="row"><a href={brokerPage(brokerId)}>Broker {brokerId}</a></th><td class="rack">{plain(rackId || "–")}</td>{pair(replicas)}{pair(leaders)}</tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** Shows a plan before anything changes, and starts it. `broker` is `null` for a rebalance. */
export function PlanReview({ broker, plan, onStart }: { broker: number | null; plan: Plan; onStart?: () => void }): JSX.Element {
  const [limit, setLimit] = useState(String(IN_FLIGHT_DEFAULT));
  const obstacle = lacking("write") ?? (isBusy() ? `${headline(progress.value!)}. Wait for its end.` : homeAnswers.value ? null : "The node of this page does not answer.");
  const start = (event: Event): void => {
    event.preventDefault();
    startPlan(broker, plan.moves, Number(limit));
    onStart?.();
  };
  const replicas = (ids: number[], others: number[]): JSX.Element =>
    <span class="replicas">{ids.map((id) => <span class={others.includes(id) ? "" : "changed"}>{id}</span>)}</span>;
  return (
    <>
      <Obstacles title="cannot move" items={plan.stuck} />
      {plan.stuck.length > 0 && broker !== null && (
        <p>Broker {broker} keeps these replicas. If a partition has no leader, <a href="#/partitions/offline">repair it</a> first.</p>
      )}
      {plan.moves.length > 0 && (
        <div class="panel">
          <h2>The plan has {plural(plan.moves.length, "move")}</h2>
          <p class="soft">No partition moves until you start it. {plan.more && "Further moves follow in the next plan."}</p>
          <form class="tools" onSubmit={start}>
            <label>Moves in flight <input type="number" required min={1} max={IN_FLIGHT_MAX} value={limit} onInput={(event) => setLimit(event.currentTarget.value)} /></label>
            <button class="primary" disabled={obstacle !== null}>Start the {broker === null ? "rebalance" : "drain"}</button>
            {obstacle && <span class="soft">{obstacle}</span>}
          </form>
          <div class="plan">
            <Loads plan={plan} />
            <ShortList label="Planned moves" layout="planned" head={["Topic / partition", "From", "To"]} items={plan.moves} empty=""
              row={(move) => [<PartitionName topic={move.topic} id={move.partitionId} />, replicas(move.replicas, move.target), replicas(move.target, move.replicas)]} />
          </div>
          <Curl path={pathOf(broker)} />
        </div>
      )}
    </>
  );
}
