// The token of the user, and who the node says that the user is.
//
// The token is in `sessionStorage`. So it survives a reload, and ends with the tab.

import { signal } from "@preact/signals";
import { PREFIX } from "./service";
import type { Caller, Problem } from "./types";

const STORAGE_KEY = "yakt-token";

/** Longest time that the check of a token may take. */
const CHECK_LIMIT_MS = 10_000;

function stored(): string | null {
  try { return sessionStorage.getItem(STORAGE_KEY); } catch { return null; }
}

export const token = signal<string | null>(stored());
export const caller = signal<Caller | null>(null);
/** The 401 that a node answered. While there is one, the page shows only the sign-in form. */
export const refusal = signal<Problem | null>(null);

function keep(secret: string | null): void {
  token.value = secret;
  try {
    if (secret === null) sessionStorage.removeItem(STORAGE_KEY); else sessionStorage.setItem(STORAGE_KEY, secret);
  } catch { /* The browser forbids storage, so the token lasts until the next reload. */ }
}

/** The headers that identify the user. */
export const credentials = (secret: string | null = token.value): Record<string, string> =>
  (secret === null ? {} : { Authorization: `Bearer ${secret}` });

/** Notes the 401 `answer` to a request with the token `sent`. A late answer must not end a newer session. */
export async function noteRefusal(answer: Response, sent: string | null): Promise<void> {
  const problem: Problem | null = await answer.clone().json().catch(() => null);
  if (sent !== token.value || refusal.value) return;
  refusal.value = problem ?? { code: "unauthenticated", detail: "The node asks for a token.", status: 401 };
  caller.value = null;
  keep(null);
}

/** Signs in, if the page's own node accepts `secret`. Otherwise returns the reason. */
export async function signIn(secret: string): Promise<string | null> {
  // `fetch` throws on other characters in a header, which would look like a dead node.
  if (!/^[ -~]+$/.test(secret)) return "A token contains only ASCII letters, digits and punctuation.";
  try {
    const answer = await fetch(`${PREFIX}/cluster/caller`, { headers: credentials(secret), signal: AbortSignal.timeout(CHECK_LIMIT_MS) });
    if (!answer.ok) return ((await answer.json()) as Problem).detail;
    caller.value = await answer.json();
  } catch {
    return "The node of this page does not answer.";
  }
  keep(secret);
  refusal.value = null;
  return null;
}

/** Forgets the token. The reload also forgets everything that the page has read with it. */
export function signOut(): void {
  keep(null);
  location.reload();
}

/** The roles that may make changes. */
export type Right = "write" | "admin";

/** Why the user may not make a change that needs `right`, or `null`. The node has the last word. */
export function lacking(right: Right): string | null {
  const user = caller.value;
  if (!user?.authenticates || user.role === "admin" || user.role === right) return null;
  return `This needs the role ${right}. You are signed in with the role ${user.role}.`;
}
