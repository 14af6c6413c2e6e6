// The health of the whole cluster, with links to the objects that need attention.

import type { ComponentChildren, JSX } from "preact";
import { count, duration, list, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { Icon, type Tone } from "../../shared/ui";
import { best, lanes, members, reign, statuses } from "../cluster";
import { brokerPage, PartitionName } from "../links";
import { loadHealth } from "../mode";
import { firstPartitions } from "../partitions";
import { HAS_METADATA } from "../service";
import type { ClusterHealth, Member, Migration } from "../types";
import { Failure, usePolled } from "../ui";
import { Warnings } from "./warnings";

/** Objects that a tile links to. */
const NAMED_MAX = 3;

/** The only kind of problem that exists outside Kafka mode. */
const BLOCKED_JOB = "blocked_job";

/** Whether a node is down. Behind a proxy, the page reaches only one node, and relies on the leader for the others. */
function isDown({ id, unreachable }: Member): boolean {
  if (unreachable && id !== best.value?.leader) return true;
  return !statuses.value.has(id) && lanes.value.get(id)?.spans.at(-1)?.state === "lost";
}

function Tile(props: { title: string; href?: string; tone: Tone; value: number | undefined; of?: number; children?: ComponentChildren }): JSX.Element {
  return (
    <li class={`tile ${props.value ? props.tone : ""}`}>
      {props.href ? <a class="title" href={props.href}>{props.title}</a> : <span class="title">{props.title}</span>}
      <span class="figure">{props.value === undefined ? "–" : count(props.value)}{props.of !== undefined && <small> of {count(props.of)}</small>}</span>
      <span class="objects">{props.children}</span>
    </li>
  );
}

/** The problems in words, the worst first. */
function problemsOf(health: ClusterHealth | undefined, down: Member[], troubled: number): string[] {
  const some = (n: number | undefined, noun: string, state: string): string => (n ? `${plural(n, noun)} ${n === 1 ? "is" : "are"} ${state}` : "");
  const blocked = health?.problems?.filter(({ kind }) => kind === BLOCKED_JOB).length ?? 0;
  const ofKafka = (health?.problems?.length ?? 0) - blocked;
  return [
    reign.value?.ended != null || best.value?.leader === null ? "The cluster has no leader" : "",
    some(health?.offline, "partition", "offline"),
    some(health?.belowMinIsr, "partition", "below the minimum ISR"),
    some(down.length, "node", "down"),
    some(health?.fencedBrokers.length, "broker", "fenced"),
    some(blocked, "job", "blocked"),
    ofKafka ? `Kafka mode has ${plural(ofKafka, "problem")}` : "",
    some(health?.underReplicated, "partition", "under-replicated"),
    troubled ? `${plural(troubled, "node")} ${troubled === 1 ? "reports" : "report"} a problem` : "",
  ].filter(Boolean);
}

/** Says who controls the cluster, unless YAKt does. A freeze is among the problems. */
function Phase({ phase, endOffset, lag, behindMs, setback }: Migration): JSX.Element | null {
  if (phase === "leading" || phase === "frozen") return null;
  if (phase !== "shadow") return <p><strong>A {phase === "returning" ? "handback" : "takeover"} is under way.</strong> Its phase is {phase}.</p>;
  return (
    <p>
      <strong>This is a shadow of Kafka's controllers.</strong> It accepts no changes. It is at offset {count(endOffset)}, and its lag is{" "}
      {lag === null ? "unknown" : plural(lag, "record")}.{behindMs !== null && ` It was last current ${duration(behindMs)} ago.`}
      {setback && ` The last takeover fell back: ${plain(setback)}`}
    </p>
  );
}

async function loadMetadata(stop: AbortSignal) {
  const health = await loadHealth(stop);
  return { health, offline: health.offline ? await firstPartitions({ only: "offline" }, Math.min(NAMED_MAX, health.offline), stop) : [] };
}

function MetadataTiles({ health, offline }: Partial<Awaited<ReturnType<typeof loadMetadata>>>): JSX.Element {
  const fenced = health?.fencedBrokers ?? [];
  return (
    <>
      <Tile title="Fenced brokers" href="#/brokers" tone="bad" value={health && fenced.length} of={health?.brokers}>
        {fenced.slice(0, NAMED_MAX).map((id) => <a href={brokerPage(id)}>Broker {id}</a>)}{fenced.length > NAMED_MAX && "…"}
      </Tile>
      <Tile title="Offline partitions" href="#/partitions/offline" tone="bad" value={health?.offline}>
        {offline?.map((partition) => <PartitionName topic={partition.topic} id={partition.partitionId} />)}{(health?.offline ?? 0) > NAMED_MAX && "…"}
      </Tile>
      <Tile title="Below minimum ISR" href="#/partitions/below-min-isr" tone="bad" value={health?.belowMinIsr}>
        {health?.belowMinIsr ? "Writes are refused" : health?.assumedMinIsr !== undefined && <span class="soft">if the default is {health.assumedMinIsr}</span>}
      </Tile>
      <Tile title="Under-replicated" href="#/partitions/under-replicated" tone="warn" value={health?.underReplicated} />
      <Tile title="Leader not preferred" href="#/partitions/unbalanced" tone="plain" value={health?.unbalanced} />
      <Tile title="Moves" href="#/moves" tone="accent" value={health?.moving} />
    </>
  );
}

export function Health(): JSX.Element {
  const { value, error } = usePolled("health", 1_000, async (stop) => (HAS_METADATA ? loadMetadata(stop) : undefined));
  const health = value?.health;
  const down = members.value.filter(isDown);
  // Only the leader knows about the nodes that the page cannot reach.
  const unseen = best.value?.leader === best.value?.node ? 0
    : members.value.filter((node) => !isDown(node) && lanes.value.get(node.id)?.spans.at(-1)?.state === "unseen").length;
  const troubled = [...statuses.value.values()].filter(({ problems }) => problems?.length).sort((a, b) => a.node - b.node);
  const warned = [...statuses.value.values()].filter(({ warnings }) => warnings?.length).sort((a, b) => a.node - b.node);
  const [worst, ...others] = problemsOf(health, down, troubled.length);
  const isKnown = (health || !HAS_METADATA) && !error && best.value;
  const tone = worst || error ? "bad" : isKnown ? "good" : "";
  return (
    <section class="health" data-tone={tone} aria-label="Health">
      <header class="heading">
        <div role="status">
          <h1 class={tone}>
            {tone && <Icon name={tone === "bad" ? "TriangleAlert" : "Check"} />}{" "}
            {worst ?? (error ? "The health is unknown" : isKnown ? "The cluster is healthy" : "Checking the cluster …")}
          </h1>
          <p>
            {others.length > 0 && <strong>Also, {list(others)}. </strong>}
            {health && <>The cluster has <a href="#/brokers">{plural(health.brokers, "broker")}</a>, <a href="#/topics">{plural(health.topics, "topic")}</a> and{" "}
              <a href="#/partitions">{plural(health.partitions, "partition")}</a>.</>}
          </p>
          {health?.migration && <Phase {...health.migration} />}
          {health?.problems?.map(({ kind, message }) => <p><strong>{kind === BLOCKED_JOB ? <a href="#/moves">Jobs</a> : "Kafka"}:</strong> {plain(message)}</p>)}
          {troubled.flatMap(({ node, problems }) => problems?.map((problem) => <p><strong>Node {node}:</strong> {problem}</p>))}
          <Warnings all={health?.warnings} />
          {warned.flatMap(({ node, warnings }) => warnings?.map((warning) => <p><strong>Warning, node {node}:</strong> {warning}</p>))}
        </div>
      </header>
      <Failure error={error} />
      <ul class="tiles">
        <Tile title="Nodes down" tone="bad" value={best.value ? down.length : undefined} of={members.value.length}>
          {down.map(({ id }) => (
            <a href="#/cluster" onClick={() => document.querySelector(`tr[data-node="${id}"]`)?.scrollIntoView({ block: "center" })}>Node {id}</a>
          ))}
          {unseen > 0 && <span>{unseen} not visible from here</span>}
        </Tile>
        {HAS_METADATA && <MetadataTiles health={health} offline={value?.offline} />}
      </ul>
    </section>
  );
}
