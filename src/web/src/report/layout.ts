// The places of everything in the timeline, from the top: the axis, faults, nodes and clients.

import { BAR } from "../shared/lanes";
import { clients, elections, faultRows, nodes, type Client, type Request } from "./history";
import { hasIcon } from "./markers";
import { run } from "./recording";

/** The flag of the violation, and the times. */
export const AXIS = 40;
export const FAULT = 20;
/** The bar of a node, and the track below it for the commit index and icons. */
export const TRACK = 24;
const NODE = BAR + TRACK + 10;
/** The bar of a request, and the text under the bars of a client that shows an offending request. */
export const REQUEST = 16;
const CALLOUT = 18;

export const clusterEvents = run.events.filter((event) => hasIcon(event) && !run.nodes.includes(event.node ?? ""));

let y = AXIS;
export const faultsTop = y;
y += faultRows ? faultRows * FAULT + 4 : 0;
export const clusterTop = y;
if (clusterEvents.length) y += 26;
// The labels of the times without a leader.
if (elections.length) y += 20;

/** The top of each node's lane, by the number of the node. */
export const nodeTops = new Map<number, number>();
export const nodesTop = y;
for (const node of nodes) { nodeTops.set(node.id, y); y += NODE; }
export const nodesBottom = y - 10;

/** The lines from offending requests to the violation end here. */
export const between = y + 6;
if (clients.length) y += 16;

/** The top of each client's lane, its height, and the number of texts under its bars. */
export const lanes = new Map<Client, { top: number; height: number; callouts: number }>();
for (const client of clients) {
  const callouts = Math.min(client.requests.filter((request) => request.offending).length, 4);
  const height = client.rows * (REQUEST + 2) + callouts * CALLOUT + 4;
  lanes.set(client, { top: y, height, callouts });
  y += height + 6;
}
export const height = y;

export const requestTop = (client: Client, request: Request) => lanes.get(client)!.top + 3 + request.row * (REQUEST + 2);
export const calloutTop = (client: Client, row: number) => lanes.get(client)!.top + 3 + client.rows * (REQUEST + 2) + row * CALLOUT;
