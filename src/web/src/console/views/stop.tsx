// Whether a broker can stop without harm to a partition.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count, list, plural, time } from "../../shared/format";
import { plain } from "../../shared/text";
import { Badge, Icon } from "../../shared/ui";
import { getSlowly } from "../api";
import { now } from "../cluster";
import { brokersTitle } from "../jobs";
import { PartitionName } from "../links";
import type { StopAnswer } from "../types";
import { Curl, Failure, useClock, usePolled } from "../ui";

/** The page withdraws an older yes. The next answer is late if another broker has just died, or if the tab was hidden. */
const YES_LASTS_MS = 5_000;

function harmOf({ offline, belowMinIsr }: StopAnswer): string {
  const harms = [offline && `${plural(offline, "partition")} would go offline`, belowMinIsr && `${plural(belowMinIsr, "partition")} would refuse writes`];
  return `${list(harms.filter(Boolean)) || "No partition would go offline or refuse writes"}.`;
}

function Harmed({ answer: { partitions, offline, belowMinIsr } }: { answer: StopAnswer }): JSX.Element | null {
  if (!partitions.length) return null;
  return (
    <>
      <ul class="verdicts" aria-label="Affected partitions">
        {partitions.map((it) => (
          <li>
            <span><Badge tone="bad">{it.effect === "offline" ? "goes offline" : "refuses writes"}</Badge></span>
            <PartitionName topic={it.topic} id={it.partitionId} />
            <span class="soft">
              It would keep {it.remaining.length} of {plural(it.replicas.length, "replica")} in sync, and needs {it.minIsr}. {it.unavoidable && "Waiting does not help."}
            </span>
          </li>
        ))}
      </ul>
      {partitions.length < offline + belowMinIsr && <p class="soft">The list shows the first {count(partitions.length)}.</p>}
    </>
  );
}

export function CanStop({ id }: { id: number }): JSX.Element {
  const [accepts, setAccepts] = useState(false);
  const path = `/can_stop_brokers?brokers=${id}${accepts ? "&acceptUnavoidable=true" : ""}`;
  const { value, error } = usePolled(path, 1_000, async (stop) => ({ ...await getSlowly<StopAnswer>(path, stop), at: now() }));
  useClock(500);
  const answer = error || (value?.canStop && now() - value.at > YES_LASTS_MS) ? undefined : value;
  return (
    <div class="panel stop" data-can-stop={answer && String(answer.canStop)}>
      <div role="status">
        {!answer ? <h2>Checking whether broker {id} can stop …</h2>
          : answer.canStop ? <h2 class="good"><Icon name="Check" /> Broker {id} can stop</h2>
          : <h2 class="bad"><Icon name="TriangleAlert" /> Broker {id} cannot stop now</h2>}
        {answer && <p>{harmOf(answer)} {answer.silentBrokers.length > 0 && `The answer does not count on the silent ${brokersTitle(answer.silentBrokers)}.`}</p>}
      </div>
      <Failure error={error} />
      {answer?.warnings.map((warning) => <p class="obstacles sentence">{plain(warning)}</p>)}
      <p class="soft">{answer && `Checked at ${time(answer.at)}. `}The page keeps asking. Stop only one broker at a time.</p>
      {(accepts || Boolean(value?.unavoidable)) && (
        <label class="check">
          <input type="checkbox" checked={accepts} onChange={() => setAccepts(!accepts)} /> Accept the partitions that fail even with all replicas in sync
        </label>
      )}
      {answer && <Harmed answer={answer} />}
      <Curl path={path} />
    </div>
  );
}
