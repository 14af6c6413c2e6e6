// The steps of the run, the cursor that moves from one to the next, and the time that the page shows.

import { batch, computed, signal } from "@preact/signals";
import { offending, violation } from "./history";
import { words } from "./metadata";
import { states } from "./nodes";
import { countUntil, run, took, total, type Operation } from "./recording";

/** An event, a request or a message. */
export interface Step {
  at: number;
  /** Its number among all steps. */
  place: number;
  /** The number of events up to it, which determine the states of the nodes. */
  events: number;
  host: string;
  kind: string;
  term: number | null;
  index: number | null;
  text: string;
  isBad: boolean;
  isMessage: boolean;
}

const blank = { term: null, index: null, isBad: false, isMessage: false };

export const requestText = ({ text, node, kind, outcome, begin, end }: Operation) =>
  `${text} at ${node} → ${kind}: ${outcome}${end === null ? "" : ` (${took(begin, end)})`}`;

const all = [
  ...run.events.map((event) => {
    const change = event.kind === "apply" ? words.get(`${event.index}/${event.term}`) : undefined;
    const text = `${change ? `${change} ` : ""}${event.text}${event.others?.length ? ` [${event.others.join(", ")}]` : ""}`;
    const { at, node, kind, term = null, index = null } = event;
    return { at, host: node ?? "", kind, term, index, text, isBad: kind === "violation", isMessage: false };
  }),
  ...run.operations.map((request) =>
    ({ ...blank, at: request.begin, host: request.client, kind: "request", text: requestText(request), isBad: request.offending })),
  ...run.messages.map(({ sent, answered, from, to, kind, text }) =>
    ({ ...blank, at: sent, host: from, kind, text: `to ${to}: ${text} (${answered === null ? "never answered" : took(sent, answered)})`, isMessage: true })),
].sort((a, b) => a.at - b.at);

let events = 0;
const everything: Step[] = all.map((step, place) => {
  if (!step.isMessage && step.kind !== "request") events++;
  return { ...step, place, events };
});

/** The kinds of events, and of messages. */
export const eventKinds = [...new Set(everything.filter((step) => !step.isMessage).map((step) => step.kind))].sort();
export const messageKinds = [...new Set(run.messages.map((message) => message.kind))].sort();

/** Each entry of the log causes these events on every node. They are no steps until the reader chooses them. */
const LOG_KINDS = ["append", "sync", "commit", "apply"];
export const hiddenKinds = signal<ReadonlySet<string>>(new Set(LOG_KINDS));
export const hasLog = computed(() => !LOG_KINDS.some((kind) => hiddenKinds.value.has(kind)));
export const flipLog = () => {
  const others = [...hiddenKinds.value].filter((kind) => !LOG_KINDS.includes(kind));
  hiddenKinds.value = new Set(hasLog.value ? [...others, ...LOG_KINDS] : others);
};

export const hasMessages = signal(false);
export const shownMessages = signal<ReadonlySet<string>>(new Set(messageKinds.filter((kind) => !/append|heartbeat/i.test(kind))));
export const filter = signal("");

/** The steps that the reader has chosen. */
export const steps = computed(() => {
  const wanted = filter.value.trim().toLowerCase();
  const [hidden, messages] = [hiddenKinds.value, hasMessages.value ? shownMessages.value : new Set()];
  return everything.filter((step) => (step.isMessage ? messages.has(step.kind) : !hidden.has(step.kind))
    && (!wanted || `${step.host} ${step.kind} ${step.text}`.toLowerCase().includes(wanted)));
});

// ---- The visible time ----

export const view = signal({ from: 0, to: total });

/** A pointer that moves less than this many pixels clicks. Otherwise, it drags the visible time. */
export const CLICK_MAX = 3;

export function show(from: number, to: number) {
  const span = Math.min(Math.max(to - from, 1), total * 1.08);
  const begin = Math.max(-total * 0.02, Math.min(from, total * 1.06 - span));
  view.value = { from: begin, to: begin + span };
}

/** Shows the last `millis` before the violation or the end, with room for the flag after it. */
export function showLast(millis: number) {
  const end = violation?.at ?? total;
  const from = Math.max(0, end - millis);
  show(from, end + Math.max(end - from, 10) * 0.06);
}

export function showOffending() {
  const from = Math.min(...offending.map((request) => request.begin));
  const to = Math.max(...offending.map((request) => request.until));
  const margin = Math.max(to - from, 200) * 0.25;
  show(from - margin, to + margin);
}

/** Shows the last 10 s and all offending requests. If those began over a minute before, shows only them. */
function showDefault() {
  if (!violation) return show(0, total);
  const first = Math.min(violation.at, ...offending.map((request) => request.begin));
  if (violation.at - first > 60_000) return showOffending();
  showLast(Math.max(10_000, (violation.at - first) * 1.1));
}

/** Changes the length of the visible time. The time `at` stays where it is. */
export function zoom(factor: number, at: number) {
  const { from, to } = view.value;
  show(at - (at - from) * factor, at + (to - at) * factor);
}

// ---- The cursor ----

/** The time of the cursor, and the last step up to it. Between two steps, the cursor is later than its step. */
export const cursor = signal({ at: 0, place: -1 });

/** The number of the chosen step at the cursor. -1 before the first one. */
export const current = computed(() => countUntil(steps.value, cursor.value.place, (step) => step.place) - 1);

/** The states of all nodes before the step at the cursor, and after it. */
export const present = computed(() => {
  const before = steps.value[current.value - 1]?.events ?? 0;
  const after = everything[cursor.value.place]?.events ?? 0;
  return states(Math.min(before, after), after);
});

/** Moves the cursor to a time. */
export function moveTo(at: number) {
  const time = Math.max(0, Math.min(total, at));
  cursor.value = { at: time, place: countUntil(everything, time) - 1 };
}

/** Moves the cursor to a step, and keeps it visible. `edge` is the width of the margin at each end of the visible time, as a fraction of it. */
export function goTo(step: Step | undefined, edge = 0) {
  if (!step) return;
  batch(() => {
    cursor.value = { at: step.at, place: step.place };
    const { from, to } = view.value;
    const margin = (to - from) * edge;
    // Leaves more room in the direction of the movement.
    const place = step.at < from + margin ? 0.75 : step.at > to - margin ? 0.25 : null;
    if (place === null) return;
    const begin = step.at - (to - from) * place;
    show(begin, begin + (to - from));
  });
}

/** Moves the cursor by `count` steps. */
export function go(count: number) {
  // If the cursor is later than its step, one step back is that step.
  const step = steps.value[current.value];
  const isBetween = step?.place !== cursor.value.place || step!.at < cursor.value.at;
  const target = current.value + count + (count < 0 && isBetween ? 1 : 0);
  goTo(steps.value[Math.max(0, Math.min(steps.value.length - 1, target))], 0.04);
}

/** Opens the page as its fragment says: `#from=1000&to=2000&at=1500&messages=vote`, in milliseconds. */
export function open() {
  const wanted = new URLSearchParams(location.hash.slice(1));
  const messages = wanted.get("messages");
  if (messages !== null) hasMessages.value = true;
  if (messages) shownMessages.value = new Set(messageKinds.filter((kind) => messages === "all" || messages.split(",").includes(kind)));
  if (wanted.has("from") && wanted.has("to")) show(Number(wanted.get("from")), Number(wanted.get("to"))); else showDefault();
  if (wanted.has("at")) moveTo(Number(wanted.get("at")));
  else if (violation) goTo(everything.find((step) => step.kind === "violation") ?? everything.at(-1));
  else moveTo(total);
}
