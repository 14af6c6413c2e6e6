// The first page: the health, the nodes, the leader and the elections.

import { useState } from "preact/hooks";
import { Elections } from "../../shared/elections";
import { count, date, duration, plural, timeAndMillis } from "../../shared/format";
import { gap, RoleBadge, type Election } from "../../shared/lanes";
import { plain } from "../../shared/text";
import { originAt } from "../api";
import { best, elections, home, lanes, members, now, originOf, rate, reign, statuses } from "../cluster";
import { allElections, ballots, voters, type KnownElection } from "../history";
import { mode } from "../mode";
import { propose } from "../operation";
import type { Member } from "../types";
import { Curl, useClock } from "../ui";
import { Health } from "./health";
import { Kafka } from "./kafka";
import { Timeline, type View } from "./timeline";

function Headline() {
  const present = reign.value;
  useClock(present?.ended != null ? 50 : 1_000);
  const last = elections.value.at(-1);
  if (!present) return <h2>Looking for the leader …</h2>;
  const { leader, term, since, ended } = present;
  if (ended !== null) {
    const voters = members.value.filter((node) => node.voter);
    const isMajority = voters.filter((node) => statuses.value.has(node.id)).length > voters.length / 2;
    return (
      <>
        <h2 class="bad">No leader for {duration(now() - ended)}</h2>
        <p>Node {leader} led until {timeAndMillis(ended)}. {isMajority ? "The others are electing a new leader." : "The others elect a new leader as soon as a majority answers."}</p>
      </>
    );
  }
  // Of an earlier election, the page knows only the time of the leader's first command.
  const isSeen = last?.to === since;
  return (
    <>
      <h2>Node {leader} leads</h2>
      <p>
        In term {count(term)}, since {date(since)} {isSeen ? "" : "or earlier "}({isSeen ? "" : "over "}{duration(now() - since)}).
        {last && <> Before that, the cluster had no leader for <strong>{gap(last)}</strong>.</>}
      </p>
    </>
  );
}

function Facts() {
  const status = best.value;
  const up = members.value.filter((node) => statuses.value.has(node.id)).length;
  return (
    <dl class="facts">
      <div><dt>Nodes that answer</dt><dd>{up} <small>of {members.value.length}</small></dd></div>
      <div><dt>Committed entries</dt><dd>{count(status?.committed ?? 0)}</dd></div>
      <div><dt>Entries per second</dt><dd>{count(Math.round(rate.value))}</dd></div>
    </dl>
  );
}

/** The time of day is ambiguous for an election of another day. */
const when = (at: number): string => (new Date(at).toDateString() === new Date(now()).toDateString() ? timeAndMillis(at) : date(at));

function cause({ before, lost, recalled }: KnownElection) {
  if (before === null) return "The earliest term that the nodes remember";
  if (recalled) return `Not seen by this page. Node ${before} led before`;
  return lost ? `Node ${before} stopped answering` : `Node ${before} gave up the lead`;
}

function Seen({ zoom }: { zoom: (election: Election) => void }) {
  return (
    <section>
      <h2>Elections</h2>
      {allElections.value.length === 0 ? (
        <p class="soft">The nodes remember none. To see one, end the leader's process: <code>kill -9</code> with the pid that{" "}
          the command <code>up</code> printed. Or hand over the lead in the table above.</p>
      ) : (
        <Elections elections={[...allElections.value].reverse()} votes={ballots.value} voters={voters.value}
          time={when} cause={cause} onShow={zoom} />
      )}
    </section>
  );
}

function NodeRow({ node }: { node: Member }) {
  const status = statuses.value.get(node.id);
  const leading = best.value;
  const state = lanes.value.get(node.id)?.spans.at(-1)?.state ?? "unseen";
  const copy = leading?.leader === leading?.node ? leading?.nodes.find((other) => other.id === node.id) : undefined;
  const lag = copy?.matched != null ? Math.max(0, leading!.committed - copy.matched) : null;
  const leads = state === "leader";
  // A node knows its own versions best. Other nodes remember those of a node that is down.
  const versions = status?.nodes.find((other) => other.id === node.id)?.versions ?? node.versions;
  const range = (part: "format" | "machine") => [...new Set([versions?.oldest[part], versions?.newest[part]])].join("–");
  const cell = (value: number | undefined | null) => <td class="number">{value == null ? "–" : count(value)}</td>;
  return (
    <tr data-node={node.id} data-state={state}>
      <th scope="row">Node {node.id}</th>
      <td><RoleBadge state={state} />{!node.voter && <small> {node.nonVoter ? "non-voter" : "no vote yet"}</small>}</td>
      {cell(status?.term)}
      {cell(status?.committed)}
      {cell(status?.applied)}
      <td class="number">{lag === null ? "–" : lag > 0 ? <strong>{count(lag)}</strong> : 0}</td>
      <td class="number">{status ? status.snapshot ? `up to ${count(status.snapshot)}` : "none" : "–"}</td>
      <td>{copy ? copy.unreachable ? <span class="bad">no</span> : "yes" : "–"}</td>
      <td>{status?.version || "–"}{versions && <small class="versions"> format {range("format")}, machine {range("machine")}</small>}</td>
      <td class="address"><a class="clipped" href={`${originAt(node.http)}/`} title={plain(node.http)}>{plain(node.http)}</a></td>
      <td class="actions">
        {node.nonVoter
          ? <button class="quiet" aria-label={`Promote node ${node.id}`} onClick={() => promote(node.id)}>Promote</button>
          : <button class="quiet" disabled={leads || !node.voter || !status} aria-label={`Make leader: node ${node.id}`} onClick={() => transfer(node.id)}>Make leader</button>}
        <button class="quiet" disabled={!status} aria-label={`Snapshot on node ${node.id}`} onClick={() => snapshot(node)}>Snapshot</button>
        <button class="quiet risky" aria-label={`Remove node ${node.id}`} onClick={() => remove(node)}>Remove</button>
      </td>
    </tr>
  );
}

