// The cluster's history: who changed what, when, and from which value.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { date, plural } from "../../shared/format";
import { Choice, SearchBox } from "../../shared/ui";
import { ApiError, get } from "../api";
import { mode } from "../mode";
import { lacking } from "../session";
import type { HistoryPage } from "../types";
import { Curl, Failure, usePolled } from "../ui";
import { Entry } from "./history-entry";

/** Longest wait for a list that the leader confirms. The history matters most during an outage. */
const CONFIRMATION_MS = 2_000;

const kinds = [["", "Everything"], ["topic", "Topics"], ["broker", "Brokers"], ["job", "Jobs"], ["cluster", "Cluster"]] as const;

type Filter = Record<"kind" | "name" | "caller" | "routine", string>;

interface Read extends HistoryPage {
  isStale?: boolean;
}

const pathOf = (query: Record<string, string>): string => {
  const text = String(new URLSearchParams(Object.entries(query).map(([name, value]) => [name, value.trim()]).filter(([, value]) => value)));
  return `/get_history${text && "?"}${text}`;
};

/** The read is linearizable, so that a node without contact to the others does not look like an idle cluster. */
async function load(query: Record<string, string>, stop: AbortSignal): Promise<Read> {
  try {
    return await get(pathOf(query), AbortSignal.any([stop, AbortSignal.timeout(CONFIRMATION_MS)]));
  } catch (error) {
    if (error instanceof ApiError && error.problem.status < 500) throw error;
    return { ...await get<HistoryPage>(pathOf({ ...query, consistency: "stale" }), stop), isStale: true };
  }
}

function Notes({ page: { isStale } }: { page: Read }): JSX.Element {
  const gap = mode.value?.phase === "shadow" && "The history does not contain the changes that Kafka's controllers make.";
  return (
    <>
      {gap && <p class="obstacles">{gap} The <a href="#/changes/records">records</a> show the last ten minutes.</p>}
      {isStale && <p class="obstacles" role="status">No leader confirms this list, so newer changes may be missing.</p>}
    </>
  );
}

/** The whole history, or that of one `object`. */
export function History({ object }: { object?: Pick<Filter, "kind" | "name"> }): JSX.Element {
  const [filter, setFilter] = useState<Filter>({ kind: "", name: "", caller: "", routine: "", ...object });
  // The cursor of each page that the user has turned to.
  const [turns, setTurns] = useState<number[]>([]);
  const narrow = (part: Partial<Filter>): void => { setFilter({ ...filter, ...part }); setTurns([]); };
  const query = { ...filter, before: String(turns.at(-1) ?? "") };
  const { value: page, error } = usePolled(pathOf(query), 1_000, (stop) => load(query, stop));
  return (
    <>
      <div class="tools">
        {!object && <Choice<string> label="Kind of objects" options={kinds} value={filter.kind} onChange={(kind) => narrow({ kind })} />}
        {!object && <SearchBox label="Whole name or id" value={filter.name} onInput={(name) => narrow({ name })} />}
        {!lacking("admin") && <SearchBox label="Caller" value={filter.caller} onInput={(caller) => narrow({ caller })} />}
        <label class="check" title="Changes of in-sync replicas, producer ids, the moves of jobs, and automatic elections">
          <input type="checkbox" checked={filter.routine !== ""} onChange={() => narrow({ routine: filter.routine ? "" : "true" })} /> Routine changes
        </label>
      </div>
      <Failure error={error} silence="No node answers, so newer changes may be missing. The page tries again." />
      {page && <Notes page={page} />}
      {!page ? !error && <p class="empty">Loading …</p>
        : page.entries.length ? <ol class="changes">{page.entries.map((entry) => <Entry key={entry.id} entry={entry} />)}</ol>
        : <p class="empty">The history has no such change.</p>}
      {page?.next === null && page.completeSince !== null && <p class="soft note">The history has dropped changes up to {date(page.completeSince * 1_000)}.</p>}
      {(turns.length > 0 || page?.next != null) && (
        <div class="tools note" role="group" aria-label="Pages of changes">
          <button disabled={page?.next == null} onClick={() => setTurns([...turns, page!.next!])}>Older</button>
          <button disabled={!turns.length} onClick={() => setTurns(turns.slice(0, -1))}>Newer</button>
          <button disabled={!turns.length} onClick={() => setTurns([])}>Newest</button>
          {page && <span class="soft">Page {turns.length + 1} has {plural(page.entries.length, "change")}.</span>}
        </div>
      )}
      <Curl path={pathOf(query)} />
    </>
  );
}
