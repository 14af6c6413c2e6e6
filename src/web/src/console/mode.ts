// The facts that decide which changes the cluster accepts: Kafka mode, its phase, and the guard rails.
//
// The page offers no change that they rule out. The node still has the last word.

import { signal } from "@preact/signals";
import type { Broker } from "../shared/records";
import { get } from "./api";
import type { ClusterHealth, Feature, GuardRails } from "./types";

export interface Mode {
  isKafka: boolean;
  phase: string;
  /** The brokers that have not returned since a restore or recovery. */
  awaited: number[];
  rails: GuardRails;
}

export const mode = signal<Mode | undefined>(undefined);

export const loadHealth = (stop: AbortSignal): Promise<ClusterHealth> => get("/describe_health?consistency=stale", stop);

export const loadFeatures = async (stop: AbortSignal): Promise<Feature[]> =>
  (await get<{ features: Feature[] }>("/get_features?consistency=stale", stop)).features;

export async function loadMode(stop: AbortSignal): Promise<Mode> {
  const [features, health, rails] = await Promise.all([
    loadFeatures(stop), loadHealth(stop), get<GuardRails>("/describe_guard_rails?consistency=stale", stop),
  ]);
  // A shadow has only those features that Kafka's controllers wrote.
  const isKafka = health.migration !== undefined || features.some(({ name }) => name === "kraft.version");
  return { isKafka, phase: health.migration?.phase ?? "leading", awaited: health.awaitedBrokers ?? [], rails };
}

export const isInControl = (): boolean => mode.value?.phase === "leading";

/** Why the present phase refuses every change of the metadata, or `null`. */
export function phaseObstacle(): string | null {
  switch (mode.value?.phase) {
    case undefined: case "leading": return null;
    case "shadow": return "This cluster is a shadow of Kafka's controllers. Make changes in Kafka.";
    case "returning": return "A handback to Kafka's controllers is under way. Make changes in Kafka.";
    case "frozen": return "This cluster is frozen, because it was exported. It accepts no changes.";
    default: return "A takeover is under way. Changes are possible when it has finished.";
  }
}

/** Whether an operator may register, fence and unfence brokers. Kafka's brokers report their own status. */
export const maySetStatus = (): boolean => mode.value?.isKafka === false;

/** A running Kafka broker would never register again. */
export const mayUnregister = ({ brokerId, brokerStatus }: Broker): boolean =>
  maySetStatus() || brokerStatus === "FENCED" || (mode.value?.awaited.includes(brokerId) ?? false);

/** Whether a guard rail forbids the deletion of a topic. */
export const isProtected = (name: string): boolean =>
  (mode.value?.rails.protectedTopics ?? []).some((pattern) => (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern));
