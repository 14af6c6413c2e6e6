// Kafka mode: its controllers, features and delegation tokens.

import type { JSX } from "preact";
import { count, date, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { get } from "../api";
import { loadFeatures } from "../mode";
import { caller, lacking } from "../session";
import type { DelegationToken, KafkaStatus, Migration } from "../types";
import { Curl, usePolled } from "../ui";

/** Rows that a table shows. */
const ROWS_MAX = 100;

/** The latest time that a `Date` can have. */
const DATE_MAX_MS = 8.64e15;

function Table({ label, head, rows }: { label: string; head: string[]; rows: (string | number)[][] }): JSX.Element {
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label={label}>
      <table>
        <thead><tr>{head.map((title) => <th>{title}</th>)}</tr></thead>
        <tbody>{rows.slice(0, ROWS_MAX).map((row) => <tr>{row.map((cell) => <td>{plain(String(cell)) || "–"}</td>)}</tr>)}</tbody>
      </table>
      {rows.length > ROWS_MAX && <p class="soft">The first {ROWS_MAX} of {count(rows.length)}.</p>}
    </div>
  );
}

const address = ({ host, port }: { host: string; port: string }): string => `${host}:${port}`;

/** A row for each of Kafka's voters, which are signposts while YAKt leads. */
function foreignRows({ phase, kafkaLeader, controllers }: Migration): (string | number)[][] {
  return controllers.map(({ id, address, running, neededBy, assumedFor }) => {
    const need = neededBy.length ? `needed by ${plural(neededBy.length, "broker")}` : assumedFor.length ? "assumed to be needed" : "not needed";
    const signpost = `${running === false ? "Silent signpost" : "Signpost"}, ${need}`;
    return [id, phase === "leading" ? signpost : id === kafkaLeader ? "Kafka's leader" : "Kafka's voter", address];
  });
}

export function Kafka(): JSX.Element | null {
  const isAdmin = caller.value !== null && lacking("admin") === null;
  const { value } = usePolled(`kafka ${isAdmin}`, 10_000, async (stop) => {
    const features = await loadFeatures(stop);
    const status = await get<KafkaStatus>("/describe_kafka?consistency=stale", stop);
    return { features, status, tokens: isAdmin ? await get<DelegationToken[]>("/get_delegation_tokens?consistency=stale", stop) : [] };
  });
  if (!value) return null;
  const { features, tokens, status: { clusterId, controllers, migration, registeredControllers = [] } } = value;
  const foreign = migration ? foreignRows(migration) : [];
  const observers = registeredControllers.filter((it) => foreign.every(([id]) => id !== it.id));
  return (
    <section class="kafka">
      <h2>Kafka</h2>
      {clusterId && <p>Brokers know this cluster as <code>{plain(clusterId)}</code>.</p>}
      <Table label="Controllers" head={["Controller", "Runs as", "Address"]} rows={[
        ...controllers.map((it) => [it.id, `Node ${it.node}`, address(it)]),
        ...foreign,
        ...observers.map((it) => [it.id, "Kafka's own, observing", it.listeners.map(address).join(", ")]),
      ]} />
      <Table label="Features" head={["Feature", "Level", "Highest level"]} rows={features.map((it) => [it.name, it.featureLevel, it.max])} />
      {tokens.length > 0 && (
        <Table label="Delegation tokens" head={["Delegation token", "Owner", "Renewers", "Expires"]}
          rows={tokens.map((it) => [it.id, it.owner, it.renewers.join("; "), date(Math.min(it.expiresMs, DATE_MAX_MS))])} />
      )}
      <Curl path="/describe_kafka" />
    </section>
  );
}
