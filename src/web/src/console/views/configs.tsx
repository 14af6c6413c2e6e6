// The configs of a topic, a broker or all brokers, with the source of each value.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { Badge, Choice, SearchBox } from "../../shared/ui";
import { get } from "../api";
import { resetConfig, resourceTitle, setConfig, type Resource } from "../operations/topics";
import { matches } from "../topics";
import type { Config } from "../types";
import { Failure, Heading, usePolled } from "../ui";

const sources: Record<string, string> = { TOPIC: "this topic", BROKER: "this broker", CLUSTER_DEFAULT: "all brokers", BUILT_IN: "default" };

const pathOf = (resource: Resource): string => `/describe_configs?${new URLSearchParams({ ...resource })}`;

function ConfigRow({ resource, config }: { resource: Resource; config: Config }): JSX.Element {
  const isOwn = config.source === (resource.resourceName ? resource.resourceType : "CLUSTER_DEFAULT");
  const name = plain(config.name);
  return (
    <tr>
      <th scope="row"><code>{name}</code></th>
      <td class="value"><code>{config.isSensitive ? "hidden" : config.value === "" ? "(empty)" : plain(config.value ?? "–")}</code></td>
      <td><Badge tone={config.source === "BUILT_IN" ? "plain" : "accent"}>{sources[config.source] ?? config.source}</Badge></td>
      <td class="meaning">{config.documentation}{config.source !== "BUILT_IN" && config.default !== null && <> The default is <code>{config.default || "(empty)"}</code>.</>}</td>
      <td class="actions">
        {isOwn && <button class="quiet" aria-label={`Reset ${name}`} onClick={() => resetConfig(resource, config)}>Reset</button>}
        <button class="quiet" aria-label={`Edit ${name}`} onClick={() => setConfig(resource, config)}>Edit</button>
      </td>
    </tr>
  );
}

export function ConfigTable({ resource }: { resource: Resource }): JSX.Element {
  const [text, setText] = useState("");
  const [only, setOnly] = useState("all");
  const path = pathOf(resource);
  const { value, error } = usePolled(path, 5_000, async (stop) => (await get<{ configs: Config[] }>(`${path}&consistency=stale`, stop)).configs);
  const changed = (value ?? []).filter((config) => config.source !== "BUILT_IN");
  const shown = (only === "changed" ? changed : value ?? []).filter((config) => matches(config.name, text));
  return (
    <>
      <div class="tools">
        <SearchBox label="Names that contain …" value={text} onInput={setText} />
        <Choice label="Configs to show" options={[["all", "All"], ["changed", "Changed"]]} value={only} onChange={setOnly} />
        {value && <span class="soft">{plural(value.length, "config")}, {changed.length ? `${changed.length} of them changed` : "all with their default"}.</span>}
      </div>
      <Failure error={error} />
      <div class="scroll" tabIndex={0} role="region" aria-label="Configs">
        <table class="configs">
          <thead><tr><th>Name</th><th>Value</th><th>Set for</th><th>Meaning</th><th><span class="hidden">Operations</span></th></tr></thead>
          <tbody>{shown.map((config) => <ConfigRow key={config.name} resource={resource} config={config} />)}</tbody>
        </table>
      </div>
    </>
  );
}

export function Configs({ path: [type, name = ""] }: { path: string[] }): JSX.Element {
  const resource: Resource = { resourceType: type === "TOPIC" && name ? "TOPIC" : "BROKER", resourceName: name };
  return (
    <>
      <Heading title={`Configs of ${resourceTitle(resource)}`} path={pathOf(resource)}>
        The page of each <a href="#/topics">topic</a> and <a href="#/brokers">broker</a> shows its own configs.
      </Heading>
      <ConfigTable resource={resource} />
    </>
  );
}
