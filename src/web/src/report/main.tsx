// The frame of the report: the verdict, the timeline, the state at the cursor, and the events.

import "./errors";
import { render } from "preact";
import { useSignal, useSignalEffect } from "@preact/signals";
import { Elections } from "../shared/elections";
import { count, plural } from "../shared/format";
import { isVisible, Legend, type Span } from "../shared/lanes";
import { ThemeButton } from "../shared/theme";
import { Tip } from "../shared/tip";
import { Command, Icon } from "../shared/ui";
import { Chip, Events } from "./events";
import { causes, clients, elections, faults, nodes, offending, violation, violations, votes } from "./history";
import { MarkerLegend } from "./markers";
import { visibleMessages } from "./messages";
import { Overview } from "./overview";
import { run, seconds, seed, total } from "./recording";
import { Metadata, Nodes } from "./state";
import { current, cursor, flipLog, go, hasLog, hasMessages, messageKinds, moveTo, open, show, showLast, shownMessages, showOffending, steps, view, zoom } from "./steps";
import { Timeline } from "./timeline";
import "../shared/shared.css";
import "./report.css";

const verdicts: Record<string, [words: string, tone: string]> = {
  clean: ["No rule was broken", "good"], unrecoverable: ["Unrecoverable", "warn"], safety: ["Safety violated", "bad"],
  liveness: ["Liveness violated", "bad"], crash: ["Crashed", "bad"], hang: ["Did not end", "bad"], undecided: ["Undecided", "warn"],
  recorded: ["Recorded events", "warn"],
};
const isRecorded = run.verdict.kind === "recorded";
const [verdict, tone] = verdicts[run.verdict.kind] ?? [run.verdict.kind, "bad"];

function Fact({ name, value, more }: { name: string; value: string; more?: string }) {
  return <div><dt>{name}</dt><dd>{value}{more && <small> {more}</small>}</dd></div>;
}

function Header() {
  const outcomes = ["ok", "rejected", "failed", "unknown"].flatMap((kind) => {
    const size = run.operations.filter((request) => request.kind === kind).length;
    return size ? [`${count(size)} ${kind}`] : [];
  });
  const all = run.messages.length + run.messages_left_out;
  return (
    <header class="heading hero">
      <div class="verdict">
        <h1 class={tone}>{verdict}</h1>
        {run.verdict.what && <p>{run.verdict.what}</p>}
        <Command text={run.command} />
      </div>
      <dl class="facts">
        <Fact name="Scenario" value={run.scenario} />
        {!isRecorded && <Fact name="Seed" value={seed} />}
        {violation && <Fact name="Violated at" value={seconds(violation.at)} />}
        <Fact name={isRecorded ? "Time" : "Virtual time"} value={seconds(total)} />
        <Fact name={isRecorded ? "Commands" : "Requests"} value={count(run.operations.length)} more={isRecorded ? "" : outcomes.join(", ")} />
        <Fact name="Events" value={count(run.events.length)} />
        <Fact name="Messages" value={count(run.messages.length)} more={run.messages_left_out ? `the last of ${count(all)}` : ""} />
      </dl>
    </header>
  );
}

/** The cursor and its buttons. They stay in view while the page scrolls. */
function Stepper() {
  const step = steps.value[current.value];
  const [isFirst, isLast] = [current.value <= 0, current.value >= steps.value.length - 1];
  return (
    <div class="stepper" role="group" aria-label="Steps">
      <button aria-label="First step" title="First step (Home)" disabled={isFirst} onClick={() => go(-Infinity)}><Icon name="ChevronFirst" /></button>
      <button aria-label="Previous step" title="Previous step (←)" disabled={isFirst} onClick={() => go(-1)}><Icon name="ChevronLeft" /></button>
      <button aria-label="Next step" title="Next step (→)" disabled={isLast} onClick={() => go(1)}><Icon name="ChevronRight" /></button>
      <button aria-label="Last step" title="Last step (End)" disabled={isLast} onClick={() => go(Infinity)}><Icon name="ChevronLast" /></button>
      <strong class="time">{seconds(cursor.value.at)}</strong>
      <p role="status">
        {step ? <><b class={step.isBad ? "bad" : ""}>{step.host || "cluster"} · {step.kind}</b> {step.text}</> : "Before the first step"}
      </p>
      <small>step {count(current.value + 1)} of {count(steps.value.length)}</small>
      <button aria-pressed={hasLog.value} onClick={flipLog}
        title="Also step through log entries. Choose other kinds of events below, under Events.">Log entries</button>
    </div>
  );
}

