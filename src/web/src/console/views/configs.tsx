// The configs of a topic, a broker or all brokers, with the source of each value.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { plural } from "../../shared/format";
import { plain } from "../../shared/text";
import { Badge, Choice, SearchBox } from "../../shared/ui";
import { get } from "../api";
import { Action } from "../operation";
import { resetConfig, resourceTitle, setConfig, type Resource } from "../operations/topics";
import { matches } from "../topics";
import type { Config } from "../types";
import { Failure, Heading, usePolled } from "../ui";

const sources: Record<string, string> = { TOPIC: "this topic", BROKER: "this broker", CLUSTER_DEFAULT: "all brokers", BUILT_IN: "default" };

const pathOf = (resource: Resource): string => `/describe_configs?${new URLSearchParams({ ...resource })}`;

export const loadConfigs = async (resource: Resource, stop: AbortSignal): Promise<Config[]> =>
  (await get<{ configs: Config[] }>(`${pathOf(resource)}&consistency=stale`, stop)).configs;

function ConfigRow({ resource, config }: { resource: Resource; config: Config }): JSX.Element {
  const isOwn = config.source === (resource.resourceName ? resource.resourceType : "CLUSTER_DEFAULT");
  const name = plain(config.name);
  const { fileMayOverride, setRefusal, resetRefusal } = config;
  const refusal = setRefusal ?? resetRefusal;
  const value = <code>{config.isSensitive ? "hidden" : config.value === "" ? "(empty)" : plain(config.value ?? "–")}</code>;
  return (
    <tr>
      <th scope="row"><code>{name}</code></th>
      <td class="value">
        {fileMayOverride ? <span class="soft">broker's file{config.value !== null && <>, or {value}</>}</span> : value}
      </td>
      <td><Badge tone={config.source === "BUILT_IN" ? "plain" : "accent"}>{fileMayOverride ? "not set here" : sources[config.source] ?? config.source}</Badge></td>
      <td class="meaning">
        {config.documentation}{config.source !== "BUILT_IN" && config.default !== null && <> The built-in default is <code>{config.default || "(empty)"}</code>.</>}
        {refusal && <small class="sentence">{plain(refusal)}</small>}
      </td>
      <td class="actions">
        {isOwn && !resetRefusal && <Action class="quiet" aria-label={`Reset ${name}`} onClick={() => resetConfig(resource, config)}>Reset</Action>}
        {!setRefusal && <Action class="quiet" aria-label={`Edit ${name}`} onClick={() => setConfig(resource, config)}>Edit</Action>}
      </td>
    </tr>
  );
}

export function ConfigTable({ resource }: { resource: Resource }): JSX.Element {
  const [text, setText] = useState("");
  const [only, setOnly] = useState("all");
  const { value, error } = usePolled(pathOf(resource), 5_000, (stop) => loadConfigs(resource, stop));
  const changed = (value ?? []).filter((config) => config.source !== "BUILT_IN");
  const shown = (only === "changed" ? changed : value ?? []).filter((config) => matches(config.name, text));
  return (
    <>
      <div class="tools">
        <SearchBox label="Names that contain …" value={text} onInput={setText} />
        <Choice label="Configs to show" options={[["all", "All"], ["changed", "Changed"]]} value={only} onChange={setOnly} />
        {value && <span class="soft">{plural(value.length, "config")}, {changed.length || "none"} of them set in the cluster.</span>}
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
