// The whole run in a narrow strip. Dragging moves the visible time or selects a new one, and a click centres it.

import { useMemo, useRef } from "preact/hooks";
import { scale, useWidth, type Scale } from "../shared/lanes";
import { clients, faults, nodes, offending, violations } from "./history";
import { total } from "./recording";
import { CLICK_MAX, cursor, show, view } from "./steps";

const ROW = 5;
const TOP = 6;
const REQUESTS = TOP + nodes.length * ROW + 3;
const HEIGHT = REQUESTS + 10;

function WholeRun({ scale: { x, width } }: { scale: Scale }) {
  const bar = (from: number, to: number) => ({ x: x(from), width: Math.max(1, x(to) - x(from)) });
  // One line for each pixel with requests.
  const pixels = new Set(clients.flatMap((client) => client.requests.map((request) => Math.round(x(request.begin)))));
  return (
    <>
      {faults.map((fault) => <rect class="hit" {...bar(fault.at, fault.to)} y={0} height={3} />)}
      {nodes.map(({ spans, pauses }, i) => (
        <>
          {spans.map((span, j) => <rect class={`role ${span.state}`} {...bar(span.from, spans[j + 1]?.from ?? total)} y={TOP + i * ROW} height={ROW - 1} />)}
          {pauses.map((pause) => <rect class="role paused" {...bar(pause.from, pause.to)} y={TOP + i * ROW} height={ROW - 1} />)}
        </>
      ))}
      <path class="requests" d={[...pixels].map((x) => `M${x} ${REQUESTS}v6`).join("")} />
      {offending.map((request) => <rect class="violation" {...bar(request.begin, request.until)} y={REQUESTS - 2} height={10} />)}
      {violations.map((event) => <rect class="violation" x={Math.min(width - 2, x(event.at) - 1)} width={2} y={0} height={HEIGHT} />)}
    </>
  );
}

export function Overview() {
  const [frame, width] = useWidth<HTMLDivElement>();
  const whole = useMemo(() => scale(0, total, width), [width]);
  const drawing = useMemo(() => <WholeRun scale={whole} />, [whole]);
  const grip = useRef<{ x: number; at: number; from: number; to: number; moves: boolean; isClick: boolean } | null>(null);
  const { from, to } = view.value;
  const [left, right] = [whole.x(Math.max(0, from)), whole.x(Math.min(total, to))];
  const inside = (event: PointerEvent) => event.clientX - frame.current!.getBoundingClientRect().left;
  const at = (x: number) => Math.max(0, Math.min(total, (x / width) * total));
  const move = (event: PointerEvent) => {
    const [held, x] = [grip.current, inside(event)];
    if (!held) return;
    held.isClick &&= Math.abs(x - held.x) < CLICK_MAX;
    if (held.isClick) return;
    const moved = at(x) - held.at;
    if (held.moves) show(held.from + moved, held.to + moved); else show(Math.min(held.at, at(x)), Math.max(held.at, at(x)));
  };
  return (
    <div class="overview" ref={frame} aria-hidden="true" onPointerMove={move}
      onPointerDown={(event) => {
        const x = inside(event);
        const isWhole = to - from > total * 0.95;
        grip.current = { x, at: at(x), from, to, moves: !isWhole && at(x) >= from && at(x) <= to, isClick: true };
        event.currentTarget.setPointerCapture(event.pointerId);
      }}
      onPointerUp={() => {
        const half = (to - from) / 2;
        if (grip.current?.isClick) show(grip.current.at - half, grip.current.at + half);
        grip.current = null;
      }}>
      <svg width={width} height={HEIGHT}>
        {drawing}
        <rect class="beyond" x={0} y={0} width={left} height={HEIGHT} />
        <rect class="beyond" x={right} y={0} width={Math.max(0, width - right)} height={HEIGHT} />
        <rect class="selection" x={left + 1} y={1} width={Math.max(3, right - left - 2)} height={HEIGHT - 2} rx={3} />
        <line class="here" x1={whole.x(cursor.value.at)} x2={whole.x(cursor.value.at)} y1={0} y2={HEIGHT} />
      </svg>
    </div>
  );
}
