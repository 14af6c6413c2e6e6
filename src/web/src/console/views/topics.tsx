// The list of topics, and the page of one topic.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count } from "../../shared/format";
import { plain } from "../../shared/text";
import { Badge, SearchBox, type Tone } from "../../shared/ui";
import { ApiError } from "../api";
import { Tabs, TopicLink, topicPage } from "../links";
import { LongList } from "../list";
import { createTopic, deleteTopic, growTopic, sizeOf } from "../operations/topics";
import { summarize, summarizeInTurn, type Summary } from "../summaries";
import { findTopics } from "../topics";
import { Failure, Heading, usePolled } from "../ui";
import { ConfigTable } from "./configs";
import { ElectPreferred, PartitionList, ReplicaLegend } from "./partition-list";

const factor = ({ factors }: Summary): string => (factors.length > 1 ? `${factors[0]} to ${factors.at(-1)}` : String(factors[0] ?? "–"));

function Condition({ summary }: { summary: Summary }): JSX.Element {
  const { offline, underReplicated, moving, more, partitions } = summary;
  const counts: [number, Tone, string][] = [[offline, "bad", "offline"], [underReplicated, "warn", "under-replicated"], [moving, "accent", "moving"]];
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

function TopicList(): JSX.Element {
  const [text, setText] = useState("");
  return (
    <>
      <Heading title="Topics" path="/get_topics" />
      <div class="tools">
        <SearchBox label="Names that contain …" value={text} onInput={setText} />
        <button class="primary" onClick={createTopic}>Create a topic</button>
      </div>
      <LongList<string, string> label="Topics" layout="topics" wraps id={text.trim()} first="" load={(after, stop) => findTopics(text, after, stop)}
        head={["Topic", "Size and health"]} row={(name) => [<TopicLink name={name} />, <Glance name={name} />]}
        empty={text.trim() ? `No topic contains “${plain(text.trim())}”.` : "There are no topics yet."} />
    </>
  );
}

function TopicPage({ name, tab }: { name: string; tab: string }): JSX.Element {
  const { value, error } = usePolled(name, 2_000, (stop) => summarize(name, stop));
  if (error instanceof ApiError && [400, 404].includes(error.problem.status)) {
    return <Heading title={plain(name)}>There is no such topic. <a href="#/topics">Show all topics</a></Heading>;
  }
  return (
    <>
      <Heading title={plain(name)} path={`/describe_topic/${encodeURIComponent(name)}`}>
        {!value ? "Loading …" : <>A topic with {sizeOf(value)}{value.partitions > 0 && `, and a replication factor of ${factor(value)}`}. <Condition summary={value} /></>}
      </Heading>
      <Failure error={error} />
      <div class="tools">
        <button disabled={!value} onClick={() => growTopic(name, value!)}>Add partitions</button>
        <ElectPreferred search={{ topic: name }} />
        <button class="risky" disabled={!value} onClick={() => deleteTopic(name, value!)}>Delete topic</button>
      </div>
      <Tabs base={topicPage(name)} tabs={[["", "Partitions"], ["configs", "Configs"]]} current={tab} />
      {tab === "configs" ? <ConfigTable resource={{ resourceType: "TOPIC", resourceName: name }} /> : (
        <>
          <PartitionList search={{ topic: name }} empty="The topic has no partitions." />
          <ReplicaLegend />
        </>
      )}
    </>
  );
}

export const Topics = ({ path: [name, tab = ""] }: { path: string[] }): JSX.Element =>
  (name === undefined ? <TopicList /> : <TopicPage key={name} name={name} tab={tab} />);
