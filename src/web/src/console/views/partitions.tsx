// The partitions of all topics. Those that need attention come first.

import { signal } from "@preact/signals";
import { count } from "../../shared/format";
import type { Partition } from "../../shared/records";
import { Badge, SearchBox, type Tone } from "../../shared/ui";
import { get } from "../api";
import { brokerName, brokers, isActive, loadBrokers } from "../brokers";
import { LongList, PAGE_ROWS, type Page } from "../list";
import type { Lists } from "../types";
import { Heading, usePolled } from "../ui";

/** The order of the list. */
const HEALTH = ["leaderless", "underReplicated", "healthy"] as const;

interface Cursor {
  health: number;
  after?: string;
}

interface Row extends Partition {
  topic: string;
  changed: number;
}

const search = signal("");
/** The topic whose partitions the reader chose in the list. */
const chosen = signal("");

function query(prefix: string, health?: string, after?: string, limit?: number) {
  const parameters = new URLSearchParams();
  if (health) parameters.set("health", health);
  if (limit) parameters.set("limit", String(limit));
  if (prefix) parameters.set("prefix", prefix);
  if (after) parameters.set("after", after);
  return `/get_partitions${parameters.size ? `?${parameters}` : ""}`;
}

async function load(prefix: string, { health, after }: Cursor, stop: AbortSignal): Promise<Page<Row, Cursor>> {
  const answer = await get<Lists>(`${query(prefix, HEALTH[health]!, after, PAGE_ROWS)}&consistency=stale`, stop);
  const names = new Map(answer.records.TopicRecord!.map(({ fields }) => [fields.topicUUID, fields.name]));
  const rows = answer.records.PartitionRecord!.map(({ fields, timestamp }) => ({
    ...fields, topic: names.get(fields.topicUUID) ?? fields.topicUUID, changed: timestamp * 1_000,
  }));
  const next = answer.next ? { health, after: String(answer.next) } : health + 1 < HEALTH.length ? { health: health + 1 } : null;
  return { rows, next };
}

function condition(partition: Partition): [Tone, string, string] {
  const running = partition.replicas.filter((id) => isActive(brokers.value.find((broker) => broker.brokerId === id)));
  if (!partition.leader && !running.length) return ["bad", "offline", "None of its brokers is running."];
  if (!partition.leader) {
    return ["bad", "no leader", `Broker ${partition.ISR.join(", ")} has all data, and is not running. The others may lack records.`];
  }
  if (partition.ISR.length < partition.replicas.length) return ["warn", "under-replicated", "Some replicas are not in sync."];
  if (partition.addingReplicas.length || partition.removingReplicas.length) return ["accent", "moving", "The partition moves to other brokers."];
  return ["good", "in sync", "All replicas have all records."];
}

function cells(row: Row) {
  const [tone, text, meaning] = condition(row);
  return [
    <span title={meaning}><Badge tone={tone}>{text}</Badge></span>,
    <span><a href="#/partitions" onClick={() => { search.value = chosen.value = row.topic; }}>{row.topic}</a><span class="soft"> / {row.partitionId}</span></span>,
    row.leader ? brokerName(row.leader) : <span class="bad">none</span>,
    <span class="replicas">
      {row.replicas.map((id) => (
        <span class={row.ISR.includes(id) ? "" : "behind"} title={row.ISR.includes(id) ? `Broker ${id} is in sync` : `Broker ${id} is not in sync`}>{id}</span>
      ))}
    </span>,
    count(row.leaderEpoch),
    count(row.partitionEpoch),
  ];
}

function Summary() {
  const { value } = usePolled("summary", 5_000, async (stop) => {
    await loadBrokers(stop);
    const found = HEALTH.map((health) => get<Lists>(`${query("", health, undefined, health === "healthy" ? 1 : 1_000)}&consistency=stale`, stop));
    return (await Promise.all(found)).map((answer) => ({ size: answer.records.PartitionRecord!.length, more: answer.next !== undefined }));
  });
  if (!value) return <>Looking for partitions that need attention …</>;
  if (value.every(({ size, more }) => !size && !more)) return null;
  const [leaderless, behind] = value as [typeof value[0], typeof value[0]];
  const some = ({ size, more }: typeof leaderless) => `${count(size)}${more ? " or more" : ""}`;
  if (!leaderless.size && !behind.size && !behind.more) return <>Every partition has a leader, and all replicas are in sync.</>;
  return (
    <>
      <strong class={leaderless.size ? "bad" : ""}>{some(leaderless)}</strong> without a leader,{" "}
      <strong>{some(behind)}</strong> with replicas that are not in sync.
    </>
  );
}

export function Partitions() {
  const prefix = search.value.trim();
  return (
    <>
      <Heading title="Topics and partitions" path={query(prefix)}><Summary /></Heading>
      <div class="tools">
        <SearchBox label="Topics that begin with …" value={search.value} onInput={(text) => { search.value = text; }} />
        {prefix && prefix === chosen.value && <a href={`#/configs/TOPIC/${encodeURIComponent(prefix)}`}>Configs of {prefix}</a>}
        <span class="replicas soft"><span class="behind">id</span> replica that is not in sync</span>
      </div>
      <LongList<Row, Cursor>
        label="Partitions" layout="partitions" id={prefix} first={{ health: 0 }} load={(from, stop) => load(prefix, from, stop)}
        head={["State", "Topic / partition", "Leader", "Replicas", "Leader epoch", "Epoch"]} row={cells}
        empty={prefix ? `No topic with partitions begins with “${prefix}”.`
          : <>There are no partitions yet. Topics without partitions are not listed here, but under <a href="#/configs/TOPIC">Configs</a>.</>} />
    </>
  );
}
