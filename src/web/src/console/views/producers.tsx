// The producer ids that were issued.

import { useState } from "preact/hooks";
import { count, date } from "../../shared/format";
import type { Envelope, Producer } from "../../shared/records";
import { SearchBox } from "../../shared/ui";
import { get } from "../api";
import { brokerName, loadBrokers } from "../brokers";
import { LongList, PAGE_ROWS } from "../list";
import type { Lists } from "../types";
import { Heading, usePolled } from "../ui";

const path = (after: number | null, limit: number) => `/get_producers?limit=${limit}${after === null ? "" : `&after=${after}`}`;

export function Producers() {
  const [text, setText] = useState("");
  const { value } = usePolled("block", 5_000, async (stop) => {
    await loadBrokers(stop);
    return get<Lists>(`${path(null, 1)}&consistency=stale`, stop);
  });
  const block = value?.records.ProducerIdBlockRecord?.[0]?.fields;
  const first = /^\d+$/.test(text.trim()) ? Number(text) : 0;
  return (
    <>
      <Heading title="Producers" path={path(first ? first - 1 : null, PAGE_ROWS)}>
        {block ? `Broker ${brokerName(block.brokerId)} issues the ids of the latest block itself: ${count(block.firstProducerId)} to ${count(block.nextProducerId - 1)}. The list shows only ids that the cluster issued one by one.`
          : "The cluster issued these ids one by one. No broker has a block of ids."}
      </Heading>
      <div class="tools"><SearchBox label="From the id …" value={text} onInput={setText} /></div>
      <LongList<Envelope<Producer>, { after: number | null }>
        label="Producers" layout="producers" id={String(first)} first={{ after: first ? first - 1 : null }}
        load={async ({ after }, stop) => {
          const answer = await get<Lists>(`${path(after, PAGE_ROWS)}&consistency=stale`, stop);
          return { rows: answer.records.ProducerIdsRecord!, next: answer.next === undefined ? null : { after: Number(answer.next) } };
        }}
        head={["Producer id", "Issued to broker", "Epoch of the broker", "Issued"]}
        row={({ fields, timestamp }) => [count(fields.producerId), brokerName(fields.brokerId), count(fields.brokerEpoch), date(timestamp * 1_000)]}
        empty="No producer id was issued one by one." />
    </>
  );
}
