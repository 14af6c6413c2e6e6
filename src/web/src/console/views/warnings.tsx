// The health's advice about disks, racks and healing, and the disks of one broker.

import type { JSX } from "preact";
import { plain } from "../../shared/text";
import { get } from "../api";
import { loadHealth } from "../mode";
import { bytes } from "../sizes";
import type { DiskList, Warning } from "../types";
import { usePolled } from "../ui";

/** A node asks a broker at most every two seconds. */
const POLL_MS = 3_000;

export const Warnings = ({ all = [] }: { all?: Warning[] }): JSX.Element =>
  <>{all.map(({ kind, message }) => <p data-warning={kind}><strong>Warning:</strong> {plain(message)}</p>)}</>;

export function BrokerDisks({ id }: { id: number }): JSX.Element {
  const { value } = usePolled("disks", POLL_MS, (stop) => Promise.all([get<DiskList>("/describe_disks?consistency=stale", stop), loadHealth(stop)]));
  const [disks, health] = value ?? [];
  return (
    <>
      {disks?.directories.filter(({ brokerId }) => brokerId === id).map(({ path, failed, totalBytes, usableBytes }) => (
        <p class={failed ? "bad" : "soft"}>
          The log directory <code>{plain(path)}</code> {failed ? "has failed" : `has ${bytes(usableBytes)} of ${bytes(totalBytes)} free`}.
        </p>
      ))}
      <Warnings all={health?.warnings?.filter(({ brokers }) => brokers.includes(id))} />
    </>
  );
}
