// The frame of the page: its navigation, theme and views.

import { render } from "preact";
import { signal } from "@preact/signals";
import { ThemeButton } from "../shared/theme";
import { HOME, homeAnswers, source } from "./api";
import { best, home, watch } from "./cluster";
import { Confirmation } from "./ui";
import { Brokers } from "./views/brokers";
import { Changes } from "./views/changes";
import { Cluster } from "./views/cluster";
import { Configs } from "./views/configs";
import { Partitions } from "./views/partitions";
import { Polls } from "./views/polls";
import { Producers } from "./views/producers";
import "../shared/shared.css";
import "./page.css";

const views = [
  ["cluster", "Cluster", Cluster], ["brokers", "Brokers", Brokers], ["partitions", "Partitions", Partitions], ["configs", "Configs", Configs],
  ["producers", "Producers", Producers], ["changes", "Changes", Changes], ["polls", "Ten-minute rule", Polls],
] as const;

const path = signal<string[]>([]);
const route = () => { path.value = location.hash.replace(/^#\/?/, "").split("/").filter(Boolean).map(decodeURIComponent); };

/** Scrolls the navigation of a narrow window to the present view. */
const reveal = (link: HTMLElement | null) => link?.scrollIntoView({ block: "nearest", inline: "center" });

function Page() {
  const [current = "cluster", ...rest] = path.value;
  const [id, title, View] = views.find(([name]) => name === current) ?? views[0];
  document.title = `${title} · YAKt`;
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => { event.preventDefault(); document.getElementById("main")!.focus(); }}>Skip to the content</a>
      <header class="top">
        <a class="mark" href="#/cluster" aria-label="YAKt, cluster"><b>YAKt</b></a>
        <nav aria-label="Views">
          {views.map(([name, title]) => <a href={`#/${name}`} aria-current={name === id ? "page" : undefined} ref={name === id ? reveal : undefined}>{title}</a>)}
        </nav>
        <span class="node" title={`Cluster ${best.value?.clusterId ?? ""}`}>{home.value === null ? "" : `node ${home.value}`}</span>
        <ThemeButton />
      </header>
      {!homeAnswers.value && (
        <p class="banner" role="alert">
          The node of this page, {HOME.replace("http://", "")}, does not answer. The page continues with {source.value.replace("http://", "")}.{" "}
          <a href={`${source.value}/${location.hash}`}>Open the page of that node</a> to make changes.
        </p>
      )}
      <main id="main" tabIndex={-1} data-view={id}><View path={rest} /></main>
      <footer class="bottom"><a href="/docs">HTTP API</a><span>{best.value?.version && `YAKt ${best.value.version}`}</span></footer>
      <Confirmation />
    </>
  );
}

addEventListener("hashchange", route);
route();
watch();
render(<Page />, document.getElementById("page")!);
