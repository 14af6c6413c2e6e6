// The records of the metadata as they are written, and those of the last ten minutes.
//
// One row is one change, with all its records.
//
// The view keeps at most `KEPT_MAX` changes, and drops only changes older than the visible page. If
// there are none, it closes the stream until the user turns to a newer page.

import { useSignal } from "@preact/signals";
import { useEffect, useRef, useState } from "preact/hooks";
import { isRepetition } from "../../shared/describe";
import { plural, time } from "../../shared/format";
import { Choice, Icon, SearchBox } from "../../shared/ui";
import { source } from "../api";
import { loadBrokers } from "../brokers";
import { describeBatch, forgetRecords, learnTopics } from "../changes";
import { now, statuses } from "../cluster";
import { listen, type StreamEvent } from "../stream";
import { Curl } from "../ui";
import { ChangeRow, type Item } from "./change";

/** Changes that are kept. */
const KEPT_MAX = 2_000;
/** Fewer changes are kept if they have this many records. One change may have 10,000. */
const RECORDS_MAX = 50_000;
/** Changes on one page. */
const DRAWN_MAX = 300;
const RETRY_MS = 1_000;
const REFRESH_MS = 100;
const AGO_MAX_SECONDS = 600;
/** Delay before the slider's value applies, so that a held arrow key causes one request. */
const SETTLE_MS = 250;

const kinds = [
  ["", "Everything"], ["RegisterBrokerRecord", "Brokers"], ["TopicRecord,RemoveTopicRecord", "Topics"],
  ["PartitionRecord", "Partitions"], ["ConfigRecord,FeatureLevelRecord", "Configs"], ["ProducerIdsRecord,ProducerIdBlockRecord", "Producers"],
] as const;

const isAtCapacity = (items: Item[]): boolean =>
  items.length >= KEPT_MAX || (items.length > 0 && items.at(-1)!.recordsBefore - items[0]!.recordsBefore >= RECORDS_MAX);

const pathOf = (next: string | null, since: number, kind: string) => {
  // A full id contains the history, so a rebuilt cluster reports a gap.
  const parameters = new URLSearchParams({ fullIds: "true" });
  if (next === null) {
    parameters.set("since", since.toFixed(3));
    parameters.set("allowGap", "true");
  }
  if (kind) parameters.set("kinds", kind);
  const query = `?${parameters}`.replaceAll("%2C", ",");
  return `/watch/${next ?? 0}${query}`;
};

/** A slider for any second of the last ten minutes. Calls `onChange` after its release. */
function StartSlider({ onChange }: { onChange: (ago: number) => void }) {
  const [ago, setAgo] = useState(AGO_MAX_SECONDS);
  const timer = useRef(0);
  useEffect(() => () => clearTimeout(timer.current), []);
  const text = ago ? `${Math.floor(ago / 60)} min ${ago % 60} s ago` : "now";
  return (
    <label class="start">
      From
      <input class="scrubber" type="range" min={-AGO_MAX_SECONDS} max={0} value={-ago} aria-valuetext={text}
        onInput={(event) => { clearTimeout(timer.current); setAgo(-event.currentTarget.valueAsNumber); }}
        onChange={(event) => { timer.current = setTimeout(onChange, SETTLE_MS, -event.currentTarget.valueAsNumber); }} />
      <span aria-hidden="true">{text}</span>
    </label>
  );
}

