// The timeline: the lanes of the nodes and clients, with the cursor.
//
// The frame is a slider, so that its keys and its value are known to assistive technology. Everything
// in it is also in the tables below.

import { useSignal, type Signal } from "@preact/signals";
import { useEffect, useMemo, useRef } from "preact/hooks";
import { count } from "../shared/format";
import { Ballot, BAR, Gaps, isVisible, name, NEAR_MS, scale, Spans, ticks, useWidth, type Scale } from "../shared/lanes";
import { point, unpoint } from "../shared/tip";
import { clients, elections, faults, faultRows, nodes, violation, violations, votes, type Node } from "./history";
import { AXIS, clusterEvents, clusterTop, FAULT, faultsTop, height, lanes, nodesBottom, nodesTop, nodeTops, TRACK } from "./layout";
import { hasIcon, Markers } from "./markers";
import { line, messageAt, Messages, visibleMessages, type Line } from "./messages";
import { countUntil, run, seconds, total } from "./recording";
import { Asked, cut, Offending, requestAt, Requests, tipOf, type Found } from "./requests";
import { CLICK_MAX, current, cursor, go, moveTo, present, show, steps, view, zoom } from "./steps";

export const commitAt = (node: Node, at: number) => node.commits[countUntil(node.commits, at) - 1]?.index ?? null;

function Axis({ scale }: { scale: Scale }) {
  const { step, times } = ticks(scale, scale.width / 110);
  const digits = Math.max(0, 3 - Math.floor(Math.log10(step) + 1e-9));
  return (
    <>
      {times.filter((at) => at >= 0 && at <= total).map((at) => (
        <g class="tick">
          <line x1={scale.x(at)} x2={scale.x(at)} y1={AXIS - 4} y2={height} />
          {scale.x(at) > 20 && scale.x(at) < scale.width - 24 && <text x={scale.x(at)} y={AXIS - 8}>{seconds(at, digits)}</text>}
        </g>
      ))}
    </>
  );
}

function Faults({ scale }: { scale: Scale }) {
  return (
    <>
      {faults.filter((fault) => isVisible(scale, fault.at, fault.to)).map((fault) => {
        const [left, right] = [Math.max(0, scale.x(fault.at)), Math.min(scale.width, scale.x(fault.to))];
        const [y, size, node] = [faultsTop + fault.row * FAULT, Math.max(2, right - left), nodes.find((node) => node.host === fault.node)];
        const hosts = [fault.node, ...(fault.others ?? [])].filter(Boolean).join(", ");
        const end = fault.isOpen ? "never healed" : `healed at ${seconds(fault.to)}`;
        return (
          <g class="fault" data-tip={`${fault.text}\n${seconds(fault.at)}, ${end}\n${hosts}`}>
            <rect x={left} y={y} width={size} height={FAULT - 3} rx={3} />
            <text x={left + 5} y={y + 12}>{cut(fault.text, size - 8)}</text>
            {node && <rect class="hit" x={left} y={nodeTops.get(node.id)! - 4} width={size} height={3} />}
          </g>
        );
      })}
    </>
  );
}

/** The range of the commit indexes in the visible time. All nodes have the same scale, so the line of a slower node is lower. */
function commitRange({ from, to }: Scale): [number, number] {
  const ends = nodes.flatMap((node) => {
    const first = node.commits[countUntil(node.commits, from)];
    return [commitAt(node, from), commitAt(node, to), first && first.at <= to ? first.index : null];
  }).filter((index) => index !== null);
  const low = ends.length ? Math.min(...ends) : 0;
  return [low, Math.max(low + 1, ...ends)];
}

