// Requests to the cluster. Every node answers every read, so a read goes to another node if the
// page's own node is dead. A change goes only to the page's own node: browsers send no change to
// another origin, and the nodes would refuse it.

import { computed, signal } from "@preact/signals";
import { asciiJson, plain } from "../shared/text";
import { PREFIX } from "./service";
import { caller, credentials, noteRefusal, token } from "./session";
import type { Problem } from "./types";

/** Longest time that a read may take. A node answers after 3 s, whatever happens. */
const READ_LIMIT_MS = 5_000;
/** Longest time for a read that examines all partitions, or waits for the brokers. */
const SLOW_READ_LIMIT_MS = 60_000;
/** Longest time that a change may take. */
const CHANGE_LIMIT_MS = 15_000;

/** The address of the node that served the page. */
export const HOME = location.origin + PREFIX;

/** The URL of a member's HTTP address. All members have the same prefix, and all use TLS or none. */
export const originAt = (address: string): string => `${location.protocol}//${address}${PREFIX}`;
export const hostOf = (origin: string): string => plain(origin.replace(/^https?:\/\//, ""));

/** The other nodes that can be asked, as origins. `cluster.ts` keeps the list. */
export const others = signal<string[]>([]);

/** The node that answers the reads. */
export const source = signal(HOME);

/** Whether the page's own node answers. Only then can the page change the cluster. */
export const homeAnswers = computed(() => source.value === HOME);

export class ApiError extends Error {
  constructor(readonly problem: Problem) {
    super(problem.detail);
  }
}

async function parsed(answer: Response): Promise<any> {
  if (answer.ok) return answer.status === 204 ? null : answer.json();
  const problem = await answer.json().catch(() => null);
  throw new ApiError(
    problem ?? { code: "unreadable", detail: `The node answered ${answer.status}.`, status: answer.status },
  );
}

/** Sends one request to one node, with the user's token. */
export async function send(node: string, path: string, request: RequestInit = {}): Promise<Response> {
  const sent = token.peek();
  const headers = { ...request.headers, ...credentials(sent) };
  const answer = await fetch(node + path, { signal: AbortSignal.timeout(READ_LIMIT_MS), ...request, headers });
  // Another member may not know a new token yet.
  if (answer.status === 401 && (node === HOME || node === source.value)) await noteRefusal(answer, sent);
  return answer;
}

/** Reads `path` from the first node that answers, and returns the answer. */
export async function ask(path: string, signal?: AbortSignal, limitMs = READ_LIMIT_MS): Promise<Response> {
  const nodes = [...new Set([source.value, HOME, ...others.value])];
  let failure: unknown;
  for (const node of nodes) {
    const limit = AbortSignal.timeout(limitMs);
    try {
      const answer = await send(node, path, { signal: signal ? AbortSignal.any([signal, limit]) : limit });
      // Another node may know a leader.
      if (answer.status !== 503 || node === nodes.at(-1)) {
        if (answer.ok) source.value = node;
        return answer;
      }
    } catch (error) {
      if (signal?.aborted) throw error;
      failure = error;
    }
  }
  throw failure ?? new Error("No node answers.");
}

/** Reads JSON. */
export async function get<T>(path: string, signal?: AbortSignal): Promise<T> {
  return parsed(await ask(path, signal));
}

/** Reads JSON that takes long to compute, such as a plan. */
export async function getSlowly<T>(path: string, signal?: AbortSignal): Promise<T> {
  return parsed(await ask(path, signal, SLOW_READ_LIMIT_MS));
}

export interface Change {
  method: "POST" | "DELETE";
  path: string;
  body?: unknown;
}

/** The key of the latest change, and the time of its first attempt. */
let attempted = { key: "", at: 0 };

/** Makes a change through the page's own node. Repetitions with the same `key` take effect once. */
export async function change({ method, path, body }: Change, key: string): Promise<any> {
  const headers: Record<string, string> = { "Idempotency-Key": key };
  if (attempted.key === key) headers["yakt-retry-age"] = String(Math.max(1, Math.ceil((Date.now() - attempted.at) / 1000)));
  else attempted = { key, at: Date.now() };
  if (body !== undefined) headers["Content-Type"] = "application/json";
  const request = { method, headers, body: JSON.stringify(body), signal: AbortSignal.timeout(CHANGE_LIMIT_MS) };
  return parsed(await send(HOME, path, request));
}

/** A random key for one intended change. `randomUUID` does not exist on pages without TLS. */
export function newKey(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), (n) => n.toString(36)).join("-");
}

/** One word for a POSIX shell. */
const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** The command line for a request to the node at `origin`. It names a variable instead of the secret token. */
export function curl(path: string, change?: Change, origin: string = source.value): string {
  const url = quoted(origin + path) + (caller.value?.authenticates ? ' -H "Authorization: Bearer $YAKT_TOKEN"' : "");
  if (!change) return path.startsWith("/watch") || path.endsWith("/watch") ? `curl -sN ${url}` : `curl -s ${url}`;
  const body = change.body === undefined ? "" : ` -H 'Content-Type: application/json' -d ${quoted(asciiJson(change.body))}`;
  return `curl -s -X ${change.method} ${url}${body}`;
}
