// The dialogs that elect leaders of partitions, and move partitions.

import { list, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { change, newKey, type Change } from "../api";
import { brokers, isActive, isCordoned } from "../brokers";
import { brokersTitle, hasCordon } from "../jobs";
import { propose } from "../operation";
import { completeReplicas, lastHope, runningReplicas, type NamedPartition } from "../partitions";
import { lacking } from "../session";
import type { ElectionPlan, RepairPlan } from "../types";

/** The largest number of partitions in one request for elections. */
export const ELECTIONS_MAX = 500;

const name = ({ topic, partitionId }: NamedPartition): string => `${plain(topic)} / ${partitionId}`;
const activeIds = (): number[] => brokers.value.filter((broker) => isActive(broker) && !isCordoned(broker)).map((broker) => broker.brokerId).filter((id) => !hasCordon(id));

/** The request that moves a partition to `replicas`. `null` cancels its move. */
const reassignment = ({ topicUUID, partitionId }: NamedPartition, replicas: number[] | null): Change =>
  ({ method: "POST", path: "/reassign_partition", body: { topicUUID, partitionId, replicas } });

const election = (electionType: "PREFERRED" | "UNCLEAN", partitions: NamedPartition[]): Change => ({
  method: "POST", path: "/elect_leaders",
  body: { electionType, partitions: partitions.map(({ topicUUID, partitionId }) => ({ topicUUID, partitionId })) },
});

export function electPreferred(partitions: NamedPartition[]): void {
  propose({
    title: partitions.length === 1 ? `Make broker ${partitions[0]!.replicas[0]} the leader of ${name(partitions[0]!)}?`
      : `Elect the preferred leaders of ${plural(partitions.length, "partition")}?`,
    effects: ["The first replica of a partition is its preferred leader. It is in sync, so no record is lost.",
      ...(partitions.length === ELECTIONS_MAX ? ["More partitions may be left afterwards. Repeat this for them."] : [])],
    verb: "Elect",
    needs: "write",
    change: election("PREFERRED", partitions),
  });
}

/** Shows the logs of the `running` replicas, and lets the user choose among several. */
async function electUnclean(partition: NamedPartition, running: number[], safe: string): Promise<void> {
  const { topicUUID, partitionId } = partition;
  const request = (query: string, leader?: number, offset?: number): Change =>
    ({ method: "POST", path: `/elect_unclean_leaders${query}`, body: { partitions: [{ topicUUID, partitionId, leader }], offset } });
  // If this fails, the dialog says that it knows no log.
  const plan: ElectionPlan | null = lacking("write") ? null : await change(request("?validateOnly=true"), newKey()).catch(() => null);
  const choice = plan?.partitions[0];
  const chooses = choice?.leader != null && running.length > 1;
  const isGuess = running.length > 1 && (choice?.guessed ?? true);
  propose({
    title: `Hold an unclean election for ${name(partition)}?`,
    warning: `Records may be lost for good, even acknowledged ones.${isGuess ? " The logs were not compared, so the leader is a guess." : ""}`,
    effects: [`Broker ${choice?.leader ?? running.join(" or ")} becomes the leader, although it is not in sync. Every record that it lacks is lost.`,
      ...(choice ? [`The logs: ${plain(choice.detail)}.`] : []), safe],
    fields: chooses ? [{ name: "leader", label: "The new leader", initial: `${choice.leader}`, pattern: running.join("|") }] : [],
    verb: "Elect and accept the loss",
    danger: true,
    needs: "write",
    change: chooses ? ({ leader }) => request("", Number(leader), plan!.offset) : election("UNCLEAN", [partition]),
    failure: (answer: Partial<ElectionPlan>) => answer.partitions?.find((it) => it.leader === null)?.detail,
  });
}

/** Offers the next step for a partition without a leader. */
export function repair(partition: NamedPartition): void {
  const running = runningReplicas(partition);
  const complete = completeReplicas(partition);
  const safe = !complete.length ? lastHope(partition)
    : `The safe repair is to bring back broker ${complete.join(" or ")}, which has all records. The partition then gets a leader by itself.`;
  if (running.length) return void electUnclean(partition, running, safe);
  move(partition, {
    title: `Begin ${name(partition)} again on other brokers?`,
    warning: "No replica is running. If you continue on other brokers, all records of the partition are lost.",
    effects: [safe, "If that is impossible, move the partition to running brokers. Then choose Repair again, to make one of them the leader."],
    initial: activeIds().slice(0, partition.replicas.length - partition.addingReplicas.length),
  });
}

export const repairable = ({ someLost, allLost }: RepairPlan): number => someLost + allLost;

export const lossOf = ({ someLost, allLost, internal }: RepairPlan): string => [
  allLost && `${plural(allLost, "partition")} will lose all records.`,
  someLost && `${plural(someLost, "partition")} may lose records, even acknowledged ones.`,
  internal && `This includes ${plural(internal, "partition")} of Kafka's internal topics, which store offsets and transactions.`,
].filter(Boolean).join(" ");

/** Repairs the offline partitions of the lost brokers `ids`. */
export function repairAll(ids: number[], plan: RepairPlan): void {
  propose({
    title: `Repair ${plural(repairable(plan), "partition")} of ${brokersTitle(ids)}?`,
    warning: lossOf(plan),
    effects: ["Each partition gets a leader on a running broker: the one with the newest log, if the nodes can ask the brokers. This cannot be undone, even if a lost broker returns.",
      ...(plan.guessed ? [`The logs of ${plural(plan.guessed, "partition")} cannot be compared, so the leader is a guess. To name it, repair that partition by itself.`] : []),
      "A partition that has changed since this plan is left alone."],
    fields: [{ name: "word", label: "Type “repair” to confirm", expected: "repair" }],
    verb: "Repair and accept the loss",
    danger: true,
    needs: "write",
    change: { method: "POST", path: "/repair_partitions", body: { brokers: ids, offset: plan.offset, onlyCompared: plan.guessed === 0 || undefined } },
    repeats: true,
  });
}

export function move(partition: NamedPartition, texts?: { title: string; warning: string; effects: string[]; initial: number[] }): void {
  const initial = texts?.initial ?? partition.replicas.filter((id) => !partition.removingReplicas.includes(id));
  propose({
    title: texts?.title ?? `Move ${name(partition)}?`,
    warning: texts?.warning,
    effects: [...texts?.effects ?? ["The new replicas copy the records. The old ones are removed when the new ones are in sync."],
      `Brokers that accept new replicas: ${list(activeIds()) || "none"}.`],
    fields: [{ name: "replicas", label: "Brokers, the preferred leader first", initial: initial.join(", "), pattern: " *[0-9]+([, ]+[0-9]+)* *" }],
    verb: "Move it",
    danger: texts !== undefined,
    needs: "write",
    change: ({ replicas }) => reassignment(partition, (replicas.match(/\d+/g) ?? []).map(Number)),
  });
}

export function cancelMove(partition: NamedPartition): void {
  propose({
    title: `Cancel the move of ${name(partition)}?`,
    effects: ["The partition keeps the replicas from before the move. The new replicas delete their copies.", "If the move belongs to a job, that job pauses."],
    verb: "Cancel the move",
    needs: "write",
    change: reassignment(partition, null),
  });
}
