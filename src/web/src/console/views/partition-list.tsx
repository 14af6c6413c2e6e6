// A list of partitions with their operations, for the whole cluster, a topic or a broker.

import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { count } from "../../shared/format";
import type { Partition } from "../../shared/records";
import { Badge, type Tone } from "../../shared/ui";
import { brokerName, loadBrokers } from "../brokers";
import { brokerPage, PartitionName } from "../links";
import { LongList } from "../list";
import { Action } from "../operation";
import { cancelMove, electPreferred, ELECTIONS_MAX, move, repair } from "../operations/partitions";
import {
  completeReplicas, findPartitions, firstPartitions, isMoving, isUnbalanced, isUnderReplicated, lastHope, runningReplicas,
  type Cursor, type NamedPartition, type Search,
} from "../partitions";
import { Failure } from "../ui";

export const PARTITION_HEAD = ["State", "Topic / partition", "Leader", "Replicas", "Leader epoch", "Epoch", "Operations"];

function condition(partition: Partition): [Tone, string, string] {
  if (!partition.leader) {
    return ["bad", "offline", !runningReplicas(partition).length ? "None of its brokers is running."
      : !completeReplicas(partition).length ? lastHope(partition)
      : `Broker ${completeReplicas(partition).join(", ")} has all data, and is not running. The others may lack records.`];
  }
  if (partition.belowMinIsr) return ["bad", "below min ISR", "Too few replicas are in sync, so it refuses writes with acks=all."];
  if (isUnderReplicated(partition)) return ["warn", "under-replicated", "Some replicas are not in sync."];
  if (isMoving(partition)) return ["accent", "moving", "The partition moves to other brokers."];
  return ["good", "in sync", "All replicas have all records."];
}

function Replica({ id, partition }: { id: number; partition: Partition }): JSX.Element {
  const isInSync = partition.ISR.includes(id);
  const [sign, change] = partition.addingReplicas.includes(id) ? ["+", ", and is being added"]
    : partition.removingReplicas.includes(id) ? ["−", ", and is being removed"] : ["", ""];
  const [mark, claim] = partition.eligibleLeaderReplicas?.includes(id) ? ["*", ", but eligible to lead"] : ["", ""];
  const past = partition.lastKnownLeader === id ? ". It led last" : "";
  return <a href={brokerPage(id)} class={isInSync ? "" : "behind"} title={`Broker ${id} is ${isInSync ? "" : "not "}in sync${claim}${change}${past}`}>{sign}{id}{mark}</a>;
}

export function partitionCells(row: NamedPartition): ComponentChildren[] {
  const [tone, text, meaning] = condition(row);
  const button = (verb: string, act: () => void, style = ""): JSX.Element =>
    <Action class={`quiet ${style}`} aria-label={`${verb} ${row.topic} / ${row.partitionId}`} onClick={act}>{verb}</Action>;
  return [
    <span title={meaning}><Badge tone={tone}>{text}</Badge></span>,
    <PartitionName topic={row.topic} id={row.partitionId} />,
    row.leader ? brokerName(row.leader) : <span class="bad">none</span>,
    <span class="replicas">{row.replicas.map((id) => <Replica id={id} partition={row} />)}</span>,
    count(row.leaderEpoch),
    count(row.partitionEpoch),
    <>
      {!row.leader && button("Repair", () => repair(row), "risky")}
      {isUnbalanced(row) && button("Elect", () => electPreferred([row]))}
      {isMoving(row) ? button("Cancel move", () => cancelMove(row)) : button("Move", () => move(row))}
    </>,
  ];
}

export const ReplicaLegend = (): JSX.Element => (
  <span class="replicas key soft"><span class="behind">id</span> not in sync <span class="behind">id*</span> eligible <span>+id</span> joins <span>−id</span> leaves</span>
);

export function PartitionList({ search, empty }: { search: Search; empty: ComponentChildren }): JSX.Element {
  return (
    <LongList<NamedPartition, Cursor> label="Partitions" layout="partitions" wraps id={JSON.stringify(search)} first={{ health: 0 }}
      load={async (from, stop) => {
        // The leader and the possible operations of a partition depend on the brokers.
        if (!from.after) await loadBrokers(stop);
        return findPartitions(search, from, stop);
      }}
      head={PARTITION_HEAD} row={partitionCells} empty={empty} />
  );
}

/** A button that hands the partitions of a search back to their first replicas. */
export function ElectPreferred({ search }: { search: Search }): JSX.Element {
  const [state, setState] = useState<{ busy?: boolean; none?: boolean; error?: unknown }>({});
  const find = async (): Promise<void> => {
    setState({ busy: true });
    try {
      const found = await firstPartitions({ ...search, only: "unbalanced" }, ELECTIONS_MAX);
      setState({ none: !found.length });
      if (found.length) electPreferred(found);
    } catch (error) {
      setState({ error });
    }
  };
  return (
    <>
      <Action disabled={state.busy} onClick={find} onBlur={() => state.none && setState({})}>Elect preferred leaders</Action>
      {state.none && <span class="soft" role="status">Each preferred leader leads already, or is not in sync.</span>}
      <Failure error={state.error} silence="No node answers." />
    </>
  );
}
