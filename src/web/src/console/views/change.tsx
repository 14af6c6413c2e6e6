// One change in the list of changes. It opens to show its records.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count, plural, timeAndMillis } from "../../shared/format";
import type { Envelope } from "../../shared/records";
import { asciiJson } from "../../shared/text";
import { Icon } from "../../shared/ui";

/** Records that an open change shows at first, and adds on request. */
const RECORDS_STEP = 200;

export interface Item {
  offset: number;
  term: number | null;
  /** The whole change in words. */
  text: string;
  records: Envelope[];
  /** Each record in words. */
  texts: string[];
  /** The number of records that the view received before this change. */
  recordsBefore: number;
}

const Json = ({ record }: { record: Envelope }): JSX.Element => <pre tabIndex={0}>{asciiJson(record, 2)}</pre>;

function Records({ item, wanted }: { item: Item; wanted: string }): JSX.Element {
  const [limit, setLimit] = useState(RECORDS_STEP);
  const rank = (record: Envelope): number => Number(record.name === "PartitionRecord");
  // The cause comes before its effects on partitions, although the log may have it last.
  const all = item.records.map((record, i) => ({ record, text: item.texts[i]! })).sort((a, b) => rank(a.record) - rank(b.record));
  // A search that found the change by some of its records shows only those.
  const shown = item.text.toLowerCase().includes(wanted) ? all : all.filter(({ text }) => text.toLowerCase().includes(wanted));
  return (
    <div class="record">
      <p class="soft">{plural(all.length, "record")} at offset {count(item.offset)}{item.term !== null && `, written in term ${item.term}`}.</p>
      {all.length === 1 ? <Json record={item.records[0]!} />
        : shown.slice(0, limit).map(({ record, text }) => <details><summary>{text}</summary><Json record={record} /></details>)}
      {shown.length > limit && <button class="quiet" onClick={() => setLimit(limit + RECORDS_STEP)}>Show more</button>}
    </div>
  );
}

export function ChangeRow({ item, wanted, isOpen, onToggle }: { item: Item; wanted: string; isOpen: boolean; onToggle: () => void }): JSX.Element {
  return (
    <li data-name={item.records[0]!.name}>
      <button class="change" aria-expanded={isOpen} onClick={onToggle}>
        <time>{timeAndMillis(item.records[0]!.timestamp * 1_000)}</time>
        <span>{item.text}</span>
        <small>{item.records.length > 1 && plural(item.records.length, "record")}</small>
        <Icon name={isOpen ? "ChevronDown" : "ChevronRight"} />
      </button>
      {isOpen && <Records item={item} wanted={wanted} />}
    </li>
  );
}
