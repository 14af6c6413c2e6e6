// The partitions that move, and the plan of a rebalance.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { plural } from "../../shared/format";
import { loadBrokers } from "../brokers";
import { ShortList } from "../list";
import { isBusy, loadMoves, progress } from "../mover";
import type { NamedPartition } from "../partitions";
import { learnNames, topicName } from "../topics";
import type { Plan } from "../types";
import { Failure, Heading, usePolled } from "../ui";
import { PARTITION_HEAD, partitionCells, ReplicaLegend } from "./partition-list";
import { loadPlan, PlanProgress, PlanReview } from "./plan";

export async function loadNamedMoves(stop: AbortSignal): Promise<NamedPartition[]> {
  const [moves] = await Promise.all([loadMoves(stop), loadBrokers(stop)]);
  await learnNames(moves.map((partition) => partition.topicUUID));
  return moves.map((partition) => ({ ...partition, topic: topicName(partition.topicUUID) }));
}

export function MoveList({ moves }: { moves: NamedPartition[] }): JSX.Element | null {
  if (!moves.length) return null;
  return (
    <>
      <ShortList label="Moves in flight" layout="partitions" wraps head={PARTITION_HEAD} items={moves} row={partitionCells} empty="" />
      <ReplicaLegend />
    </>
  );
}

function Rebalance(): JSX.Element {
  const [state, setState] = useState<{ busy?: boolean; plan?: Plan; error?: unknown }>({});
  const plan = (): void => {
    setState({ busy: true });
    loadPlan(null).then((plan) => setState({ plan }), (error: unknown) => setState({ error }));
  };
  return (
    <section>
      <h2>Rebalance</h2>
      <p class="soft">A rebalance evens out replicas and leaders across the brokers and racks. To empty one broker, choose Drain on <a href="#/brokers">its page</a>.</p>
      <div class="tools">
        <button disabled={state.busy || isBusy()} onClick={plan}>Plan a rebalance</button>
        {state.plan?.moves.length === 0 && <span role="status">No move would improve the balance.</span>}
      </div>
      <Failure error={state.error} silence="No node answers." />
      {state.plan && <PlanReview broker={null} plan={state.plan} onStart={() => setState({})} />}
    </section>
  );
}

export function Moves(): JSX.Element {
  const { value, error } = usePolled("moves", 1_000, loadNamedMoves);
  return (
    <>
      <Heading title="Moves" path="/get_reassignments">
        {!value ? "Loading …" : value.length ? `${plural(value.length, "move")} in flight. A move ends when its new replicas are in sync.` : "No partition is moving."}
      </Heading>
      <Failure error={error} />
      {progress.value && <PlanProgress state={progress.value} />}
      <MoveList moves={value ?? []} />
      <Rebalance />
    </>
  );
}