const eventKinds = new Set(run.events.map((event) => event.kind));
const roles: Span["state"][] = (["leader", "stale", "candidate", "follower", "learner", "down"] as const)
  .filter((role) => nodes.some((node) => node.spans.some((span) => span.state === role)));
const requestKinds = [...new Set(run.operations.map((request) => (request.offending ? "offending" : request.kind)))].sort();

const LegendList = () => (
  <ul class="legend">
    <Legend states={roles} />
    {nodes.some((node) => node.pauses.length > 0) && <li class="paused">paused</li>}
    {eventKinds.has("commit") && <li class="commits">commit index</li>}
    {faults.length > 0 && <li class="fault">network fault</li>}
    {requestKinds.map((kind) => <li class={`request ${kind}`}>{kind === "unknown" ? "request with an unknown outcome" : `${kind} request`}</li>)}
    <MarkerLegend kinds={eventKinds} />
  </ul>
);

/** The step at the cursor, with its whole text. */
function Happened() {
  const step = steps.value[current.value];
  return step ? <p class="happened">After {step.host || "the cluster"} · {step.kind}: {step.text}</p> : null;
}

/** The visible time, and the number of messages in it. */
function Range() {
  const { from, to } = view.value;
  const { count: all, drawn } = visibleMessages.value;
  const messages = drawn.length < all ? `${count(drawn.length)} of ${plural(all, "message")}, zoom in for the others` : plural(all, "message");
  return <span class="range">{seconds(Math.max(0, from))} to {seconds(Math.min(total, to))}{hasMessages.value && ` · ${messages}`}</span>;
}

function Page() {
  const pointer = useSignal<number | null>(null);
  useSignalEffect(() => {
    const drawn = offending.filter((request) => isVisible(view.value, request.begin, request.until)).length;
    Object.assign(document.documentElement.dataset, { offendingDrawn: drawn, step: current.value + 1, steps: steps.value.length });
  });
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => { event.preventDefault(); document.getElementById("main")!.focus(); }}>Skip to the content</a>
      <header class="top">
        <span class="mark"><b>YAKt</b></span>
        <span class="about">{isRecorded ? "Real cluster" : "Simulated run"}{run.build && <small title={run.build}> {run.build}</small>}</span>
        <ThemeButton />
      </header>
      <main id="main" tabIndex={-1}>
        <Header />
        <Stepper />
        <section class="timeline" aria-label="Timeline">
          <div class="tools">
            <button onClick={() => show(0, total)}>Whole run</button>
            <button onClick={() => showLast(5_000)}>Last 5 s{violation && " before the violation"}</button>
            {offending.length > 0 && <button onClick={showOffending}>Offending requests</button>}
            <button aria-label="Zoom in" onClick={() => zoom(0.5, cursor.value.at)}><Icon name="ZoomIn" /></button>
            <button aria-label="Zoom out" onClick={() => zoom(2, cursor.value.at)}><Icon name="ZoomOut" /></button>
            <button aria-pressed={hasMessages.value} disabled={run.messages.length === 0} onClick={() => { hasMessages.value = !hasMessages.value; }}>Messages</button>
            {hasMessages.value && (
              <div class="chips" role="group" aria-label="Kinds of messages">
                {messageKinds.map((kind) => (
                  <Chip kind={kind} set={shownMessages} isIn>{`${kind} ${count(run.messages.filter((message) => message.kind === kind).length)}`}</Chip>
                ))}
              </div>
            )}
            <Range />
          </div>
          <Overview />
          <Timeline pointer={pointer} />
          <LegendList />
        </section>
        <section>
          <h2>Nodes at {seconds(cursor.value.at)}</h2>
          <Happened />
          <Nodes />
        </section>
        <Metadata />
        {elections.length > 0 && (
          <section>
            <h2>Elections</h2>
            <Elections elections={elections} votes={votes} voters={0} time={seconds} cause={(election) => causes.get(election)!}
              onShow={({ from, to }) => {
                const span = Math.max(1_000, (to - from) * 2.2);
                show(to - span * 0.7, to + span * 0.3);
                moveTo(to);
                document.querySelector(".timeline")!.scrollIntoView({ block: "nearest" });
              }} />
          </section>
        )}
        <Events pointer={pointer} />
      </main>
      <Tip />
    </>
  );
}

document.title = `${verdict}: ${run.scenario}${isRecorded ? "" : `, seed ${seed}`}`;
open();
render(<Page />, document.getElementById("page")!);
Object.assign(document.documentElement.dataset, {
  verdict: run.verdict.kind, nodes: nodes.length, clients: clients.length, operations: run.operations.length, offending: offending.length,
  violations: violations.length, faults: faults.length, ready: "true",
});
