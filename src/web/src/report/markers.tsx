// The events that have an icon in the timeline.

import { Archive, Clock, Download, HardDrive, Info, LogOut, Scissors, Skull, Users, Wrench, Zap, type IconNode } from "lucide";
import type { Scale } from "../shared/lanes";
import { strokes } from "../shared/ui";
import { countUntil, seconds, type Recorded } from "./recording";

/** The most severe kind comes first. */
const icons: Record<string, [name: string, icon: IconNode]> = {
  crash: ["power lost", Zap],
  kill: ["killed", Skull],
  exit: ["process exited", LogOut],
  disk: ["disk fault", HardDrive],
  clock: ["clock jump", Clock],
  truncate: ["log truncated", Scissors],
  install: ["snapshot installed", Download],
  snapshot: ["snapshot begun", Archive],
  membership: ["membership", Users],
  operator: ["operator", Wrench],
  note: ["note", Info],
};
const severity = Object.keys(icons);

export const hasIcon = (event: Recorded) => event.kind in icons;

const Glyph = ({ kind, x, y }: { kind: string; x: number; y: number }) =>
  <svg class="icon" x={x} y={y} width={12} height={12} viewBox="0 0 24 24">{strokes(icons[kind]![1])}</svg>;

/** The icons of one lane, at the height `y`. Icons that would overlap become one icon with a number. */
export function Markers({ events, name, scale, y }: { events: Recorded[]; name: string; scale: Scale; y: number }) {
  const groups: { x: number; events: Recorded[] }[] = [];
  for (const event of events.slice(countUntil(events, scale.from - 1e-6), countUntil(events, scale.to))) {
    const [x, last] = [scale.x(event.at), groups.at(-1)];
    if (last && x - last.x < 22 + (last.events.length > 1 ? 6 * String(last.events.length).length : 0)) last.events.push(event);
    else groups.push({ x, events: [event] });
  }
  return (
    <>
      {groups.map(({ x, events }) => {
        const kind = severity.find((kind) => events.some((event) => event.kind === kind))!;
        const more = events.length > 1 ? String(events.length) : "";
        const lines = events.slice(0, 8).map((event) => `${seconds(event.at)}  ${icons[event.kind]![0]}: ${event.text}`);
        if (events.length > 8) lines.push(`… and ${events.length - 8} more`);
        return (
          <g class="marker" data-tip={`${name}\n${lines.join("\n")}`}>
            <rect x={x - 9} y={y - 9} width={18 + (more ? 5 + more.length * 6 : 0)} height={18} rx={4} />
            <Glyph kind={kind} x={x - 6} y={y - 6} />
            {more && <text x={x + 9} y={y + 4}>{more}</text>}
          </g>
        );
      })}
    </>
  );
}

/** The meaning of the icons of `kinds`. */
export const MarkerLegend = ({ kinds }: { kinds: ReadonlySet<string> }) => (
  <>
    {severity.filter((kind) => kinds.has(kind)).map((kind) => (
      <li class="glyph"><svg class="icon" viewBox="0 0 24 24">{strokes(icons[kind]![1])}</svg>{icons[kind]![0]}</li>
    ))}
  </>
);
