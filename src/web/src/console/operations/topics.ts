// The dialogs that change topics and configs.

import { count, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { topicPage } from "../links";
import { mode } from "../mode";
import { propose } from "../operation";
import type { Summary } from "../summaries";
import type { Config } from "../types";

const POSITIVE = "[1-9][0-9]*";

export const sizeOf = ({ partitions, more }: Summary): string => `${more ? "over " : ""}${count(partitions)} partition${partitions === 1 ? "" : "s"}`;

/** The guard rails for the size of a topic, one sentence each. */
export function sizeRails(): string[] {
  const { minReplicationFactor: min, maxPartitions: max } = mode.value?.rails ?? {};
  return [min ? `The replication factor must be at least ${min}.` : [], max ? `A topic may have at most ${plural(max, "partition")}.` : []].flat();
}

export function createTopic(): void {
  propose({
    title: "Create a topic",
    effects: ["The cluster spreads the replicas over the brokers and their racks.", ...sizeRails()],
    fields: [
      { name: "name", label: "Name" },
      { name: "partitions", label: "Partitions", initial: "1", pattern: POSITIVE },
      { name: "factor", label: "Replication factor", placeholder: "the cluster's default", pattern: POSITIVE, optional: true },
    ],
    verb: "Create it",
    needs: "write",
    change: ({ name, partitions, factor }) => ({
      method: "POST", path: "/create_topic",
      body: { name: name.trim(), partitions: Number(partitions), replicationFactor: factor ? Number(factor) : undefined },
    }),
    onDone: ({ name }) => { location.hash = topicPage(name.trim()); },
  });
}

export function growTopic(name: string, summary: Summary): void {
  propose({
    title: `Add partitions to ${plain(name)}?`,
    effects: [`It has ${sizeOf(summary)} now. Partitions cannot be removed again.`,
      "Producers then send most keys to other partitions, so the order of a key's records is not kept across this change.", ...sizeRails()],
    fields: [{ name: "total", label: "Partitions afterwards", initial: summary.more ? "" : String(summary.partitions + 1), pattern: POSITIVE }],
    verb: "Add them",
    needs: "write",
    change: ({ total }) => ({ method: "POST", path: "/create_partitions", body: { topicUUID: summary.uuid, partitions: Number(total) } }),
  });
}

export function deleteTopic(name: string, summary: Summary): void {
  propose({
    title: `Delete ${plain(name)}?`,
    warning: "The brokers delete all records of this topic. This cannot be undone.",
    effects: [`It has ${sizeOf(summary)}. Its configs are deleted, too.`],
    fields: [{ name: "name", label: "Type the topic's name to confirm", expected: name }],
    verb: "Delete it",
    danger: true,
    needs: "write",
    // The UUID protects a new topic of the same name.
    change: { method: "DELETE", path: `/delete_topic/urn:uuid:${summary.uuid}` },
    onDone: () => { location.hash = "#/topics"; },
  });
}

/** The owner of configs. For `BROKER`, an empty name means all brokers. */
export interface Resource {
  resourceType: "TOPIC" | "BROKER";
  resourceName: string;
}

export const resourceTitle = ({ resourceType, resourceName }: Resource): string =>
  (resourceType === "TOPIC" ? `topic ${plain(resourceName)}` : resourceName ? `broker ${plain(resourceName)}` : "all brokers");

function present({ value, isSensitive, fileMayOverride }: Config): string {
  if (isSensitive) return "Its value is secret.";
  if (fileMayOverride) return `Each broker now uses the value in its own file${value === null ? "" : `, or otherwise “${plain(value)}”`}.`;
  return value === null ? "It has no value now." : `It is “${plain(value)}” now.`;
}

export function setConfig(resource: Resource, config: Config): void {
  propose({
    title: `Set ${plain(config.name)} of ${resourceTitle(resource)}?`,
    effects: [config.documentation, present(config)],
    fields: [{ name: "value", label: `Value (${config.type.toLowerCase()})`, initial: config.fileMayOverride ? "" : config.value ?? "", optional: true }],
    verb: "Set it",
    needs: resource.resourceType === "TOPIC" ? "write" : "admin",
    change: ({ value }) => ({ method: "POST", path: "/alter_configs", body: { ...resource, configs: [{ name: config.name, operation: "SET", value }] } }),
  });
}

export function resetConfig(resource: Resource, config: Config): void {
  propose({
    title: `Reset ${plain(config.name)} of ${resourceTitle(resource)}?`,
    effects: [config.documentation, `${present(config)} Afterwards, the default applies.${mode.value?.isKafka ? " A broker's file may set that default." : ""}`],
    verb: "Reset it",
    needs: resource.resourceType === "TOPIC" ? "write" : "admin",
    change: { method: "POST", path: "/alter_configs", body: { ...resource, configs: [{ name: config.name, operation: "DELETE" }] } },
  });
}