function transfer(id: number) {
  const present = reign.value;
  propose({
    title: `Make node ${id} the leader?`,
    effects: [
      present ? `Node ${present.leader} leads now. It sends all entries to node ${id}, and then hands over.` : `Node ${id} becomes the leader.`,
      "Writes pause for some milliseconds. No acknowledged write is lost.",
    ],
    verb: "Make it the leader",
    change: { method: "POST", path: "/cluster/leader", body: { node: id } },
  });
}

function snapshot(node: Member) {
  const own = node.id === home.value;
  const applied = statuses.value.get(node.id)?.applied ?? 0;
  propose({
    title: own ? `Take a snapshot on node ${node.id}?` : `Only node ${node.id} itself can take its snapshot`,
    effects: own
      ? [`The node writes everything that it has applied (up to entry ${count(applied)}) to its disk, and then deletes most of these entries from its log.`,
        "Other nodes are not affected. Nodes also take snapshots by themselves."]
      : [`Browsers send changes only to the node of this page. Run this command, or repeat this on the page of node ${node.id}.`],
    verb: "Take a snapshot",
    elsewhere: own ? undefined : originOf(node),
    change: { method: "POST", path: "/cluster/snapshot" },
  });
}

const voterCount = (): number => members.value.filter((node) => node.voter).length;

/** The failures that a cluster with this number of voters survives, in words. */
function tolerance(voters: number): string {
  const spare = Math.max(0, Math.ceil(voters / 2) - 1);
  return spare ? `Then the cluster still works if ${spare} of them fail${spare === 1 ? "s" : ""}.` : "Then the cluster stops if one of them fails.";
}

function promote(id: number) {
  const voters = voterCount() + 1;
  propose({
    title: `Make node ${id} a voter?`,
    effects: [
      `The cluster will have ${plural(voters, "voter")}. ${tolerance(voters)}`,
      "The node must run, and must have caught up. It becomes a non-voter again only if you replace it.",
    ],
    verb: "Promote it",
    change: { method: "POST", path: `/cluster/nodes/${id}/promote` },
  });
}

function remove(node: Member) {
  const voters = voterCount() - (node.voter ? 1 : 0);
  propose({
    title: `Remove node ${node.id} from the cluster?`,
    effects: [
      `${plural(voters, "voter")} remain${voters === 1 ? "s" : ""}. ${tolerance(voters)}`,
      "The process of the node stops soon. If it is started again on its data directory, it joins again.",
    ],
    verb: "Remove it",
    danger: true,
    change: { method: "DELETE", path: `/cluster/nodes/${node.id}` },
  });
}

export function Cluster() {
  const [view, setView] = useState<View>({ to: null, span: 30_000 });
  // Leaves room for the votes and for the first moments of the new leader.
  const zoom = ({ from, to }: Election) => {
    const span = Math.max(1_000, (to - from) * 2.2);
    setView({ to: to + span * 0.3, span });
    document.querySelector(".timeline")?.scrollIntoView({ block: "nearest" });
  };
  return (
    <>
      <Health />
      <header class="heading hero">
        <div role="status"><Headline /></div>
        <Facts />
      </header>
      <Timeline view={view} onView={setView} />
      <section>
        <h2>Nodes</h2>
        {best.value?.activeVersion && (
          <p class="active-version">Active: format {best.value.activeVersion.format}, machine version {best.value.activeVersion.machine}</p>
        )}
        <div class="scroll" tabIndex={0} role="region" aria-label="Nodes">
          <table class="nodes">
            <thead>
              <tr>
                <th>Node</th><th>Role</th><th class="number">Term</th><th class="number">Committed</th><th class="number">Applied</th>
                <th class="number">Lag</th><th class="number">Snapshot</th><th title="Whether the leader reaches the node">Reachable</th><th>Version</th><th>Address</th>
                <th><span class="hidden">Operations</span></th>
              </tr>
            </thead>
            <tbody>{members.value.map((node) => <NodeRow key={node.id} node={node} />)}</tbody>
          </table>
        </div>
        <Curl path="/cluster" />
      </section>
      <Seen zoom={zoom} />
      {mode.value?.isKafka && <Kafka />}
    </>
  );
}
