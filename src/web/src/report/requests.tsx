// The requests of the clients, as bars. Offending requests are connected to the node that was asked, and to the violation.

import { BAR, isVisible, type Scale } from "../shared/lanes";
import { clients, violation, type Client, type Request } from "./history";
import { between, calloutTop, lanes, nodeTops, REQUEST, requestTop, TRACK } from "./layout";
import { arrow } from "./messages";
import { idOf, seconds, took } from "./recording";

export type Found = { client: Client; request: Request };

/** The part of a text that fits. */
export const cut = (text: string, room: number) => {
  const kept = Math.floor(room / 6);
  return text.length <= kept ? text : kept < 4 ? "" : `${text.slice(0, kept - 1)}…`;
};

const place = ({ begin, until }: Request, { x, width }: Scale): [left: number, width: number] => {
  const left = Math.max(0, Math.min(width, x(begin)));
  return [left, Math.max(2, Math.min(width, x(until)) - left)];
};

/** The request at a point. */
export function requestAt(scale: Scale, x: number, y: number): Found | undefined {
  const client = clients.find((client) => { const { top, height } = lanes.get(client)!; return y >= top && y < top + height; });
  const request = client?.requests.findLast((request) => {
    const [top, [left, width]] = [requestTop(client, request), place(request, scale)];
    return isVisible(scale, request.begin, request.until) && y >= top && y <= top + REQUEST && x >= left - 1 && x <= left + width + 1;
  });
  return request && { client: client!, request };
}

export function tipOf({ request: { client, node, text, kind, offending, outcome, begin, end } }: Found): string {
  const answer = end === null ? "never answered" : `took ${took(begin, end)}`;
  return `${client} asked ${node}: ${text}\n${kind}${offending ? ", offending" : ""}: ${outcome}\n${seconds(begin)}, ${answer}`;
}

/** The bars of one client. Those of one kind are a single path, because there may be thousands. */
export function Requests({ client, scale }: { client: Client; scale: Scale }) {
  const { top, height } = lanes.get(client)!;
  const bars: Record<string, string[]> = { rejected: [], ok: [], failed: [], unknown: [], offending: [] };
  const texts = [];
  const last: Record<string, number> = {};
  for (const request of client.requests) {
    if (!isVisible(scale, request.begin, request.until)) continue;
    const [[left, width], y] = [place(request, scale), requestTop(client, request)];
    const kind = request.offending ? "offending" : request.kind;
    // Bars in the same pixel would look like one.
    const pixel = Math.round(left);
    if (width <= 2 && last[`${kind}${request.row}`] === pixel) continue;
    last[`${kind}${request.row}`] = pixel;
    bars[kind]!.push(`M${left} ${y}h${width}v${REQUEST}h${-width}z`);
    const text = width > 34 && cut(request.text, width - 8);
    if (text) texts.push(<text class={kind} x={left + 5} y={y + 12}>{text}</text>);
  }
  // An unanswered request may take effect at any later time.
  const margin = (scale.to - scale.from) / 10;
  const open = client.requests.filter(({ kind, until }) => kind === "unknown" && until >= scale.from - margin && until <= scale.to);
  return (
    <g class="client">
      <rect class="lane" x={0} y={top} width={scale.width} height={height} rx={4} />
      {open.map((request) => <rect class="open" x={scale.x(request.until)} y={requestTop(client, request) + 2} width={40} height={REQUEST - 4} fill="url(#open)" />)}
      {Object.entries(bars).map(([kind, paths]) => paths.length > 0 && <path class={`request ${kind}`} d={paths.join("")} />)}
      {texts}
    </g>
  );
}

/** Connects a request to the lane of the asked node, and marks its time there. */
export function Asked({ client, request, scale }: Found & { scale: Scale }) {
  const top = nodeTops.get(idOf(request.node));
  if (top === undefined || !isVisible(scale, request.begin, request.until)) return null;
  const [[left, width], y, foot] = [place(request, scale), requestTop(client, request), top + BAR + TRACK];
  return (
    <g class={`asked ${request.offending ? "offending" : ""}`}>
      <path d={`M${left} ${y}V${foot}M${left + width} ${y}V${foot}`} />
      <rect x={left} y={foot - 4} width={width} height={4} />
      <path class="end" d={arrow(left, foot, -Math.PI / 2, 8)} />
    </g>
  );
}

/** A line from an offending request to the violation. */
function Blame({ client, request, scale }: Found & { scale: Scale }) {
  const [[left, width], y] = [place(request, scale), requestTop(client, request)];
  const x = Math.max(0, Math.min(scale.width, scale.x(violation!.at)));
  const side = x > left + width / 2 ? 1 : -1;
  const start = side > 0 ? left + width : left;
  if (Math.abs(x - start) < 16) {
    return <g class="blame"><path d={`M${start} ${y}L${x} ${between}`} /><path class="end" d={arrow(x, between, -Math.PI / 2, 9)} /></g>;
  }
  const bend = (part: number) => start + (x - start) * part;
  return (
    <g class="blame">
      <path d={`M${start} ${y + REQUEST / 2}C${bend(0.45)} ${y + REQUEST / 2} ${bend(0.55)} ${between} ${x - 8 * side} ${between}`} />
      <path class="end" d={arrow(x, between, side > 0 ? 0 : Math.PI, 9)} />
    </g>
  );
}

/** Offending requests, with their texts under the bars, at the side where there is room. */
export function Offending({ client, scale }: { client: Client; scale: Scale }) {
  const rows: [from: number, to: number][][] = [];
  const shown = client.requests.filter((request) => request.offending && isVisible(scale, request.begin, request.until));
  return (
    <>
      {shown.map((request) => {
        const text = `${request.text} at ${request.node} → ${request.outcome}`;
        const [[left, width], size] = [place(request, scale), text.length * 6.3 + 8];
        const edge = violation && violation.at > request.begin ? Math.min(scale.width, scale.x(violation.at)) : scale.width;
        const x = left + size < edge ? left : Math.max(4, Math.min(scale.width, left + width) - size);
        let row = rows.findIndex((taken) => taken.every(([from, to]) => x > to || x + size < from));
        if (row < 0) row = rows.push([]) - 1;
        rows[row]!.push([x, x + size]);
        return (
          <>
            <Asked client={client} request={request} scale={scale} />
            {violation && <Blame client={client} request={request} scale={scale} />}
            {row < lanes.get(client)!.callouts && <text class="callout" x={x} y={calloutTop(client, row) + 13}>{cut(text, scale.width - x)}</text>}
          </>
        );
      })}
    </>
  );
}
