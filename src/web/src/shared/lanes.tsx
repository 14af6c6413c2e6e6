// The roles of nodes over time: one lane for each node, the votes between them, and the time without
// a leader. The console and the report of a simulated run draw them with these parts.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { duration } from "./format";
import { Badge, Icon, type Tone } from "./ui";

export type Role = "leader" | "follower" | "candidate" | "learner";

/** The state of a node in a period. A period ends where the next one begins. */
export interface Span {
  from: number;
  /**
   * `stale`: the node believes that it leads, but another one leads a later term. `starting`: the process has no role,
   * because it starts or stops. `down`: it does not run. `lost`: the page's connection to the node broke. `unseen`: the page never had one.
   */
  state: Role | "stale" | "starting" | "down" | "lost" | "unseen";
  /** 0 if the node has no term yet. */
  term: number;
  /** The reason why the process is down. */
  why?: string;
}

export interface Lane {
  id: number;
  spans: Span[];
}

/** A vote of one node for another, or for itself. */
export interface Vote {
  at: number;
  voter: number;
  candidate: number;
  term: number;
}

export interface Election {
  term: number;
  leader: number;
  /** The leader before, and whether it was lost. Otherwise, it gave up the lead. */
  before: number | null;
  lost: boolean;
  /** The time from which there was no leader, and the time of the new one. */
  from: number;
  to: number;
  /** Whether the leader had died before `from`. */
  late: boolean;
}

/** The time without a leader in words. */
export const gap = ({ from, to, late }: Election) => (late && to - from < 1 ? "unknown" : `${late ? "over " : ""}${duration(to - from)}`);

/** The height of a lane, and of the bar in it. */
export const LANE = 34;
export const BAR = 20;
/** Up to this length of the visible time, lines show who voted for whom. */
export const NEAR_MS = 10_000;

export const name = (id: number) => `Node ${id}`;

/** Converts times to places. */
export interface Scale {
  from: number;
  to: number;
  width: number;
  x: (at: number) => number;
}

export const scale = (from: number, to: number, width: number): Scale =>
  ({ from, to, width, x: (at) => ((at - from) / (to - from)) * width });

export const isVisible = ({ from, to }: Pick<Scale, "from" | "to">, begin: number, end: number) => end >= from && begin <= to;

/** The times of at most `max` lines, and the time between two of them. */
export function ticks({ from, to }: Scale, max: number): { step: number; times: number[] } {
  const round = [0.1, 1, 10, 100, 1_000].flatMap((unit) => [unit, 2 * unit, 5 * unit]);
  const steps = [...round, 10_000, 30_000, 60_000, 120_000, 300_000, 600_000, 1_800_000, 3_600_000, 7_200_000];
  const step = steps.find((step) => (to - from) / step <= max) ?? 36_000_000;
  const first = Math.ceil(from / step) * step;
  return { step, times: Array.from({ length: Math.max(0, Math.floor((to - first) / step) + 1) }, (_, i) => first + i * step) };
}

/** The width of the element that `ref` refers to. */
export function useWidth<T extends HTMLElement>() {
  const ref = useRef<T>(null);
  const [width, setWidth] = useState(800);
  useLayoutEffect(() => {
    setWidth(ref.current!.clientWidth);
    const observer = new ResizeObserver(([entry]) => setWidth(entry!.contentRect.width));
    observer.observe(ref.current!);
    return () => observer.disconnect();
  }, []);
  return [ref, width] as const;
}

const does: Record<Span["state"], string> = {
  leader: "leads", stale: "still believes that it leads", follower: "follows", candidate: "asks for votes", learner: "learns",
  starting: "has no role", down: "does not run", lost: "does not answer", unseen: "is not visible from here",
};

/** The possible texts of a bar, the longest first. */
function labels({ state, term, why }: Span, length: number): string[] {
  if (state === "leader") return [`leads term ${term}`, `term ${term}`, `${term}`];
  if (state === "stale") return [`still believes it leads term ${term}`, `outdated, term ${term}`, `${term}`];
  if (state === "candidate") return [`candidate in term ${term}`, "candidate"];
  if (state === "learner") return [state];
  return state === "down" && why ? [`${why}, ${duration(length)}`, why] : [];
}

/** The widest of `texts` that fits. */
export const fitting = (texts: string[], room: number) => texts.find((text) => text.length * 6.6 + 12 < room);

