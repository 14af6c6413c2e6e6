// The roles of all nodes over time, one lane for each node. Lines between two lanes are votes.

import { useEffect, useRef, useState } from "preact/hooks";
import { duration, timeAndMillis, time } from "../../shared/format";
import { Ballot, Gaps, LANE, Legend, name, NEAR_MS, scale, Spans, ticks, useWidth } from "../../shared/lanes";
import { point, Tip, unpoint } from "../../shared/tip";
import { Icon } from "../../shared/ui";
import { begun, MEMORY_MS, now } from "../cluster";
import { allElections, allLanes, ballots } from "../history";

const TOP = 30;
const AXIS = 22;
const SPANS = [1_000, 2_000, 10_000, 60_000, 300_000, 900_000, 3_600_000, 21_600_000];
/** The timeline moves this often. */
const FRAME_MS = 100;

/** What the timeline shows: the time at its right end, or `null` for now, and its length. */
export interface View {
  to: number | null;
  span: number;
}

export function Timeline({ view, onView }: { view: View; onView: (view: View) => void }) {
  const [frame, width] = useWidth<HTMLDivElement>();
  const [, redraw] = useState(0);
  const drag = useRef<{ x: number; to: number } | null>(null);

  useEffect(() => {
    if (view.to !== null) return;
    const timer = setInterval(() => { if (!document.hidden) redraw((n) => n + 1); }, FRAME_MS);
    return () => clearInterval(timer);
  }, [view.to === null]);

  const present = now();
  const oldest = Math.min(Math.max(begun, present - MEMORY_MS), allElections.value[0]?.from ?? Infinity);
  // On a new page, the lanes grow from the left.
  const to = view.to ?? Math.max(present, oldest + view.span);
  const from = to - view.span;
  const place = scale(from, to, width);
  const { x } = place;
  const rows = allLanes.value;
  const row = new Map(rows.map((lane, i) => [lane.id, TOP + i * LANE]));
  const height = TOP + rows.length * LANE + AXIS;

  /** Shows the time up to `at`. The end of the known past is "now". */
  const show = (at: number, span = view.span) => {
    const earliest = Math.min(present, oldest + span * 0.5);
    onView({ to: at >= Math.max(present, oldest + span) ? null : Math.max(earliest, at), span });
  };
  const zoom = (direction: number) => {
    const nearest = SPANS.reduce((best, span, i) => (Math.abs(span - view.span) < Math.abs(SPANS[best]! - view.span) ? i : best), 0);
    const span = SPANS[Math.min(SPANS.length - 1, Math.max(0, nearest + direction))]!;
    // The middle stays where it is.
    if (view.to === null) onView({ to: null, span }); else show(to - view.span / 2 + span / 2, span);
  };
  const keys: Record<string, () => void> = {
    ArrowLeft: () => show(to - view.span / 5), ArrowRight: () => show(to + view.span / 5),
    Home: () => show(oldest + view.span), End: () => onView({ ...view, to: null }),
    "+": () => zoom(-1), "-": () => zoom(1), " ": () => onView({ ...view, to: view.to === null ? present : null }),
  };

  return (
    <section class="timeline" aria-label="Timeline of elections">
      <div class="tools">
        <button onClick={() => onView({ ...view, to: view.to === null ? present : null })}>
          <Icon name={view.to === null ? "Pause" : "Play"} /> {view.to === null ? "Pause" : "Live"}
        </button>
        <button aria-label="Zoom in" onClick={() => zoom(-1)} disabled={view.span <= SPANS[0]!}><Icon name="ZoomIn" /></button>
        <button aria-label="Zoom out" onClick={() => zoom(1)} disabled={view.span >= SPANS.at(-1)!}><Icon name="ZoomOut" /></button>
        <span class="range">{view.to !== null ? `${duration(view.span)} until ${timeAndMillis(to)}` : to > present ? "until now" : `the last ${duration(view.span)}`}</span>
        <ul class="legend" aria-hidden="true">
          <Legend states={["leader", "candidate", "follower", "lost"]} />
        </ul>
      </div>
      <div class="lanes">
        <ul class="names" style={{ paddingTop: `${TOP}px` }}>{rows.map((lane) => <li>{name(lane.id)}</li>)}</ul>
        <div ref={frame} class="frame" tabIndex={0} role="img"
          aria-label={`Roles of ${rows.length} nodes. The table of elections below has the same facts. Arrow keys scroll, plus and minus zoom, and the space bar pauses.`}
          onKeyDown={(event) => { const act = keys[event.key]; if (act) { event.preventDefault(); act(); } }}
          onPointerDown={(event) => { drag.current = { x: event.clientX, to }; event.currentTarget.setPointerCapture(event.pointerId); }}
          onPointerMove={(event) => {
            if (drag.current) show(drag.current.to - ((event.clientX - drag.current.x) / width) * view.span);
            else point(event);
          }}
          onPointerLeave={unpoint}
          onPointerUp={() => { drag.current = null; }}
          onWheel={(event) => { if (event.deltaX) { event.preventDefault(); show(to + (event.deltaX / width) * view.span); } }}>
          <svg width={width} height={height}>
            {from < oldest && <rect class="unknown" x={0} y={TOP - 4} width={Math.max(0, x(oldest))} height={rows.length * LANE} />}
            {ticks(place, width / 85).times.filter((at) => at <= present).map((at) => (
              <g class="tick">
                <line x1={x(at)} x2={x(at)} y1={TOP - 4} y2={height - AXIS} />
                {x(at) > 28 && x(at) < width - 28 && <text x={x(at)} y={height - 6}>{view.span < 8_000 ? `${timeAndMillis(at).slice(6, -1)} s` : time(at)}</text>}
              </g>
            ))}
            {/* The start of a cluster is no outage. */}
            <Gaps elections={allElections.value.filter(({ before }) => before !== null)} scale={place} y={TOP} height={rows.length * LANE} />
            {rows.map((lane) => <Spans lane={lane} y={row.get(lane.id)!} scale={place} end={Math.min(present, to)} time={timeAndMillis} />)}
            {ballots.value.map((vote) => (
              <Ballot vote={vote} scale={place} y1={row.get(vote.voter)} y2={row.get(vote.candidate)} isNear={view.span <= NEAR_MS} time={timeAndMillis} />
            ))}
          </svg>
        </div>
      </div>
      <Tip />
      <input class="scrubber" type="range" aria-label="Scroll the timeline" min={0} max={1_000}
        value={view.to === null ? 1_000 : Math.round(((to - oldest) / Math.max(1, present - oldest)) * 1_000)}
        aria-valuetext={view.to === null ? "now" : timeAndMillis(to)}
        onInput={(event) => {
          const part = Number(event.currentTarget.value) / 1_000;
          show(part >= 1 ? present : oldest + part * (present - oldest));
        }} />
    </section>
  );
}
