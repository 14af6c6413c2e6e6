// The state of every node at the cursor, and the metadata that it knows.

import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";
import { count, plural } from "../shared/format";
import { RoleBadge } from "../shared/lanes";
import { Rows } from "../shared/rows";
import { Badge } from "../shared/ui";
import { columns, compare, hasRecords, objectsOf, summary, type Knowledge } from "./metadata";
import { lastEntry, termAt, type NodeState } from "./nodes";
import { present } from "./steps";

/** Entries of the log that are drawn. */
const ENTRIES = 10;

/** The end of a log. The same column is the same index on every node. */
function Log({ node, end }: { node: NodeState; end: number }) {
  const last = lastEntry(node);
  const first = node.log[0]?.first;
  const begin = Math.max(0, end - ENTRIES + 1);
  const cells = Array.from({ length: Math.min(ENTRIES, end + 1) }, (_, i) => {
    const [index, term] = [begin + i, termAt(node, begin + i)];
    if (term === undefined) return <i class={index <= (node.purged?.index ?? -1) ? "purged" : "none"} />;
    const state = node.role === "down" ? "stored" : index <= (node.committed ?? -1) ? "committed" : "open";
    return <i class={`${state} ${index > (node.synced ?? -1) ? "volatile" : ""}`}>{term}</i>;
  });
  return (
    <>
      <span class="entries" aria-hidden="true">{cells}</span>
      <span class="hidden">{last ? `entries ${first ?? "none"} to ${last.index}, the last one of term ${last.term}` : "empty"}</span>
    </>
  );
}

function Cell({ of, before, children, ...rest }: { of: unknown; before: unknown; children: ComponentChildren; class?: string }) {
  const isNew = JSON.stringify(of) !== JSON.stringify(before);
  return <td {...rest} data-new={isNew || undefined}>{children}{isNew && <span class="hidden"> (changed)</span>}</td>;
}

function NodeRow({ node, before, end }: { node: NodeState; before: NodeState; end: number }) {
  const isDown = node.role === "down";
  const number = (of: (node: NodeState) => number | null | undefined) => {
    const value = of(node);
    return <Cell class="number" of={value ?? null} before={of(before) ?? null}>{value == null ? "–" : count(value)}</Cell>;
  };
  const vote = ({ vote }: NodeState) => (vote ? `node ${vote.candidate}, term ${vote.term}` : "–");
  const members = ({ members }: NodeState) => members.at(-1)?.text ?? "–";
  return (
    <tr data-node={node.id} data-state={node.role} class={isDown ? "soft" : ""}>
      <th scope="row">Node {node.id}</th>
      <Cell of={[node.role, node.why, node.isPaused]} before={[before.role, before.why, before.isPaused]}>
        <RoleBadge state={node.role} why={node.why} />{node.isPaused && <> <Badge tone="warn">paused</Badge></>}
      </Cell>
      {number(({ term }) => term || null)}
      <Cell of={vote(node)} before={vote(before)}>{vote(node)}</Cell>
      <Cell of={[node.log, node.synced]} before={[before.log, before.synced]}><Log node={node} end={end} /></Cell>
      {number((node) => lastEntry(node)?.index)}
      {number(({ committed }) => committed)}
      {number(({ applied }) => applied)}
      <Cell of={members(node)} before={members(before)}>{members(node)}</Cell>
      {hasRecords && <td>{node.applied === null ? "–" : summary(objectsOf(node))}</td>}
    </tr>
  );
}

export function Nodes() {
  const [before, nodes] = present.value;
  const end = Math.max(-1, ...nodes.map((node) => lastEntry(node)?.index ?? -1));
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label="Nodes at the cursor">
      <table class="nodes">
        <thead>
          <tr>
            <th>Node</th><th>Role</th><th class="number">Term</th><th>Vote</th>
            <th title="The terms of the last entries. Uncommitted entries have an outline. It is dashed until the entry is on the disk.">
              Log{end >= 0 && <small> entries {count(Math.max(0, end - ENTRIES + 1))} to {count(end)}</small>}
            </th>
            <th class="number">Last</th><th class="number">Committed</th><th class="number">Applied</th><th>Members</th>{hasRecords && <th>Metadata</th>}
          </tr>
        </thead>
        <tbody>{nodes.map((node, i) => <NodeRow key={node.id} node={node} before={before[i]!} end={end} />)}</tbody>
      </table>
    </div>
  );
}

const marks: Record<Knowledge, ComponentChildren> = {
  latest: "yes", older: <Badge tone="warn">older</Badge>, missing: <Badge tone="bad">not yet</Badge>, deleted: <Badge>deleted</Badge>,
};

/** Without records, the page only knows which commands a node has applied. */
const [title, noun] = hasRecords ? ["Known metadata", "object"] : ["Applied commands", "command"];

/** All objects, with the nodes that know them. */
export function Metadata() {
  const nodes = present.value[1].filter((node) => node.applied !== null);
  const id = nodes.map((node) => `${node.id}:${node.applied}`).join();
  const objects = useMemo(() => compare(nodes), [id]);
  const differing = objects.filter((object) => !object.isEqual).length;
  return (
    <section>
      <h2>{title}</h2>
      <p class="soft">
        {objects.length === 0 ? `No node knows ${noun === "object" ? "an object" : "a command"} at the cursor.`
          : differing === 0 ? `All running nodes know the same ${plural(objects.length, noun)}.`
            : `The running nodes disagree on ${plural(differing, noun)}, listed first.`}
      </p>
      {objects.length > 0 && (
        <div class="known" style={{ "--nodes": nodes.length }}>
          <Rows label={title} layout="objects" size={objects.length} empty=""
            head={["Entry", "Kind", "Name", "Latest value", ...nodes.map((node) => `Node ${node.id}`)]}
            tone={(index) => (objects[index]!.isEqual ? "" : "differs")}
            row={(index) => [count(objects[index]!.latest.index), ...columns(objects[index]!.latest), ...objects[index]!.knows.map((one) => marks[one])]} />
        </div>
      )}
    </section>
  );
}