/** The commit index as steps. */
function Commits({ node, scale, range: [low, high] }: { node: Node; scale: Scale; range: [number, number] }) {
  const bottom = nodeTops.get(node.id)! + BAR + TRACK - 3;
  const y = (index: number) => bottom - ((Math.max(low, Math.min(high, index)) - low) / (high - low)) * (TRACK - 7);
  let index = commitAt(node, scale.from);
  let x = 0;
  const path = index === null ? [] : [`M0 ${y(index)}`];
  const step = (next: number | null, to: number) => {
    if (index !== null) path.push(`H${to}`);
    if (next !== null) path.push(index === null ? `M${to} ${y(next)}` : `V${y(next)}`);
    [index, x] = [next, to];
  };
  for (let i = countUntil(node.commits, scale.from); i < node.commits.length && node.commits[i]!.at <= scale.to; i++) {
    const { at, index: next } = node.commits[i]!;
    if (scale.x(at) - x > 0.4 || next === null || index === null) step(next, scale.x(at)); else index = next;
  }
  step(index, Math.min(scale.width, scale.x(total)));
  return <path class="commits" d={path.join("")} />;
}

const markers = new Map(nodes.map((node) => [node, run.events.filter((event) => event.node === node.host && hasIcon(event))]));

function NodeLane({ node, scale, range }: { node: Node; scale: Scale; range: [number, number] }) {
  const top = nodeTops.get(node.id)!;
  return (
    <g data-lane={node.id}>
      <rect class="track" x={0} y={top} width={scale.width} height={BAR + TRACK} />
      <Spans lane={node} y={top} scale={scale} end={total} time={seconds} />
      {node.pauses.filter((pause) => isVisible(scale, pause.from, pause.to)).map((pause) => {
        const left = Math.max(0, scale.x(pause.from));
        const size = Math.max(2, Math.min(scale.width, scale.x(pause.to)) - left);
        const text = `paused, ${seconds(pause.to - pause.from, 1)}`;
        return (
          <g class="pause" data-tip={`${name(node.id)} is paused\n${seconds(pause.from)} to ${seconds(pause.to)}\n${pause.text}`}>
            <rect x={left} y={top} width={size} height={BAR} fill="url(#pause)" />
            {text.length * 6.6 + 8 < size && <text x={left + size / 2} y={top + 14}>{text}</text>}
          </g>
        );
      })}
      <Commits node={node} scale={scale} range={range} />
      <Markers events={markers.get(node)!} name={name(node.id)} scale={scale} y={top + BAR + TRACK / 2 + 1} />
    </g>
  );
}

function Violations({ scale }: { scale: Scale }) {
  let free = -Infinity;
  return (
    <>
      {violations.map((event) => {
        const x = scale.x(event.at);
        const isInside = x >= 0 && x <= scale.width;
        if (!isInside && event !== violation) return null;
        const text = `${x < 0 ? "◂ " : ""}violation ${seconds(event.at)}${x > scale.width ? " ▸" : ""}`;
        const size = text.length * 6.8 + 14;
        const left = x + size > scale.width ? Math.min(x, scale.width) - size : Math.max(x, 0);
        const hasRoom = x >= free;
        if (hasRoom) free = left + size;
        return (
          <g class="violation" data-tip={`Violation\n${seconds(event.at)}\n${event.text}`}>
            {isInside && <line x1={x} x2={x} y1={2} y2={height} />}
            {hasRoom && <><rect x={left} y={2} width={size} height={18} rx={3} /><text x={left + 7} y={15}>{text}</text></>}
          </g>
        );
      })}
    </>
  );
}

/** The line of the cursor, a thin one under the pointer, and the node that the request under the pointer asked. */
function Cursor({ scale, pointer, hovered }: { scale: Scale; pointer: Signal<number | null>; hovered: Signal<Found | null> }) {
  const x = scale.x(cursor.value.at);
  return (
    <>
      {hovered.value && !hovered.value.request.offending && <Asked {...hovered.value} scale={scale} />}
      {pointer.value !== null && <line class="pointer" x1={scale.x(pointer.value)} x2={scale.x(pointer.value)} y1={AXIS} y2={height} />}
      {x >= -1 && x <= scale.width + 1 && (
        <g class="cursor">
          <line x1={x} x2={x} y1={AXIS - 6} y2={height} />
          <path d={`M${x - 6} ${AXIS - 14}h12v6l-6 6l-6 -6z`} />
        </g>
      )}
    </>
  );
}