export function Records() {
  const [kind, setKind] = useState<string>("");
  // A new object restarts the stream, even with the same time.
  const [start, setStart] = useState({ since: now() / 1_000 - AGO_MAX_SECONDS });
  // The page begins at this offset. With `null`, it follows the newest changes.
  const anchor = useSignal<number | null>(null);
  const [text, setText] = useState("");
  const [live, setLive] = useState(true);
  const [items, setItems] = useState<Item[]>([]);
  const [connected, setConnected] = useState(false);
  const [hasGap, setHasGap] = useState(false);
  const [open, setOpen] = useState<number | null>(null);
  const kept = useRef<Item[]>([]);
  const isFull = (items: Item[]) => isAtCapacity(items) && items[0]!.offset >= (anchor.value ?? Infinity);

  useEffect(() => {
    let [disconnect, timer, closed, next]: [(() => void) | null, number, boolean, string | null] = [null, 0, false, null];
    kept.current = [];
    forgetRecords();
    setLive(true);
    setHasGap(false);
    setItems([]);
    let work = loadBrokers().then(() => {}, () => {});
    // Closes the stream, and opens it again after the batches that have already arrived.
    const suspend = () => {
      if (!disconnect) return;
      disconnect();
      disconnect = null;
      clearTimeout(timer);
      work = work.then(connect);
    };
    let recordsBefore = 0;
    const keep = async ({ offset, term, records: all }: Pick<Item, "offset" | "term" | "records">) => {
      const records = all.filter((record) => !isRepetition(record));
      if (!records.length) return;
      await learnTopics(records);
      while (!closed && isAtCapacity(kept.current)) {
        if (!isFull(kept.current)) { kept.current.shift(); continue; }
        suspend();
        await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
      }
      if (closed) return;
      kept.current.push({ offset, term, records, recordsBefore, ...describeBatch(records) });
      recordsBefore += records.length;
    };
    const again = () => { disconnect?.(); disconnect = null; setConnected(false); clearTimeout(timer); timer = setTimeout(connect, RETRY_MS); };
    const onEvent = ({ name, data, id }: StreamEvent) => {
      if (name === "batch" || name === "ready") next = id ?? null;
      // One batch after another, because the words depend on the order.
      if (name === "batch") work = work.then(() => keep(JSON.parse(data)));
      // The node no longer has the changes after `next`. The objects that it sends instead are not changes.
      if (name === "ready") setHasGap(true);
      if (name === "end") again();
    };
    const connect = () => {
      if (!closed) disconnect = listen(source.value, pathOf(next, start.since, kind), { onOpen: () => setConnected(true), onEvent, onEnd: again });
    };
    // The source changes when its node falls silent, long before the stream itself would end.
    const unfollow = source.subscribe(() => { if (disconnect) again(); });
    connect();
    return () => { closed = true; unfollow(); disconnect?.(); clearTimeout(timer); };
  }, [kind, start]);

  // Many changes are drawn together. While the view is paused, they wait.
  useEffect(() => {
    if (!live) return;
    const timer = setInterval(() => {
      setItems((items) => (items.at(-1) === kept.current.at(-1) ? items : [...kept.current]));
    }, REFRESH_MS);
    return () => clearInterval(timer);
  }, [live]);

  const wanted = text.trim().toLowerCase();
  const shown = wanted ? items.filter((item) => [item.text, ...item.texts].some((text) => text.toLowerCase().includes(wanted))) : items;
  const from = anchor.value;
  const first = from === null ? Math.max(0, shown.length - DRAWN_MAX) : shown.filter((item) => item.offset < from).length;
  const page = shown.slice(first, first + DRAWN_MAX).reverse();
  // Without a further match among the kept changes, the next page begins after them.
  const newer = shown[first + DRAWN_MAX]?.offset ?? (isFull(items) ? items.at(-1)!.offset + 1 : null);
  const mayHaveDropped = isAtCapacity(items) || (items[0]?.recordsBefore ?? 0) > 0;
  const showOldest = () => { anchor.value = 0; if (mayHaveDropped) setStart({ ...start }); };
  // Another filter may match changes before the present page.
  const rewind = () => { if (from !== null) showOldest(); };
  return (
    <>
      <p class="soft">
        {shown.length > 0 && `${plural(shown.length, "change")} since ${time(start.since * 1_000)}. `}
        {hasGap && "Some are missing, because the node no longer had them. "}
        {mayHaveDropped && "The view keeps only this many at a time. "}
        {!live ? "Paused. New ones wait until you continue." : newer !== null ? "More follow on newer pages."
          : connected && statuses.value.size > 0 ? "New ones appear at the top." : "Waiting for a node to answer …"}{" "}
        A node drops records early after a large change. The <a href="#/changes">history</a> still lists that change.
      </p>
      <div class="tools">
        <button onClick={() => setLive(!live)}><Icon name={live ? "Pause" : "Play"} /> {live ? "Pause" : "Continue"}</button>
        <Choice label="Kind of changes" options={kinds} value={kind} onChange={(kind) => { rewind(); setKind(kind); }} />
        <StartSlider onChange={(ago) => { anchor.value = ago ? 0 : null; setStart({ since: now() / 1_000 - ago }); }} />
        <SearchBox label="Changes that mention …" value={text} onInput={(text) => { rewind(); setText(text); }} />
      </div>
      {(shown.length > page.length || mayHaveDropped || from !== null) && (
        <div class="tools" role="group" aria-label="Pages of changes">
          <button onClick={showOldest}>Oldest</button>
          <button disabled={first === 0} onClick={() => { anchor.value = shown[Math.max(0, first - DRAWN_MAX)]!.offset; }}>Older</button>
          <button disabled={newer === null} onClick={() => { anchor.value = newer; }}>Newer</button>
          <button disabled={from === null} onClick={() => { anchor.value = null; }}>Newest</button>
        </div>
      )}
      {page.length === 0 ? <p class="empty">{from === null ? "No such record has arrived" : "No such record is on this page"}.</p> : (
        <ol class="changes">
          {page.map((item) => (
            <ChangeRow key={item.offset} item={item} wanted={wanted} isOpen={open === item.offset} onToggle={() => setOpen(open === item.offset ? null : item.offset)} />
          ))}
        </ol>
      )}
      <Curl path={pathOf(null, start.since, kind)} />
    </>
  );
}
