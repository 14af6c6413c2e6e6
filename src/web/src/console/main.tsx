// The frame of the page: its navigation, theme and views.

import { render } from "preact";
import { useEffect } from "preact/hooks";
import { effect, signal } from "@preact/signals";
import { plain } from "../shared/text";
import { ThemeButton } from "../shared/theme";
import { get, HOME, homeAnswers, hostOf, source } from "./api";
import { best, home, watch } from "./cluster";
import { recall } from "./history";
import { jobList, jobsError, loadJobs } from "./jobs";
import { loadMode, mode, phaseObstacle } from "./mode";
import { Confirmation } from "./operation";
import { HAS_METADATA } from "./service";
import { caller, refusal } from "./session";
import type { Caller } from "./types";
import { refresh, usePolled } from "./ui";
import { Brokers } from "./views/broker";
import { Changes } from "./views/changes";
import { Cluster } from "./views/cluster";
import { Configs } from "./views/configs";
import { JobBanners } from "./views/job";
import { Moves } from "./views/moves";
import { Partitions } from "./views/partitions";
import { Polls } from "./views/polls";
import { Producers } from "./views/producers";
import { SignIn, User } from "./views/signin";
import { Topics } from "./views/topics";
import "../shared/shared.css";
import "./page.css";

const metadataViews = [
  ["brokers", "Brokers", Brokers], ["topics", "Topics", Topics], ["partitions", "Partitions", Partitions],
  ["moves", "Moves", Moves], ["configs", "Configs", Configs], ["producers", "Producers", Producers],
  ["changes", "Changes", Changes], ["polls", "Ten-minute rule", Polls],
] as const;
const views = [["cluster", "Cluster", Cluster], ...(HAS_METADATA ? metadataViews : [])] as const;

const path = signal<string[]>([]);
/** A shared address may have been cut off inside an escape. */
const decoded = (part: string): string => { try { return decodeURIComponent(part); } catch { return part; } };
const route = () => { path.value = location.hash.replace(/^#\/?/, "").split("/").filter(Boolean).map(decoded); };

/** Scrolls the navigation of a narrow window to the present view. */
const reveal = (link: HTMLElement | null) => link?.scrollIntoView({ block: "nearest", inline: "center" });

/** Keeps the mode and the jobs current for all views, and shows them above the views that do not. */
function Notices({ view }: { view: string }) {
  const polledMode = usePolled("mode", 3_000, loadMode);
  const polledJobs = usePolled("jobs", 1_000, loadJobs);
  useEffect(() => { mode.value = polledMode.value; }, [polledMode]);
  useEffect(() => { [jobList.value, jobsError.value] = [polledJobs.value, polledJobs.error]; }, [polledJobs]);
  const obstacle = phaseObstacle();
  const showsJobs = view === "moves" || ["drain", "replication"].includes(path.value[2]);
  return <aside aria-label="Notices">{obstacle && view !== "cluster" && <p class="banner">{obstacle}</p>}{!showsJobs && <JobBanners />}</aside>;
}

function Page() {
  const [current = "cluster", ...rest] = path.value;
  const [id, title, View] = views.find(([name]) => name === current) ?? views[0];
  if (refusal.value) {
    document.title = "Sign in · YAKt";
    return (
      <>
        <header class="top locked"><span class="mark"><b>YAKt</b></span><ThemeButton /></header>
        <main id="main" data-view="sign-in"><SignIn refusal={refusal.value} /></main>
      </>
    );
  }
  document.title = [...rest.slice(0, id === current ? 1 : 0).map(plain), title, "YAKt"].join(" · ");
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => { event.preventDefault(); document.getElementById("main")!.focus(); }}>Skip to the content</a>
      <header class="top">
        <a class="mark" href="#/cluster" aria-label="YAKt, cluster"><b>YAKt</b></a>
        <nav aria-label="Views">
          {views.map(([name, title]) => <a href={`#/${name}`} aria-current={name === id ? "page" : undefined} ref={name === id ? reveal : undefined}>{title}</a>)}
        </nav>
        <span class="node" title={`Cluster ${best.value?.clusterId ?? ""}`}>{home.value === null ? "" : `node ${home.value}`}</span>
        <User />
        <ThemeButton />
      </header>
      {!homeAnswers.value && (
        <p class="banner" role="alert">
          The node of this page, {hostOf(HOME)}, does not answer. The page continues with {hostOf(source.value)}.{" "}
          <a href={`${source.value}/${location.hash}`}>Open the page of that node</a> to make changes.
        </p>
      )}
      {HAS_METADATA && <Notices view={id} />}
      <main id="main" tabIndex={-1} data-view={id}><View path={rest} /></main>
      <footer class="bottom">{HAS_METADATA && <a href={`${HOME}/docs`}>HTTP API</a>}<span>{best.value?.version && `YAKt ${best.value.version}`}</span></footer>
      <Confirmation />
    </>
  );
}

addEventListener("hashchange", route);
document.addEventListener("visibilitychange", refresh);
// Asks who the user is once the page's own node answers.
effect(() => {
  if (home.value !== null && !caller.peek()) get<Caller>("/cluster/caller").then((user) => { caller.value = user; }, () => {});
});
route();
watch();
recall();
render(<Page />, document.getElementById("page")!);