/** Everything but the cursor. It is drawn again only when the visible time or the messages change. */
function Drawing({ scale, lines }: { scale: Scale; lines: Line[] }) {
  const range = commitRange(scale);
  const isNear = scale.to - scale.from <= NEAR_MS;
  return (
    <>
      <Axis scale={scale} />
      <Faults scale={scale} />
      <Markers events={clusterEvents} name="Cluster" scale={scale} y={clusterTop + 11} />
      <Gaps elections={elections} scale={scale} y={nodesTop} height={nodesBottom - nodesTop + 4} />
      {nodes.map((node) => <NodeLane node={node} scale={scale} range={range} />)}
      {votes.map((vote) => (
        <Ballot vote={vote} scale={scale} y1={nodeTops.get(vote.voter)} y2={nodeTops.get(vote.candidate)} isNear={isNear} time={seconds} />
      ))}
      {lines.length > 0 && <Messages lines={lines} />}
      {clients.map((client) => <Requests client={client} scale={scale} />)}
      {clients.map((client) => <Offending client={client} scale={scale} />)}
      <Violations scale={scale} />
    </>
  );
}

function LaneNames() {
  const at = ([text, top]: [string, number]) => <li class="soft" style={{ top: `${top}px` }}>{text}</li>;
  return (
    <ul class="names" style={{ height: `${height}px` }}>
      {faultRows > 0 && at(["Network", faultsTop])}
      {clusterEvents.length > 0 && at(["Cluster", clusterTop + 2])}
      {present.value[1].map(({ id, committed }) => (
        <li style={{ top: `${nodeTops.get(id)}px` }}>{name(id)}{committed !== null && <small>commit {count(committed)}</small>}</li>
      ))}
      {clients.map((client) => at([client.name, lanes.get(client)!.top + 1]))}
    </ul>
  );
}

/** The keys of the timeline. */
const keys: Record<string, () => void> = {
  ArrowLeft: () => go(-1), ArrowRight: () => go(1), ArrowDown: () => go(-1), ArrowUp: () => go(1), PageDown: () => go(-10), PageUp: () => go(10),
  Home: () => go(-Infinity), End: () => go(Infinity),
  "+": () => zoom(0.7, cursor.value.at), "-": () => zoom(1 / 0.7, cursor.value.at), 0: () => show(0, total),
};

/** Lets some keys move the cursor from everywhere, unless the element with the focus uses them itself. */
function pressAnywhere(event: KeyboardEvent) {
  const element = event.target as Element;
  if (event.defaultPrevented || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey || element.closest('input, [tabindex="0"]')) return;
  const isStep = event.key === "ArrowLeft" || event.key === "ArrowRight";
  // Elsewhere, these keys scroll the page.
  const isEnd = (event.key === "Home" || event.key === "End") && element.closest(".stepper, .timeline");
  if (isStep || isEnd) { event.preventDefault(); keys[event.key]!(); }
}

const Patterns = () => (
  <defs>
    <pattern id="stale" width={10} height={10} patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
      <rect width={10} height={10} /><rect class="stripe" width={4} height={10} />
    </pattern>
    <pattern id="pause" width={8} height={8} patternUnits="userSpaceOnUse">
      <rect width={8} height={8} /><rect class="stripe" width={2.5} height={8} />
    </pattern>
    <linearGradient id="open"><stop offset={0} /><stop offset={1} stop-opacity={0} /></linearGradient>
  </defs>
);