/** The periods of one node. `time` writes a time. */
export function Spans({ lane, y, scale, end, time }: {
  lane: Lane; y: number; scale: Scale; end: number; time: (at: number) => string;
}) {
  return (
    <>
      {lane.spans.map((span, i) => {
        const to = lane.spans[i + 1]?.from ?? end;
        if (!isVisible(scale, span.from, Math.min(to, end))) return null;
        const left = Math.max(-4, scale.x(span.from));
        const size = Math.max(1.5, Math.min(scale.width + 4, scale.x(Math.min(to, end))) - left);
        const label = fitting(labels(span, to - span.from), Math.min(size, size + left));
        const isLine = span.state === "lost" || span.state === "unseen" || span.state === "down";
        const tip = `${name(lane.id)} ${does[span.state]}${span.why ? `: ${span.why}` : ""}${span.term ? `\nterm ${span.term}` : ""}\n${time(span.from)} to ${time(to)}`;
        return (
          <g class={`span ${span.state}`} data-tip={tip}>
            <rect x={left} y={y} width={size} height={BAR} rx={3} />
            {isLine && <line x1={left + 2} x2={left + size - 2} y1={y + BAR / 2} y2={y + BAR / 2} />}
            {label && <text x={Math.max(4, left) + 6} y={y + 14}>{label}</text>}
          </g>
        );
      })}
    </>
  );
}

/** The times without a leader. `y` and `height` are those of all lanes. */
export function Gaps({ elections, scale, y, height }: { elections: readonly Election[]; scale: Scale; y: number; height: number }) {
  /** The end of the last text. */
  let free = 0;
  return (
    <>
      {elections.filter(({ from, to }) => isVisible(scale, from, to)).map((election) => {
        const left = scale.x(election.from);
        const size = Math.max(2, scale.x(election.to) - left);
        const place = (text: string) => {
          const half = text.length * 4;
          return { text, half, middle: Math.min(scale.width - half, Math.max(half, left + size / 2)) };
        };
        const label = (gap(election) === "unknown" ? ["election"] : [`${gap(election)} without a leader`, gap(election)]).map(place).find(({ half, middle }) => middle - half >= free);
        if (label) free = label.middle + label.half + 8;
        return (
          <g class="gap">
            <rect x={left} y={y - 8} width={size} height={height + 4} />
            {label && <text x={label.middle} y={y - 14}>{label.text}</text>}
          </g>
        );
      })}
    </>
  );
}

/** A vote: a dot on the voter's bar at `y1`. If `isNear`, a line leads to the candidate's bar at `y2`. */
export function Ballot({ vote, scale, y1, y2, isNear, time }: {
  vote: Vote; scale: Scale; y1?: number; y2?: number; isNear: boolean; time: (at: number) => string;
}) {
  const candidate = vote.voter === vote.candidate ? "itself" : name(vote.candidate);
  if (y1 === undefined || y2 === undefined || !isVisible(scale, vote.at, vote.at)) return null;
  const [at, from, to] = [scale.x(vote.at), y1 + BAR / 2, y2 + BAR / 2];
  // To the left, where no name of a term is.
  const bend = -18;
  return (
    <g class="vote" data-tip={`${name(vote.voter)} votes for ${candidate}\nterm ${vote.term}\n${time(vote.at)}`}>
      {isNear && vote.voter !== vote.candidate && <path d={`M${at} ${from} C${at + bend} ${from} ${at + bend} ${to} ${at} ${to}`} />}
      <circle cx={at} cy={from} r={isNear ? 3.5 : 2} />
    </g>
  );
}

const legends: Partial<Record<Span["state"], string>> = {
  leader: "leader", stale: "leader of an outdated term", candidate: "candidate", follower: "follower", learner: "learner", down: "not running", lost: "no answer",
};

/** The meaning of the colours of `states`. */
export const Legend = ({ states }: { states: readonly Span["state"][] }) => (
  <>{states.filter((state) => legends[state]).map((state) => <li class={state}>{legends[state]}</li>)}</>
);

const tones: Partial<Record<Span["state"], Tone>> = { leader: "accent", stale: "warn", candidate: "warn", lost: "bad", down: "bad" };
const words: Partial<Record<Span["state"], string>> = { stale: "outdated leader", starting: "no role", lost: "no answer", unseen: "not visible" };

/** The role of a node in a table. */
export const RoleBadge = ({ state, why }: { state: Span["state"]; why?: string }) => (
  <Badge tone={tones[state]}>{state === "leader" && <Icon name="Crown" />}{why ?? words[state] ?? state}</Badge>
);
