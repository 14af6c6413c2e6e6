// The jobs, the partitions that move, and the plan of a rebalance.

import type { JSX } from "preact";
import { plural } from "../../shared/format";
import { get } from "../api";
import { loadBrokers } from "../brokers";
import { isCurrent, isUnfinished, jobList, jobs } from "../jobs";
import { ShortList } from "../list";
import type { NamedPartition } from "../partitions";
import { learnNames, topicName } from "../topics";
import type { Lists } from "../types";
import { Failure, Heading, usePolled } from "../ui";
import { JobPanel, JobPanels } from "./job";
import { PARTITION_HEAD, partitionCells, ReplicaLegend } from "./partition-list";
import { PlanForm } from "./plan";

export async function loadNamedMoves(stop: AbortSignal): Promise<NamedPartition[]> {
  const [answer] = await Promise.all([get<Lists>("/get_reassignments", stop), loadBrokers(stop)]);
  const moves = answer.records.PartitionRecord!.map(({ fields }) => fields);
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

function Rebalance(): JSX.Element | null {
  const rebalances = jobs().filter(({ kind }) => kind === "rebalance");
  if (rebalances.some(isUnfinished)) return null;
  return (
    <section>
      <h2>Rebalance</h2>
      <p class="soft">A rebalance evens out replicas and leaders across the brokers and racks. It leaves out fenced and cordoned brokers. To empty one broker, choose Drain on <a href="#/brokers">its page</a>.</p>
      <PlanForm key={rebalances[0]?.id} goal={{ kind: "rebalance" }} verb="Plan a rebalance" empty="No move would improve the balance." />
    </section>
  );
}

export function Moves(): JSX.Element {
  const { value, error } = usePolled("moves", 1_000, loadNamedMoves);
  const earlier = jobs().slice(1).filter((job) => !isCurrent(job));
  return (
    <>
      <Heading title="Moves" path="/get_reassignments">
        {!value ? "Loading …" : value.length ? `${plural(value.length, "move")} in flight. A move ends when its new replicas are in sync.` : "No partition is moving."}
      </Heading>
      <Failure error={error} />
      {jobList.value?.healing && <p class="soft">Healing is on, so the leader starts jobs by itself. <code>yakt heal</code> shows its decisions.</p>}
      <JobPanels jobs={jobs()} />
      <MoveList moves={value ?? []} />
      <Rebalance />
      {earlier.length > 0 && <section><h2>Earlier jobs</h2>{earlier.map((job) => <JobPanel key={job.id} job={job} />)}</section>}
    </>
  );
}
