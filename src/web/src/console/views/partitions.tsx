// The partitions of all topics. Those that need attention come first.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count } from "../../shared/format";
import { plain } from "../../shared/text";
import { SearchBox } from "../../shared/ui";
import { Tabs } from "../links";
import type { Filter } from "../partitions";
import { Heading, usePolled } from "../ui";
import { loadHealth } from "./health";
import { ElectPreferred, PartitionList, ReplicaLegend } from "./partition-list";

const tabs = [["", "All"], ["offline", "Offline"], ["under-replicated", "Under-replicated"], ["unbalanced", "Not on preferred leader"]] as const;

const kinds: Record<Filter, { path: string; none: string }> = {
  "": { path: "/get_partitions", none: "There are no partitions yet." },
  offline: { path: "/get_partitions?health=leaderless", none: "No partition is offline." },
  "under-replicated": { path: "/get_partitions?health=underReplicated", none: "No partition is under-replicated." },
  unbalanced: { path: "/get_partitions", none: "Each preferred leader leads already, or is not in sync." },
};

function Summary(): JSX.Element | null {
  const { value } = usePolled("health", 2_000, loadHealth);
  if (!value) return <>Looking for partitions that need attention …</>;
  if (!value.partitions) return null;
  if (!value.offline && !value.underReplicated) return <>Every partition has a leader, and none is under-replicated.</>;
  return (
    <>
      <strong class={value.offline ? "bad" : ""}>{count(value.offline)} offline</strong> and{" "}
      <strong>{count(value.underReplicated)} under-replicated</strong>, of {count(value.partitions)}.
    </>
  );
}

export function Partitions({ path: [filter] }: { path: string[] }): JSX.Element {
  const [text, setText] = useState("");
  const only = tabs.find(([id]) => id === filter)?.[0] ?? "";
  return (
    <>
      <Heading title="Partitions" path={kinds[only].path}><Summary /></Heading>
      <Tabs base="#/partitions" tabs={tabs} current={only} />
      <div class="tools">
        <SearchBox label="Topics that contain …" value={text} onInput={setText} />
        <ElectPreferred search={{ text }} />
        <ReplicaLegend />
      </div>
      <PartitionList search={{ only, text }} empty={text.trim() ? `No such partition in a topic that contains “${plain(text.trim())}”.` : kinds[only].none} />
    </>
  );
}
