// The configs of a topic, a broker or all brokers, with the source of each value.

import { useEffect, useState } from "preact/hooks";
import { plural } from "../../shared/format";
import { Badge, Choice, SearchBox } from "../../shared/ui";
import { get } from "../api";
import { brokers, loadBrokers } from "../brokers";
import type { Config, Lists } from "../types";
import { Failure, Heading, usePolled } from "../ui";

const sources: Record<string, string> = { TOPIC: "this topic", BROKER: "this broker", CLUSTER_DEFAULT: "all brokers", BUILT_IN: "default" };

/** Suggests up to this number of topics. */
const SUGGESTIONS = 20;

export function Configs({ path: [type = "BROKER", resource = ""] }: { path: string[] }) {
  const [text, setText] = useState("");
  const [only, setOnly] = useState("all");
  const [name, setName] = useState(resource);
  useEffect(() => setName(resource), [resource]);
  const go = (type: string, name: string) => { setName(name); location.replace(`#/configs/${type}/${encodeURIComponent(name)}`); };
  const request = `/describe_configs?${new URLSearchParams({ resourceType: type, resourceName: resource })}`;
  const needed = type === "TOPIC" && !resource;
  const { value, error } = usePolled(request, 5_000, async (stop) => {
    await loadBrokers(stop);
    return needed ? [] : (await get<{ configs: Config[] }>(`${request}&consistency=stale`, stop)).configs;
  });
  const topics = usePolled(`topics ${type} ${name}`, 30_000, async (stop) =>
    type === "TOPIC" ? (await get<Lists>(`/get_topics?${new URLSearchParams({ prefix: name, limit: String(SUGGESTIONS), consistency: "stale" })}`, stop)).records.TopicRecord! : []);
  const changed = (value ?? []).filter((config) => config.source !== "BUILT_IN");
  const shown = (only === "changed" ? changed : value ?? []).filter((config) => config.name.includes(text.trim()));
  const title = type === "TOPIC" ? resource || "a topic" : resource ? `broker ${resource}` : "all brokers";
  return (
    <>
      <Heading title={`Configs of ${title}`} path={needed ? "/get_topics" : request}>
        {needed ? "Choose a topic, or enter the beginning of its name." : !value ? "Loading …"
          : `${plural(value.length, "config")}, ${changed.length ? `${changed.length} of them changed` : "all with their default"}.`}
      </Heading>
      <div class="tools">
        <Choice label="Resource" options={[["BROKER", "Brokers"], ["TOPIC", "Topics"]]} value={type} onChange={(type) => go(type, "")} />
        {type === "BROKER" ? (
          <select aria-label="Broker" value={resource} onChange={(event) => go(type, event.currentTarget.value)}>
            <option value="">All brokers</option>
            {brokers.value.map((broker) => <option value={String(broker.brokerId)}>Broker {broker.brokerId}</option>)}
          </select>
        ) : (
          <form onSubmit={(event) => { event.preventDefault(); go(type, name.trim()); }}>
            <input type="text" aria-label="Topic" placeholder="Topic" list="topics" value={name} spellcheck={false} autocapitalize="off"
              onInput={(event) => {
                const text = event.currentTarget.value;
                setName(text);
                if (topics.value?.some(({ fields }) => fields.name === text)) go(type, text);
              }} />
            <datalist id="topics">{topics.value?.map(({ fields }) => <option value={fields.name} />)}</datalist>
            <button>Show</button>
          </form>
        )}
        {!needed && <SearchBox label="Names that contain …" value={text} onInput={setText} />}
        {!needed && <Choice label="Configs to show" options={[["all", "All"], ["changed", "Changed"]]} value={only} onChange={setOnly} />}
      </div>
      <Failure error={error} />
      {needed ? topics.value && (
        <ul class="topics">
          {topics.value.map(({ fields }) => <li><a href={`#/configs/TOPIC/${encodeURIComponent(fields.name)}`}>{fields.name}</a></li>)}
          {topics.value.length === 0 && <li>{name ? `No topic begins with “${name}”.` : "There are no topics yet."}</li>}
          {topics.value.length === SUGGESTIONS && <li>…</li>}
        </ul>
      ) : (
        <div class="scroll" tabIndex={0} role="region" aria-label="Configs">
          <table class="configs">
            <thead><tr><th>Name</th><th>Value</th><th>Set for</th><th>Meaning</th></tr></thead>
            <tbody>
              {shown.map((config) => (
                <tr key={config.name}>
                  <th scope="row"><code>{config.name}</code></th>
                  <td class="value"><code>{config.isSensitive ? "hidden" : config.value === "" ? "(empty)" : config.value ?? "–"}</code></td>
                  <td><Badge tone={config.source === "BUILT_IN" ? "plain" : "accent"}>{sources[config.source] ?? config.source}</Badge></td>
                  <td class="soft">{config.documentation}{config.source !== "BUILT_IN" && config.default !== null && <> The default is <code>{config.default || "(empty)"}</code>.</>}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </>
  );
}
