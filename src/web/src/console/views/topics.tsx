// The list of topics, and the page of one topic.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count, list } from "../../shared/format";
import { plain } from "../../shared/text";
import { Badge, SearchBox, type Tone } from "../../shared/ui";
import { ApiError } from "../api";
import { isUnfinished, jobs } from "../jobs";
import { Tabs, TopicLink, topicPage } from "../links";
import { LongList } from "../list";
import { isProtected, mode } from "../mode";
import { Action } from "../operation";
import { createTopic, deleteTopic, growTopic, sizeOf, sizeRails } from "../operations/topics";
import { summarize, summarizeInTurn, type Summary } from "../summaries";
import { findTopics } from "../topics";
import { Failure, Heading, usePolled } from "../ui";
import { ConfigTable, loadConfigs } from "./configs";
import { History } from "./history";
import { JobPanels } from "./job";
import { ElectPreferred, PartitionList, ReplicaLegend } from "./partition-list";
import { PlanForm } from "./plan";

/** Protected names that the list of topics shows. */
const PATTERNS_MAX = 10;

const factor = ({ factors }: Summary): string => (factors.length > 1 ? `${factors[0]} to ${factors.at(-1)}` : String(factors[0] ?? "–"));

function Condition({ summary }: { summary: Summary }): JSX.Element {
  const { offline, belowMinIsr, underReplicated, moving, more, partitions } = summary;
  const counts: [number, Tone, string][] = [
    [offline, "bad", "offline"], [belowMinIsr, "bad", "below min ISR"], [underReplicated, "warn", "under-replicated"], [moving, "accent", "moving"],
  ];
  const badges = counts.filter(([n]) => n).map(([n, tone, text]) => <Badge tone={tone}>{count(n)}{more && "+"} {text}</Badge>);
  return <span class="badges">{badges.length ? badges : partitions ? <Badge tone="good">in sync</Badge> : <Badge>no partitions</Badge>}</span>;
}

/** The size and health of a topic in the list. Each visible row reads its own. */
function Glance({ name }: { name: string }): JSX.Element {
  const { value, error } = usePolled(name, 5_000, (stop) => summarizeInTurn(name, stop));
  if (!value || error) return <span class="soft">{error ? "unknown" : "…"}</span>;
  return (
    <span class="glance">
      <span>{sizeOf(value)}</span>
      <span>{value.partitions > 0 && `${factor(value)} ${factor(value) === "1" ? "replica" : "replicas"}`}</span>
      <Condition summary={value} />
    </span>
  );
}

function GuardRails(): JSX.Element | null {
  if (!mode.value) return null;
  const patterns = mode.value.rails.protectedTopics;
  const named = [...patterns.slice(0, PATTERNS_MAX).map(plain), ...(patterns.length > PATTERNS_MAX ? [`${count(patterns.length - PATTERNS_MAX)} more`] : [])];
  const rules = [...sizeRails(), ...(named.length ? [`These topics cannot be deleted: ${list(named)}.`] : [])];
  return <><strong>Guard rails:</strong> {rules.join(" ") || "none."} <code>yakt guard-rails</code> sets them.</>;
}

function TopicList(): JSX.Element {
  const [text, setText] = useState("");
  return (
    <>
      <Heading title="Topics" path="/get_topics"><GuardRails /></Heading>
      <div class="tools">
        <SearchBox label="Names that contain …" value={text} onInput={setText} />
        <Action class="primary" onClick={createTopic}>Create a topic</Action>
      </div>
      <LongList<string, string> label="Topics" layout="topics" wraps id={text.trim()} first="" load={(after, stop) => findTopics(text, after, stop)}
        head={["Topic", "Size and health"]} row={(name) => [<TopicLink name={name} />, <Glance name={name} />]}
        empty={text.trim() ? `No topic contains “${plain(text.trim())}”.` : "There are no topics yet."} />
    </>
  );
}

function Replication({ name, summary }: { name: string; summary: Summary }): JSX.Element {
  const [text, setText] = useState(String(summary.factors.at(-1) ?? 1));
  const changes = jobs().filter(({ topic }) => topic === name);
  const rail = mode.value?.rails.minReplicationFactor;
  // A topic that is already below the guard rail may still gain replicas.
  const min = Math.max(1, Math.min(rail ?? 1, summary.factors.at(-1) ?? 1));
  return (
    <>
      <p class="soft">A job adds or removes replicas, and the partitions stay available. {rail && `A guard rail forbids lowering the factor below ${rail}.`}</p>
      <JobPanels jobs={changes} />
      {!changes.some(isUnfinished) && (
        <PlanForm key={changes[0]?.id} goal={{ kind: "replicate", topic: name, replicationFactor: Number(text) }} verb="Plan the change" empty="No partition needs a move.">
          <label>Replication factor <input type="number" required min={min} value={text} onInput={(event) => setText(event.currentTarget.value)} /></label>
        </PlanForm>
      )}
    </>
  );
}

function Deletion({ name, summary }: { name: string; summary?: Summary }): JSX.Element {
  const { value: defaults } = usePolled("defaults", 10_000, (stop) => loadConfigs({ resourceType: "BROKER", resourceName: "" }, stop));
  if (isProtected(name)) return <span class="soft">A guard rail protects this topic from deletion.</span>;
  if (defaults?.some((config) => config.name === "delete.topic.enable" && config.value === "false")) {
    return <span class="soft">No topic can be deleted while <code>delete.topic.enable</code> is false.</span>;
  }
  return <Action class="risky" disabled={!summary} onClick={() => deleteTopic(name, summary!)}>Delete topic</Action>;
}

function TopicPage({ name, tab }: { name: string; tab: string }): JSX.Element {
  const { value, error } = usePolled(name, 2_000, (stop) => summarize(name, stop));
  const history = <History object={{ kind: "topic", name }} />;
  if (error instanceof ApiError && [400, 404].includes(error.problem.status)) {
    return <><Heading title={plain(name)}>There is no such topic. <a href="#/topics">Show all topics</a></Heading>{history}</>;
  }
  return (
    <>
      <Heading title={plain(name)} path={`/describe_topic/name:${encodeURIComponent(name)}`}>
        {!value ? "Loading …" : <>A topic with {sizeOf(value)}{value.partitions > 0 && `, and a replication factor of ${factor(value)}`}. <Condition summary={value} /></>}
      </Heading>
      <Failure error={error} />
      <div class="tools">
        <Action disabled={!value} onClick={() => growTopic(name, value!)}>Add partitions</Action>
        <ElectPreferred search={{ topic: name }} />
        <Deletion name={name} summary={value} />
      </div>
      <Tabs base={topicPage(name)} tabs={[["", "Partitions"], ["configs", "Configs"], ["replication", "Replication"], ["history", "History"]]} current={tab} />
      {tab === "configs" ? <ConfigTable resource={{ resourceType: "TOPIC", resourceName: name }} />
        : tab === "replication" ? value && <Replication name={name} summary={value} />
        : tab === "history" ? history
        : <><PartitionList search={{ topic: name }} empty="The topic has no partitions." /><ReplicaLegend /></>}
    </>
  );
}

export const Topics = ({ path: [name, tab = ""] }: { path: string[] }): JSX.Element =>
  (name === undefined ? <TopicList /> : <TopicPage key={name} name={name} tab={tab} />);
