// The steps in the visible time as a table, and the choice of the steps.

import type { Signal } from "@preact/signals";
import { count, plural } from "../shared/format";
import { Rows } from "../shared/rows";
import { SearchBox } from "../shared/ui";
import { countUntil, seconds } from "./recording";
import { current, eventKinds, filter, goTo, hiddenKinds, show, steps, view } from "./steps";

/** A button that adds `kind` to a set, or removes it. `isIn` is whether the set has the chosen kinds. */
export function Chip({ kind, set, isIn, children }: { kind: string; set: Signal<ReadonlySet<string>>; isIn: boolean; children?: string }) {
  const has = set.value.has(kind);
  const flip = () => { set.value = has ? new Set([...set.value].filter((other) => other !== kind)) : new Set([...set.value, kind]); };
  return <button class="chip" aria-pressed={has === isIn} onClick={flip}>{children ?? kind}</button>;
}

export function Events({ pointer }: { pointer: Signal<number | null> }) {
  const { from, to } = view.value;
  const first = countUntil(steps.value, from - 1e-6);
  const size = countUntil(steps.value, to) - first;
  const step = (index: number) => steps.value[first + index]!;
  return (
    <section>
      <h2>Events</h2>
      <div class="tools">
        <SearchBox label="Filter the events" value={filter.value} onInput={(text) => { filter.value = text; }} />
        <div class="chips" role="group" aria-label="Kinds of events">{eventKinds.map((kind) => <Chip kind={kind} set={hiddenKinds} isIn={false} />)}</div>
      </div>
      <p class="soft">
        {plural(size, "event")} in the visible time, {count(steps.value.length)} in the whole run. Click one to move the cursor to it.
        {" "}Double-click to show the second around it.
      </p>
      <Rows label="Events" layout="events" size={size} marked={current.value - first} empty="No such event in the visible time."
        head={["Time", "Host", "Kind", "Term", "Index", "Description"]}
        tone={(index) => (step(index).isBad ? "bad" : "")}
        row={(index) => { const { at, host, kind, term, index: entry, text } = step(index); return [seconds(at), host, kind, term, entry, text]; }}
        onPick={(index) => goTo(step(index))}
        onPoint={(index) => { pointer.value = index === null ? null : step(index).at; }}
        onOpen={(index) => { const { at } = step(index); show(at - 500, at + 500); }} />
    </section>
  );
}
