// A list that is read page by page, and may have a million rows. Only the pages near the visible rows
// are in memory.

import type { ComponentChildren } from "preact";
import { useEffect, useReducer, useRef } from "preact/hooks";
import { signal } from "@preact/signals";
import { Rows } from "../shared/rows";
import { Failure, refreshed } from "./ui";

export const PAGE_ROWS = 500;
/** Pages before and after the visible ones that keep their rows. */
const NEAR_PAGES = 2;
/** The visible rows are read again after this time, or after 100 times the duration of the last read. */
const REFRESH_MS = 3_000;

/** The height of a row with two lines, in pixels. */
const WRAPPED_ROW = 62;

/** The width up to which `page.css` lays out for a phone. */
const narrow = matchMedia("(max-width: 760px)");
const isNarrow = signal(narrow.matches);
narrow.addEventListener("change", () => { isNarrow.value = narrow.matches; });

const heightOf = (wraps?: boolean): number | undefined => (wraps && isNarrow.value ? WRAPPED_ROW : undefined);

export interface Page<T, C> {
  rows: T[];
  /** Where the next page begins. `null` after the last one. */
  next: C | null;
}

interface Loaded<T, C> {
  from: C;
  /** The number of rows. It stays when the rows are forgotten. */
  size: number;
  rows: T[] | null;
}

interface Look<T> {
  label: string;
  head: string[];
  row: (item: T) => ComponentChildren[];
  /** The CSS class that sets the widths of the columns. */
  layout: string;
  /** Whether the layout gives each row two lines on a phone. */
  wraps?: boolean;
  empty: ComponentChildren;
}

interface Props<T, C> extends Look<T> {
  /** Another value means another list. */
  id: string;
  first: C;
  load: (from: C, signal: AbortSignal) => Promise<Page<T, C>>;
}

class Reader<T, C> {
  pages: Loaded<T, C>[] = [];
  /** Where the page after the last known one begins. `null` at the end of the list. */
  next: C | null;
  error: unknown;
  private busy = false;
  private wanted: [number, number] = [0, 0];
  private readonly stop = new AbortController();
  private timer = 0;

  constructor(first: C, private readonly load: Props<T, C>["load"], private readonly changed: () => void) {
    this.next = first;
  }

  get size() { return this.pages.reduce((sum, page) => sum + page.size, 0); }

  row(index: number): T | null {
    for (const page of this.pages) {
      if (index < page.size) return page.rows?.[index] ?? null;
      index -= page.size;
    }
    return null;
  }

  /** Reads up to the next rows. The empty pages before them count as theirs, so that rows which appear there are found. */
  private async read(from: C): Promise<Page<T, C>> {
    let page = await this.load(from, this.stop.signal);
    while (!page.rows.length && page.next !== null) page = await this.load(page.next, this.stop.signal);
    return page;
  }

  readonly reload = (): void => { this.show(...this.wanted, true); };

  /** Loads the pages with the rows `begin` to `end`, one at a time, and forgets those far from them. */
  async show(begin: number, end: number, fresh = false): Promise<void> {
    this.wanted = [begin, end];
    if (this.busy || this.stop.signal.aborted) return;
    this.busy = true;
    const started = performance.now();
    try {
      let [offset, first, last] = [0, this.pages.length, -1];
      this.pages.forEach((page, i) => {
        if (offset < end && offset + page.size >= begin) [first, last] = [Math.min(first, i), i];
        offset += page.size;
      });
      this.pages.forEach((page, i) => { if (i < first - NEAR_PAGES || i > last + NEAR_PAGES) page.rows = null; });
      for (let i = first; i <= last; i++) {
        const page = this.pages[i]!;
        if (page.rows && !fresh) continue;
        const { rows, next } = await this.read(page.from);
        [page.rows, page.size] = [rows, rows.length];
        const follower = this.pages[i + 1];
        if (JSON.stringify(follower ? follower.from : this.next) !== JSON.stringify(next)) {
          // The list has changed, so the later pages begin elsewhere.
          this.pages.length = i + 1;
          this.next = next;
          break;
        }
      }
      while (this.next !== null && this.size < end + PAGE_ROWS / 2) {
        const from = this.next;
        const { rows, next } = await this.read(from);
        this.pages.push({ from, size: rows.length, rows });
        this.next = next;
        this.changed();
      }
      this.error = undefined;
    } catch (error) {
      if (this.stop.signal.aborted) return;
      this.error = error;
    } finally {
      this.busy = false;
    }
    this.changed();
    clearTimeout(this.timer);
    // The reader scrolled meanwhile.
    if (!this.error && (this.wanted[0] !== begin || this.wanted[1] !== end)) return this.show(...this.wanted);
    this.timer = setTimeout(() => this.show(...this.wanted, !document.hidden), Math.max(REFRESH_MS, 100 * (performance.now() - started)));
  }

  close() {
    this.stop.abort();
    clearTimeout(this.timer);
  }
}

export function LongList<T, C>(props: Props<T, C>) {
  const [, draw] = useReducer((n: number) => n + 1, 0);
  const reader = useRef<{ id: string; reader: Reader<T, C> } | null>(null);
  if (reader.current?.id !== props.id) {
    reader.current?.reader.close();
    reader.current = { id: props.id, reader: new Reader(props.first, props.load, () => draw(0)) };
  }
  const list = reader.current.reader;
  useEffect(() => {
    refreshed.add(list.reload);
    return () => { refreshed.delete(list.reload); list.close(); };
  }, [list]);
  return (
    <>
      <Failure error={list.error} />
      <Rows key={props.id} label={props.label} head={props.head} layout={props.layout} empty={props.empty} height={heightOf(props.wraps)}
        size={list.size} isOpen={list.next !== null} kept={list.pages.reduce((sum, page) => sum + (page.rows?.length ?? 0), 0)}
        row={(index) => { const item = list.row(index); return item === null ? null : props.row(item); }}
        onShow={(begin, end) => list.show(begin, end)} />
    </>
  );
}

/** A list that is in memory as a whole. */
export function ShortList<T>({ items, row, wraps, ...look }: Look<T> & { items: readonly T[] }) {
  return <Rows {...look} height={heightOf(wraps)} size={items.length} row={(index) => row(items[index]!)} />;
}
