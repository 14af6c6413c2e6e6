// One entry of the history, in words.

import type { JSX } from "preact";
import { date, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { Badge } from "../../shared/ui";
import { brokerPage, TopicLink } from "../links";
import type { HistoryEntry } from "../types";

/** The words after the object. Any other action is shown by its name. */
const predicates: Record<string, string> = {
  create_topic: "was created", delete_topic: "was deleted", create_partitions: "got more partitions", alter_configs: "was configured",
  reassign_partition: "had a partition reassigned", elect_leaders: "had leaders elected", alter_partition: "changed its in-sync replicas",
  register_broker: "registered", update_broker: "was updated", unregister_broker: "was unregistered",
  refuse_broker: "had other metadata than the rescue",
  fence_broker: "was fenced", unfence_broker: "was unfenced", shut_down_broker: "began to shut down",
  cordon_brokers: "was cordoned", uncordon_brokers: "was uncordoned", drain_brokers: "began to drain", rebalance: "began to rebalance",
  replicate_topic: "began to change its replication factor", alter_job: "was changed", advance_job: "advanced", end_job: "ended",
  repair_partitions: "had offline partitions repaired", alter_guard_rails: "had its guard rails changed",
  alter_election_rule: "had its rule for elections changed", dismiss_broker: "was dismissed", cancel_move: "had a move cancelled",
};

const routes: Record<string, string> = { http: "over HTTP", broker: "through a broker", kafka: "over Kafka's protocol", controller: "by the controller" };

const words = (name: string): string => plain(name.replaceAll("_", " "));

function Subject({ kind, name }: HistoryEntry): JSX.Element {
  if (!name) return <>{kind === "cluster" ? "The cluster" : words(kind)}</>;
  if (kind === "topic") return <>Topic <TopicLink name={name} /></>;
  return kind === "broker" && /^\d+$/.test(name) ? <a href={brokerPage(name)}>Broker {name}</a> : <>{kind === "acl" ? "ACL" : words(kind)} {plain(name)}</>;
}

const Value = ({ text }: { text: string | null }): JSX.Element => (text === null ? <i>none</i> : <code>{plain(text) || "(empty)"}</code>);

export function Entry({ entry }: { entry: HistoryEntry }): JSX.Element {
  const { action, caller, address, via, changes, omittedChanges, partitions, uncleanElections } = entry;
  return (
    <li class="entry" data-action={action}>
      <time>{date(entry.timestamp * 1_000)}</time>
      <div>
        <div class="sentence">
          <Subject {...entry} />{action in predicates ? ` ${predicates[action]}` : `: ${words(action)}`}.{" "}
          {partitions > 0 && <Badge>{plural(partitions, "partition")}</Badge>}{" "}
          {uncleanElections > 0 && <Badge tone="bad">{plural(uncleanElections, "unclean election")}</Badge>}
        </div>
        {changes.map(({ field, before, after }) => <div class="values">{plain(field)}: <Value text={before} /> → <Value text={after} /></div>)}
        {omittedChanges > 0 && <div class="values">and {plural(omittedChanges, "further value")}</div>}
      </div>
      <small>{caller !== null && <strong>{plain(caller)} </strong>}{address !== null && `at ${plain(address)}, `}{routes[via] ?? words(via)}</small>
    </li>
  );
}
