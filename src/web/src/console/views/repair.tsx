// The repair of all offline partitions of lost brokers.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count, plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { Badge } from "../../shared/ui";
import { getSlowly } from "../api";
import { brokers } from "../brokers";
import { brokersTitle } from "../jobs";
import { brokerPage, PartitionName } from "../links";
import { Action } from "../operation";
import { lossOf, repairable, repairAll } from "../operations/partitions";
import type { RepairPlan } from "../types";
import { Curl, Failure, usePolled } from "../ui";

/** Partitions that the list names. */
const NAMED_MAX = 100;

function Review({ ids, plan }: { ids: number[]; plan: RepairPlan }): JSX.Element {
  const size = repairable(plan);
  if (!size && !plan.left) {
    return <><h2>No partition of {brokersTitle(ids)} is offline</h2><p>To replace its remaining replicas, <a href={`${brokerPage(ids[0]!)}/drain`}>drain it</a>.</p></>;
  }
  return (
    <>
      <h2>{plural(size, "partition")} can be repaired</h2>
      <p><strong class="bad">{lossOf(plan)}</strong> {plan.left > 0 && `The repair leaves ${plural(plan.left, "partition")} offline.`}</p>
      {size > 0 && <div class="tools"><Action class="risky" onClick={() => repairAll(ids, plan)}>Repair {plural(size, "partition")}</Action></div>}
      <ul class="verdicts" aria-label="Offline partitions">
        {plan.partitions.slice(0, NAMED_MAX).map(({ topic, partitionId, loss, detail }) => (
          <li>
            <span>{loss === "all" ? <Badge tone="bad">loses all records</Badge> : loss ? <Badge tone="warn">may lose records</Badge> : <Badge>stays offline</Badge>}</span>
            <PartitionName topic={topic} id={partitionId} />
            <span class="soft sentence">{plain(detail)}</span>
          </li>
        ))}
      </ul>
      {plan.partitions.length > NAMED_MAX && <p class="soft">The list shows the first {count(NAMED_MAX)}.</p>}
    </>
  );
}

export function Repair({ id }: { id: number }): JSX.Element {
  const [chosen, setChosen] = useState<number[]>([]);
  const others = brokers.value.filter((it) => it.brokerStatus === "FENCED" && it.brokerId !== id).map((it) => it.brokerId);
  const ids = [id, ...others.filter((other) => chosen.includes(other))];
  const path = `/plan_repair?brokers=${ids}`;
  const { value, error } = usePolled(path, 15_000, (stop) => getSlowly<RepairPlan>(path, stop));
  const toggle = (other: number): void => setChosen(chosen.includes(other) ? chosen.filter((it) => it !== other) : [...chosen, other]);
  return (
    <>
      <p class="soft">Start the broker again if you can: its partitions then get a leader by themselves. A repair is for a broker whose data is lost for good.</p>
      {others.map((other) => <label class="check"><input type="checkbox" checked={ids.includes(other)} onChange={() => toggle(other)} /> Broker {other} is lost, too</label>)}
      {error ? <Failure error={error} /> : !value ? <p class="soft">Planning …</p> : <div class="panel"><Review ids={ids} plan={value} /><Curl path={path} /></div>}
    </>
  );
}
