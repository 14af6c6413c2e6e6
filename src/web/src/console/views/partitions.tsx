// The partitions of all topics. Those that need attention come first.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count } from "../../shared/format";
import { plain } from "../../shared/text";
import { SearchBox } from "../../shared/ui";
import { brokerPage, Tabs } from "../links";
import { isInControl, loadHealth } from "../mode";
import type { Filter } from "../partitions";
import type { ClusterHealth } from "../types";
import { Heading, usePolled } from "../ui";
import { ElectPreferred, PartitionList, ReplicaLegend } from "./partition-list";

const tabs = [["", "All"], ["offline", "Offline"], ["below-min-isr", "Below minimum ISR"], ["under-replicated", "Under-replicated"], ["unbalanced", "Leader not preferred"]] as const;

const kinds: Record<Filter, { path: string; none: string }> = {
  "": { path: "/get_partitions", none: "There are no partitions yet." },
  offline: { path: "/get_partitions?health=leaderless", none: "No partition is offline." },
  "below-min-isr": { path: "/get_partitions?health=belowMinIsr", none: "No partition is below its minimum ISR." },
  "under-replicated": { path: "/get_partitions?health=underReplicated", none: "No partition is under-replicated." },
  unbalanced: { path: "/get_partitions", none: "Each preferred leader leads already, or is not in sync." },
};

function Summary({ value }: { value?: ClusterHealth }): JSX.Element | null {
  if (!value) return <>Looking for partitions that need attention …</>;
  if (!value.partitions) return null;
  if (!value.offline && !value.belowMinIsr && !value.underReplicated) return <>Every partition has a leader, and none is under-replicated.</>;
  return (
    <>
      <strong class={value.offline ? "bad" : ""}>{count(value.offline)} offline</strong>,{" "}
      <strong class={value.belowMinIsr ? "bad" : ""}>{count(value.belowMinIsr ?? 0)} below the minimum ISR</strong> and{" "}
      <strong>{count(value.underReplicated)} under-replicated</strong>, of {count(value.partitions)}.
    </>
  );
}

function Advice({ only, health: { offline, fencedBrokers, assumedMinIsr } }: { only: Filter; health: ClusterHealth }): JSX.Element | null {
  if (only === "below-min-isr") {
    return (
      <p class="soft">
        These partitions have a leader, but refuse writes with <code>acks=all</code>.{" "}
        {assumedMinIsr !== undefined && <>The cluster stores no default for <code>min.insync.replicas</code>, and assumes {assumedMinIsr}. A broker's file may set more.</>}
      </p>
    );
  }
  if (only !== "offline" || !offline || !fencedBrokers.length || !isInControl()) return null;
  return <p>If a broker is lost for good, repair all its partitions together: {fencedBrokers.map((id, i) => <>{i > 0 && ", "}<a href={`${brokerPage(id)}/repair`}>broker {id}</a></>)}.</p>;
}

export function Partitions({ path: [filter] }: { path: string[] }): JSX.Element {
  const [text, setText] = useState("");
  const { value: health } = usePolled("health", 2_000, loadHealth);
  const only = tabs.find(([id]) => id === filter)?.[0] ?? "";
  return (
    <>
      <Heading title="Partitions" path={kinds[only].path}><Summary value={health} /></Heading>
      <Tabs base="#/partitions" tabs={tabs} current={only} />
      {health && <Advice only={only} health={health} />}
      <div class="tools">
        <SearchBox label="Topics that contain …" value={text} onInput={setText} />
        <ElectPreferred search={{ text }} />
        <ReplicaLegend />
      </div>
      <PartitionList search={{ only, text }} empty={text.trim() ? `No such partition in a topic that contains “${plain(text.trim())}”.` : kinds[only].none} />
    </>
  );
}
