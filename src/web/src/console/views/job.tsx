// Jobs: their progress, the reason for a wait, and their controls.

import type { JSX } from "preact";
import { count, date, duration, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { headline, isCurrent, isUnfinished, jobs, jobsError } from "../jobs";
import { Action } from "../operation";
import { steerJob, throttleJob, type Step } from "../operations/jobs";
import { bytes, exactRate } from "../sizes";
import type { Job } from "../types";

/** Jobs that the banner names. */
const BANNERS_MAX = 2;

const totalOf = ({ done, moving, waiting }: Job): number => done + moving + (waiting ?? 0);

function progressText(job: Job): string {
  if (!isUnfinished(job)) return `${plural(job.done, "move")} finished${job.moving ? `, ${count(job.moving)} in flight` : ""}.`;
  if (job.waiting === null) return "It has no plan yet.";
  return `${count(job.done)} of ${plural(totalOf(job), "move")} finished, ${count(job.moving)} in flight.`;
}

function Progress({ job }: { job: Job }): JSX.Element {
  const { bytesDone, bytesTotal, stuck } = job;
  const isOpen = isUnfinished(job);
  const [value, max] = bytesTotal ? [bytesDone ?? 0, bytesTotal] : [job.done, totalOf(job)];
  return (
    <>
      {isOpen && <progress max={max || 1} value={value} aria-label={bytesTotal ? "Copied bytes" : "Finished moves"} />}
      <p role="status">
        {bytesTotal !== null && <strong>{bytes(bytesDone ?? 0)}{isOpen && ` of ${bytes(bytesTotal)}`} copied. </strong>}
        {progressText(job)}{stuck > 0 && ` ${plural(stuck, "partition")} cannot move.`}
        {job.fewerRacks ? ` ${plural(job.fewerRacks, "move")} went into fewer racks.` : ""}
        {bytesTotal === null && isOpen && job.waiting !== null && <span class="soft"> The sizes are unknown, so the job counts replicas.</span>}
      </p>
    </>
  );
}

export function JobPanel({ job }: { job: Job }): JSX.Element {
  const { id, state, throttle, started, ended, reason } = job;
  const isOpen = isUnfinished(job);
  const step = (name: Step, style = ""): JSX.Element => <Action class={style} aria-label={`${name} job ${id}`} onClick={() => steerJob(job, name)}>{name}</Action>;
  return (
    <div class="panel job" data-job={id} data-state={state} data-throttle={throttle ?? 0}>
      <h2 class={job.blocked ? "bad" : ""}>{headline(job)}</h2>
      <Progress job={job} />
      {job.cause && <p class="sentence">Healing has started it: {plain(job.cause)}.</p>}
      {reason && <p class={`sentence ${job.blocked ? "obstacles" : ""}`}>{plain(reason)}</p>}
      {isOpen && jobsError.value !== undefined && <p class="bad">The page cannot read the job now. This is its last known state.</p>}
      <p class="soft">
        Job {id} started on {date(started * 1_000)}{ended !== null && `, and took ${duration((ended - started) * 1_000)}`}.{" "}
        {isOpen && `${throttle ? `Its throttle is ${exactRate(throttle)}/s` : "It has no throttle"}, with at most ${plural(job.maxMoves, "move")} in flight.`}
      </p>
      <div class="tools">
        {isOpen && step(state === "paused" ? "Resume" : "Pause")}
        {isOpen && <Action aria-label={`Throttle job ${id}`} onClick={() => throttleJob(job)}>Throttle</Action>}
        {isOpen ? step("Cancel", "risky") : job.blocked && step("Dismiss")}
      </div>
    </div>
  );
}

/** The current jobs among `jobs`, and the newest one. */
export const JobPanels = ({ jobs }: { jobs: Job[] }): JSX.Element =>
  <>{jobs.filter((job, i) => i === 0 || isCurrent(job)).map((job) => <JobPanel key={job.id} job={job} />)}</>;

/** Leads from the other views to the current jobs. */
export function JobBanners(): JSX.Element {
  const shown = jobs().filter(isCurrent).sort((a, b) => Number(b.blocked) - Number(a.blocked)).slice(0, BANNERS_MAX);
  return <>{shown.map((job) => <p class={`banner ${job.blocked ? "" : "busy"}`}>{headline(job)}. {progressText(job)} <a href="#/moves">Follow it</a></p>)}</>;
}
