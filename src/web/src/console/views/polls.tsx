// The ten-minute rule: what brokers and clients receive for an offset.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { count, date, duration } from "../../shared/format";
import { asciiJson } from "../../shared/text";
import { Badge, Choice } from "../../shared/ui";
import { ask } from "../api";
import { now } from "../cluster";
import { Curl, Failure, Heading, useClock, usePolled } from "../ui";

/** The rule's limit. */
const CURRENT_MAX_S = 600;
/** The page reads only this much of an answer. */
const READ_MAX = 1_000_000;
/** Records of each kind that are shown. */
const SHOWN_MAX = 3;

type Records = Record<string, unknown[]>;

interface Answer {
  snapshot: string;
  offset: number;
  records?: Records;
  upserted?: Records;
  deleted?: Records;
  /** Whether the answer was longer than the page reads. */
  cut?: boolean;
}

/** Reads an answer, but at most its beginning. The whole metadata may have hundreds of megabytes. */
async function read(path: string, stop: AbortSignal): Promise<Answer> {
  const answer = await ask(path, stop);
  if (!answer.ok) throw new Error((await answer.json()).detail);
  const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  while (text.length < READ_MAX) {
    const { done, value } = await reader.read();
    if (done) return JSON.parse(text);
    text += value;
  }
  reader.cancel();
  const head = /"snapshot":"(\w+)","offset":([\d.]+)/.exec(text)!;
  return { snapshot: head[1]!, offset: Number(head[2]), cut: true };
}

const ages = [[10, "10 s"], [120, "2 min"], [590, "9 min 50 s"], [610, "10 min 10 s"], [3_600, "1 h"]] as const;

export function Polls() {
  const [age, setAge] = useState<number>(120);
  const [exact, setExact] = useState("");
  const [mode, setMode] = useState("snapshot");
  const [asked] = useState(() => now() / 1_000);
  useClock(1_000);
  const offset = exact !== "" && Number.isFinite(Number(exact)) ? Number(exact) : Number((asked - age).toFixed(3));
  const query = mode === "diff" ? "?mode=diff" : "";
  const old = now() / 1_000 - offset;
  return (
    <>
      <Heading title="The ten-minute rule">
        Brokers and clients poll with the offset of their last answer. Up to ten minutes later, they get the objects that exist now. After
        that, they get every record, because they may have missed a deletion.
      </Heading>
      <div class="tools">
        <Choice label="Age of the offset" options={ages} value={exact === "" ? age : -1} onChange={(age) => { setAge(age); setExact(""); }} />
        <label>Offset <input type="text" inputMode="decimal" value={exact} placeholder={String(offset)}
          onInput={(event) => setExact(event.currentTarget.value.trim())} /></label>
        <Choice label="Answer" options={[["snapshot", "Snapshot"], ["diff", "Only changes"]]} value={mode} onChange={setMode} />
      </div>
      <div class="rule" aria-hidden="true">
        <span class={old > CURRENT_MAX_S ? "here" : ""}>older: complete</span>
        <span class={old > CURRENT_MAX_S ? "" : "here"}>the last ten minutes: {mode === "diff" ? "changes" : "current"}</span>
      </div>
      <p class="soft">{offset > 0 && <>The offset is the time {date(offset * 1_000)}, {duration(old * 1_000)} ago.</>}</p>
      <div class="pair">
        <Side title="A broker receives" path={`/broker_mgmt/${offset}${query}`} offset={offset} />
        <Side title="A client receives" path={`/client_mgmt/${offset}${query}`} offset={offset}>Only brokers receive producers, configs and feature levels.</Side>
      </div>
    </>
  );
}

function Side({ title, path, offset, children }: { title: string; path: string; offset: number; children?: ComponentChildren }) {
  const { value, error } = usePolled(path, 10_000, (stop) => read(path, stop));
  const isRecent = value && value.offset - offset <= CURRENT_MAX_S;
  return (
    <section>
      <h2>{title}</h2>
      <Curl path={path} />
      <Failure error={error} />
      {value && (
        <>
          <p><Badge tone={value.snapshot === "complete" ? "warn" : "accent"}>{value.snapshot}</Badge>{" "}
            {value.cut ? `The answer has more than ${READ_MAX / 1e6} MB. Use the command to read all of it.` : ""}</p>
          {isRecent && value.snapshot === "complete" && <p>The cluster never issued this offset, for example because the cluster is younger.</p>}
          <Lists title="" records={value.records} />
          <Lists title="Deleted" records={value.deleted} />
          <Lists title="Created or changed" records={value.upserted} />
          {children && <p class="soft note">{children}</p>}
        </>
      )}
    </section>
  );
}

function Lists({ title, records }: { title: string; records?: Records }) {
  if (!records) return null;
  const lists = Object.entries(records);
  return (
    <>
      {title && <h3>{title}</h3>}
      {lists.length === 0 && <p class="soft">Nothing.</p>}
      {lists.map(([name, items]) => (
        <details>
          <summary><code>{name}</code> <strong>{count(items.length)}</strong></summary>
          <pre tabIndex={0}>{items.slice(0, SHOWN_MAX).map((item) => asciiJson(item, 1)).join("\n")}{items.length > SHOWN_MAX && "\n…"}</pre>
        </details>
      ))}
    </>
  );
}