export function Timeline({ pointer }: { pointer: Signal<number | null> }) {
  const [frame, width] = useWidth<HTMLDivElement>();
  const { from, to } = view.value;
  const place = useMemo(() => scale(from, to, width), [from, to, width]);
  const hovered = useSignal<Found | null>(null);
  const drag = useRef<{ x: number; from: number; to: number; isClick: boolean } | null>(null);
  const { drawn } = visibleMessages.value;
  const lines = useMemo(() => drawn.map((message) => line(message, place)), [place, drawn]);
  const drawing = useMemo(() => <Drawing scale={place} lines={lines} />, [place, lines]);

  useEffect(() => {
    document.addEventListener("keydown", pressAnywhere);
    return () => document.removeEventListener("keydown", pressAnywhere);
  }, []);

  const at = (x: number) => from + (x / width) * (to - from);
  const inside = (event: MouseEvent) => {
    const { left, top } = frame.current!.getBoundingClientRect();
    return [event.clientX - left, event.clientY - top] as const;
  };
  const move = (event: PointerEvent) => {
    const [x, y] = inside(event);
    const grip = drag.current;
    if (grip) {
      grip.isClick &&= Math.abs(x - grip.x) < CLICK_MAX;
      const moved = ((grip.x - x) / width) * (grip.to - grip.from);
      if (!grip.isClick) show(grip.from + moved, grip.to + moved);
      return;
    }
    const request = requestAt(place, x, y) ?? null;
    if (request?.request !== hovered.value?.request) hovered.value = request;
    pointer.value = at(x);
    const node = nodes.find((node) => { const top = nodeTops.get(node.id)!; return y >= top && y < top + BAR + TRACK; });
    const here = `${node ? `${name(node.id)}, ` : ""}${seconds(at(x))}${node ? `, commit ${commitAt(node, at(x)) ?? "unknown"}` : ""}`;
    const near = (event.target as Element).closest("[data-tip]")?.getAttribute("data-tip");
    point(event, (request ? tipOf(request) : messageAt(lines, x, y)) ?? (near && node ? `${near}\nhere: ${here}` : near ?? here));
  };
  const leave = () => { [pointer.value, hovered.value] = [null, null]; unpoint(); };
  const wheel = (event: WheelEvent) => {
    const isZoom = Math.abs(event.deltaY) > Math.abs(event.deltaX) && !event.shiftKey;
    // Without a click before, the wheel scrolls the page.
    if (isZoom && !event.ctrlKey && document.activeElement !== frame.current) return;
    event.preventDefault();
    if (isZoom) return zoom(Math.exp(Math.max(-60, Math.min(60, event.deltaY)) * 0.004), at(inside(event)[0]));
    const moved = ((event.deltaX || event.deltaY) / width) * (to - from);
    show(from + moved, to + moved);
  };
  const press = (event: KeyboardEvent) => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    const pan = event.shiftKey ? { ArrowLeft: -1, ArrowRight: 1 }[event.key] : undefined;
    const shift = ((to - from) / 8) * (pan ?? 0);
    const act = pan ? () => show(from + shift, to + shift) : keys[event.key];
    if (act) { event.preventDefault(); act(); }
  };
  const step = steps.value[current.value];
  return (
    <div class="lanes">
      <LaneNames />
      <div ref={frame} class="frame" tabIndex={0} role="slider" aria-label="Cursor in the timeline" aria-orientation="horizontal"
        aria-valuemin={0} aria-valuemax={steps.value.length} aria-valuenow={current.value + 1}
        aria-valuetext={step ? `${seconds(step.at)}, ${step.host} ${step.kind}: ${step.text}` : "before the first step"}
        onKeyDown={press} onPointerMove={move} onPointerLeave={leave} onWheel={wheel}
        onPointerDown={(event) => {
          drag.current = { x: inside(event)[0], from, to, isClick: true };
          event.currentTarget.setPointerCapture(event.pointerId);
        }}
        onPointerUp={(event) => { if (drag.current?.isClick) moveTo(at(inside(event)[0])); drag.current = null; }}
        onPointerCancel={() => { drag.current = null; }}>
        <svg width={width} height={height}>
          <Patterns />
          {drawing}
          <Cursor scale={place} pointer={pointer} hovered={hovered} />
        </svg>
      </div>
    </div>
  );
}
