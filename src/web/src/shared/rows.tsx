// A table of any length. Only the rows near the visible ones are drawn.

import type { ComponentChildren } from "preact";
import { useEffect, useReducer, useRef } from "preact/hooks";

/** The usual height of a row in pixels. */
const ROW = 34;
/** The largest number of visible rows: see `.list .body`. */
const VISIBLE_ROWS = 22;
/** Rows outside of the visible part that are drawn, too. */
const SPARE_ROWS = 12;
/** Longest table that is drawn. Browsers limit the height of an element. Further rows replace the first ones. */
const DRAWN_MAX = 200_000;

interface Props {
  label: string;
  head: string[];
  /** The CSS class that sets the widths of the columns. */
  layout: string;
  /** The height of a row in pixels. */
  height?: number;
  /** The number of rows that are known. */
  size: number;
  /** Whether more rows may follow. */
  isOpen?: boolean;
  /** The number of rows in memory, for tests. */
  kept?: number;
  /** The cells of a row, or `null` while it is loading. */
  row: (index: number) => ComponentChildren[] | null;
  /** The CSS class of a row. */
  tone?: (index: number) => string;
  /** The row that stays visible. */
  marked?: number;
  /** Called with the rows that are drawn from now on. */
  onShow?: (begin: number, end: number) => void;
  /** Called for a click, a double click, and the row under the pointer. */
  onPick?: (index: number) => void;
  onOpen?: (index: number) => void;
  onPoint?: (index: number | null) => void;
  empty: ComponentChildren;
}

export function Rows({ size, marked = -1, height = ROW, ...props }: Props) {
  const frame = useRef<HTMLDivElement>(null);
  /** The number of rows before the first one that is drawn. */
  const skipped = useRef(0);
  /** The last known `scrollTop`. Reading it from the element is slow while the page changes. */
  const top = useRef(0);
  const [, draw] = useReducer((n: number) => n + 1, 0);
  const [jumps, jump] = useReducer((n: number) => n + 1, 0);
  // The table has become shorter.
  if (skipped.current >= size) skipped.current = 0;

  const visible = (): [number, number] => {
    const begin = skipped.current + Math.max(0, Math.floor(top.current / height) - SPARE_ROWS);
    return [begin, begin + VISIBLE_ROWS + 2 * SPARE_ROWS];
  };
  useEffect(() => props.onShow?.(...visible()), []);

  const scroll = () => {
    const element = frame.current!;
    const drawn = Math.min(DRAWN_MAX, size - skipped.current);
    const half = DRAWN_MAX / 2;
    const move = (rows: number) => { skipped.current += rows; element.scrollTop -= rows * height; };
    if (element.scrollTop > (drawn - 200) * height && drawn === DRAWN_MAX) move(half);
    else if (element.scrollTop < 200 * height && skipped.current > 0) move(-Math.min(half, skipped.current));
    top.current = element.scrollTop;
    props.onShow?.(...visible());
    draw(0);
  };

  useEffect(() => {
    const element = frame.current!;
    if (marked < 0 || marked >= size) return;
    if (marked < skipped.current || marked >= skipped.current + DRAWN_MAX) {
      skipped.current = Math.max(0, marked - DRAWN_MAX / 2);
      // Only after the next drawing, the table is high enough to scroll to the row.
      return jump(0);
    }
    // The head hides the first visible row.
    const [place, room] = [(marked - skipped.current) * height, element.clientHeight - 2 * height];
    if (place < top.current || place > top.current + room) element.scrollTop = place - room / 2;
  }, [marked, size, jumps]);

  const [begin, end] = visible();
  const rows = [];
  for (let i = begin; i < Math.min(end, size); i++) {
    const cells = props.row(i);
    rows.push(
      <div key={i} role="row" aria-rowindex={i + 2} class={`row ${props.tone?.(i) ?? ""}`} aria-current={i === marked || undefined}
        style={{ height: `${height}px`, transform: `translateY(${(i - skipped.current) * height}px)` }}
        onClick={() => props.onPick?.(i)} onDblClick={() => props.onOpen?.(i)}
        onPointerEnter={() => props.onPoint?.(i)} onPointerLeave={() => props.onPoint?.(null)}>
        {cells?.map((cell) => <span role="cell" title={typeof cell === "string" ? cell : undefined}>{cell}</span>) ?? <span role="cell" class="soft">…</span>}
      </div>,
    );
  }
  return (
    <div class={`list ${props.layout}`} role="table" aria-label={props.label} aria-rowcount={props.isOpen ? -1 : size + 1}
      data-rows={size} data-kept={props.kept}>
      <div class="body" ref={frame} tabIndex={0} role="rowgroup" aria-label={`${props.label}, scrollable`} onScroll={scroll}>
        <div class="head row" role="row" aria-rowindex={1}>{props.head.map((text) => <span role="columnheader">{text}</span>)}</div>
        <div class="space" role="presentation" style={{ height: `${Math.min(DRAWN_MAX, size - skipped.current) * height}px` }}>{rows}</div>
      </div>
      {size === 0 && !props.isOpen && <div class="empty">{props.empty}</div>}
    </div>
  );
}
