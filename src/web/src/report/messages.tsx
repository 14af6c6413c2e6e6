// The messages between the nodes, as lines from lane to lane.

import { computed } from "@preact/signals";
import { BAR, type Scale } from "../shared/lanes";
import { nodeTops } from "./layout";
import { countUntil, idOf, run, seconds, took, type Message } from "./recording";
import { hasMessages, messageKinds, shownMessages, view } from "./steps";

/** More messages would hide the lanes. */
const DRAWN_MAX = 3_000;
/** With more messages than this, the lines have no arrows. */
const ARROWS_MAX = 800;

const messages = run.messages.filter(({ from, to }) => run.nodes.includes(from) && run.nodes.includes(to))
  .map((message) => ({ ...message, at: message.sent })).sort((a, b) => a.at - b.at);
const longest = messages.reduce((most, { sent, answered }) => Math.max(most, (answered ?? sent) - sent), 0);

/** The chosen messages in the visible time, and those of them that are drawn. */
export const visibleMessages = computed((): { count: number; drawn: readonly Message[] } => {
  if (!hasMessages.value) return { count: 0, drawn: [] };
  const { from, to } = view.value;
  const near = messages.slice(countUntil(messages, from - longest), countUntil(messages, to));
  const chosen = near.filter(({ kind, sent, answered }) => shownMessages.value.has(kind) && (answered ?? sent) >= from);
  const stride = Math.max(1, Math.ceil(chosen.length / DRAWN_MAX));
  return { count: chosen.length, drawn: chosen.filter((_, i) => i % stride === 0) };
});

export interface Line {
  message: Message;
  /** The way to the receiver, and the way of the answer. */
  ways: [x1: number, y1: number, x2: number, y2: number][];
}

const middle = (host: string) => nodeTops.get(idOf(host))! + BAR / 2;

export function line(message: Message, { x }: Scale): Line {
  const [from, to, x0] = [middle(message.from), middle(message.to), x(message.sent)];
  if (message.answered === null) return { message, ways: [[x0, from, x0 + 10, from + (to - from) * 0.7]] };
  // The time of arrival was not recorded, so the message arrives halfway.
  const x2 = x(message.answered);
  return { message, ways: [[x0, from, (x0 + x2) / 2, to], [(x0 + x2) / 2, to, x2, from]] };
}

/** The distance of a point from a line. */
function distance([x0, y0, x1, y1]: Line["ways"][number], x: number, y: number): number {
  const along = Math.max(0, Math.min(1, ((x - x0) * (x1 - x0) + (y - y0) * (y1 - y0)) / ((x1 - x0) ** 2 + (y1 - y0) ** 2 || 1)));
  return Math.hypot(x - x0 - along * (x1 - x0), y - y0 - along * (y1 - y0));
}

/** Describes the message at a point. */
export function messageAt(lines: Line[], x: number, y: number): string | undefined {
  const found = lines.findLast(({ ways }) => ways.some((way) => distance(way, x, y) < 4))?.message;
  if (!found) return undefined;
  const answer = found.answered === null ? "never answered" : `answered after ${took(found.sent, found.answered)}`;
  return `${found.kind}: ${found.from} to ${found.to}\nsent ${seconds(found.sent)}, ${answer}\n${found.text}`;
}

/** The tip of an arrow that ends at a point. */
export function arrow(x: number, y: number, angle: number, size = 6): string {
  const corner = (turn: number) => `${x - size * Math.cos(angle + turn)} ${y - size * Math.sin(angle + turn)}`;
  return `M${x} ${y}L${corner(0.45)}L${corner(-0.45)}z`;
}

export function Messages({ lines }: { lines: Line[] }) {
  return (
    <g class="messages" style={{ opacity: Math.max(0.15, Math.min(1, 400 / lines.length)) }}>
      {messageKinds.map((kind, i) => {
        const own = lines.filter(({ message }) => message.kind === kind);
        const path = (ways: Line["ways"]) => ways.map(([x0, y0, x1, y1]) => `M${x0} ${y0}L${x1} ${y1}`).join("");
        const ends = own.map(({ message, ways: [[x0, y0, x1, y1]] }) => {
          if (message.answered === null) return `M${x1 - 4} ${y1 - 4}l8 8m0 -8l-8 8`;
          return lines.length < ARROWS_MAX ? arrow(x1, y1, Math.atan2(y1 - y0, x1 - x0)) : "";
        });
        return (
          <g class={`message tone${i % 5}`}>
            <path d={path(own.flatMap(({ message, ways }) => (message.answered === null ? [] : [ways[0]!])))} />
            <path class="answer" d={path(own.flatMap(({ message, ways }) => (message.answered === null ? ways : [ways[1]!])))} />
            <path class="end" d={ends.join("")} />
          </g>
        );
      })}
    </g>
  );
}
