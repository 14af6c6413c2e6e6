// The console in a real browser, against a real cluster of five processes.
//
// The tests share the cluster and run one after another. Each leaves five running nodes and a
// leader. No test sleeps: each waits until the page shows something.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch } from "./browser.mjs";
import { Cluster } from "./cluster.mjs";
import { inspect, newPage } from "./pages.mjs";

const VIEWS = ["cluster", "brokers", "topics", "partitions", "moves", "configs", "producers", "changes", "polls"];
/** Partitions in the test of long lists. */
const MILLION = 1_000_000;

let cluster, browser;
before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(5), launch()]);
  await cluster.fill();
});
after(async () => {
  await browser?.close();
  await cluster?.stop();
});

/** Opens the console of a node. */
async function open(node, hash = "") {
  const page = await newPage(browser);
  await page.goto(`${cluster.url(node)}/${hash}`);
  return page;
}

const leads = (page, id) => page.locator(`tr[data-node="${id}"][data-state="leader"]`).waitFor();
const allAnswer = (page) => page.waitForFunction(() => {
  const rows = [...document.querySelectorAll("tr[data-node]")];
  return rows.length === 5 && rows.every((row) => row.dataset.state === "leader" || row.dataset.state === "follower");
});

test("every view loads without an error, and without a sign-in", async () => {
  const page = await open(1);
  await allAnswer(page);
  await leads(page, await cluster.leader());
  for (const view of VIEWS) {
    await page.locator(`.top nav a[href="#/${view}"]`).click();
    await page.locator(`main[data-view="${view}"] h1`).waitFor();
  }
  assert.equal(await page.locator(".user").count(), 0);
  assert.deepEqual(page.problems, []);
  await page.close();
});

test("the policy permits nothing inline", async () => {
  const answer = await fetch(cluster.url(1));
  const policy = answer.headers.get("content-security-policy");
  assert.doesNotMatch(policy, /unsafe|\*/);
  const page = await open(1);
  await allAnswer(page);
  const refused = await page.evaluate(async () => {
    const violations = [];
    const both = new Promise((resolve) => addEventListener("securitypolicyviolation", (event) => {
      if (violations.push(event.effectiveDirective) === 2) resolve();
    }));
    document.body.append(Object.assign(document.createElement("style"), { textContent: "body { color: red }" }));
    try { document.body.setAttribute("onclick", "alert(1)"); } catch { /* A text cannot become a script. */ }
    await both;
    return violations.sort();
  });
  assert.deepEqual(refused, ["require-trusted-types-for", "style-src-elem"]);
  await page.close();
});

test("a page of another origin can neither read nor change the cluster", async () => {
  const foreign = await browser.newPage();
  // This address is not that of a member, although the same machine answers.
  await foreign.route("http://evil.test/", (route) => route.fulfill({ contentType: "text/html", body: "" }));
  await foreign.goto("http://evil.test/");
  const tried = await foreign.evaluate(async (node) => {
    const read = await fetch(`${node}/cluster`).then(() => "read", () => "refused");
    await fetch(`${node}/delete_topic/orders`, { method: "POST", mode: "no-cors" }).catch(() => {});
    return read;
  }, cluster.url(1));
  assert.equal(tried, "refused");
  await cluster.ask("/get_topic_by_name/orders");
  const answer = await fetch(`${cluster.url(1)}/delete_topic/orders`, { method: "POST", headers: { origin: "http://evil.test" } });
  assert.equal((await answer.json()).code, "cross_origin");
  await foreign.close();
});

test("a transfer of the leadership works, and a second click does no harm", async () => {
  const before = await cluster.leader();
  const next = (before % 5) + 1;
  const page = await open(1);
  await allAnswer(page);
  await page.getByRole("button", { name: `Make leader: node ${next}` }).click();
  const changes = [];
  page.on("request", (request) => { if (request.method() === "POST") changes.push(request.url()); });
  await page.getByRole("button", { name: "Make it the leader" }).dblclick();
  await leads(page, next);
  await page.locator("dialog").waitFor({ state: "detached" });
  assert.equal(changes.length, 1);
  assert.equal(await cluster.leader(), next);
  assert.match(await page.locator(".elections tbody tr").first().innerText(), new RegExp(`Node ${next} won`));
  await page.close();
});

test("the page shows the death of the leader, the election and the return", async () => {
  const leader = await cluster.leader();
  const page = await open((leader % 5) + 1);
  await allAnswer(page);
  await leads(page, leader);
  const restart = await cluster.kill(leader);
  await page.locator(`tr[data-node="${leader}"][data-state="lost"]`).waitFor();
  await page.locator('tr[data-state="leader"]').waitFor();
  await page.locator(".tile.bad").getByRole("link", { name: `Node ${leader}` }).waitFor();
  // On a busy machine, the page may see the election long before the broken connection.
  await page.locator(".elections tbody tr").getByText(new RegExp(`Node ${leader} (stopped answering|gave up the lead)`)).first().waitFor();
  await restart();
  await page.locator(`tr[data-node="${leader}"][data-state="follower"]`).waitFor();
  await page.close();
});

test("a new page knows the earlier elections", async () => {
  const { leader, term } = await cluster.ask("/cluster");
  const page = await open(2);
  const row = page.locator(".elections tbody tr").filter({ has: page.getByRole("cell", { name: String(term), exact: true }) });
  await row.getByText(`Node ${leader} won`).waitFor();
  await page.locator(".elections tbody tr").nth(2).waitFor();
  await row.getByRole("button", { name: "Show" }).click();
  await page.locator(".timeline .gap").first().waitFor();
  await page.locator(`.span.leader[data-tip^="Node ${leader} leads"]`).first().waitFor();
  await inspect(page, "election");
  await page.close();
});

test("the votes for a winner are drawn only if they are a majority", async () => {
  const ended = Date.now() / 1_000 - 5;
  for (const [voters, drawn] of [[[1, 2], 0], [[1, 2, 4], 3]]) {
    const page = await newPage(browser);
    for (const node of [1, 2, 3, 4, 5]) {
      const json = [{ term: 0, votedFor: voters.includes(node) ? 1 : null, leader: 1, began: ended - 0.2, ended }];
      await page.route(`${cluster.url(node)}/cluster/elections`, (route) => route.fulfill({ json, headers: { "access-control-allow-origin": "*" } }));
    }
    await page.goto(cluster.url(1));
    await page.getByRole("cell", { name: drawn ? "Node 1 won, with the votes of 1, 2 and 4" : "Node 1 won", exact: true }).last().waitFor();
    await page.getByRole("button", { name: "Show" }).last().click();
    await page.waitForFunction(() => document.querySelectorAll('.span[data-tip*="Node 2 follows"]').length > 0);
    assert.equal(await page.locator('.vote[data-tip*="term 0"]').count(), drawn);
    await page.close();
  }
});

test("the dialog for another node's snapshot offers a command for that node", async () => {
  const page = await open(1);
  await page.getByRole("button", { name: "Snapshot on node 3" }).click();
  assert.equal(await page.locator("dialog .command code").innerText(), `curl -s -X POST '${cluster.url(3)}/cluster/snapshot'`);
  assert.ok(await page.getByRole("button", { name: "Take a snapshot" }).isDisabled());
  await page.close();
});

test("the page survives the death of its own node", async () => {
  const page = await open(1);
  await allAnswer(page);
  await page.route("**/cluster/leader", (route) => route.abort());
  await page.getByRole("button", { name: `Make leader: node ${await cluster.leader() === 2 ? 3 : 2}` }).click();
  await page.getByRole("button", { name: "Make it the leader" }).click();
  await page.getByText("The change may or may not have been made.").waitFor();
  await page.getByRole("button", { name: "Cancel" }).click();
  const restart = await cluster.kill(1);
  // The cluster view itself sends no requests that would find another node.
  await page.getByRole("alert").getByText("does not answer").waitFor();
  assert.doesNotMatch(await page.locator(".command code").innerText(), new RegExp(cluster.url(1)));
  await page.locator('nav a[href="#/partitions"]').click();
  await page.getByRole("searchbox").fill("inv");
  await page.getByText("inventory", { exact: true }).first().waitFor();
  await page.locator('nav a[href="#/cluster"]').click();
  await page.locator('tr[data-state="leader"]').waitFor();
  await restart();
  await allAnswer(page);
  await page.getByRole("alert").waitFor({ state: "detached" });
  await page.close();
});

test("search finds a part of a name, and problems come first", async () => {
  const page = await open(2, "#/partitions");
  const first = page.locator('[role="row"][aria-rowindex="2"]');
  await first.getByText("offline").waitFor();
  assert.match(await first.innerText(), /scratch/);
  await page.getByRole("searchbox").fill("ayment");
  await page.waitForFunction(() => {
    const names = [...document.querySelectorAll(".space .partition-name a")].map((link) => link.textContent);
    return names.length === 9 && names.every((name) => name.startsWith("payments"));
  });
  await page.close();
});

test("a cluster without partitions is not called healthy", async () => {
  const page = await newPage(browser);
  const nothing = { offset: 1, records: { TopicRecord: [], PartitionRecord: [] } };
  await page.route("**/get_partitions?*", (route) => route.fulfill({ json: nothing }));
  await page.route("**/describe_health?*", (route) => route.fulfill({ json: { partitions: 0, offline: 0, underReplicated: 0 } }));
  await page.goto(`${cluster.url(2)}/#/partitions`);
  await page.getByText("There are no partitions yet.").waitFor();
  await page.getByText("Looking for partitions").waitFor({ state: "detached" });
  assert.equal(await page.getByText("Every partition has a leader").count(), 0);
  await page.close();
});

test("a complete answer in place of a diff has its reason", async () => {
  const page = await open(3, "#/polls");
  // The cluster is younger than that.
  await page.getByRole("button", { name: "9 min 50 s" }).click();
  await page.getByText("current", { exact: true }).first().waitFor();
  await page.getByRole("button", { name: "Only changes" }).click();
  await page.getByText("The cluster never issued this offset").first().waitFor();
  await page.getByRole("button", { name: "1 h" }).click();
  await page.getByText("complete", { exact: true }).first().waitFor();
  assert.equal(await page.getByText("The cluster never issued this offset").count(), 0);
  await page.close();
});

test("a fenced broker is marked, with the reason", async () => {
  const page = await open(3, "#/brokers");
  const row = page.locator('tr[data-broker="4"][data-status="FENCED"]');
  await row.getByText("An operator fenced it").waitFor();
  await page.locator('tr[data-broker="5"]').getByRole("button", { name: "Fence broker 5" }).click();
  await page.getByRole("button", { name: "Fence it" }).click();
  await page.locator('tr[data-broker="5"][data-status="FENCED"]').waitFor();
  await page.locator('tr[data-broker="5"]').getByRole("button", { name: "Return broker 5" }).click();
  await page.getByRole("button", { name: "Return it to service" }).click();
  await page.locator('tr[data-broker="5"][data-status="ALIVE"]').waitFor();
  await page.close();
});

test("a change appears while the page is open, in words", async () => {
  const page = await open(4, "#/changes/records");
  await page.getByText("Topic orders was created.").waitFor();
  await cluster.post("/create_topic", { name: "fresh" });
  await page.getByRole("button", { name: "Topic fresh was created." }).click();
  await page.locator("pre").getByText('"name": "TopicRecord"').waitFor();
  await page.close();
});

test("every change after any point of the last ten minutes is reachable", async () => {
  // The page's clock stands still. The invented stream has 10 changes for each second.
  const present = 1_700_000_000;
  const batches = Array.from({ length: 6_000 }, (_, offset) => {
    const timestamp = present - 599.5 + Math.floor(offset / 10);
    const records = [{ name: "TopicRecord", timestamp, fields: { name: `t${offset}`, topicUUID: `u${offset}` } }];
    return { offset, timestamp, event: `event: batch\ndata: ${JSON.stringify({ offset, term: 1, records })}\nid: ${offset + 1}\n\n` };
  });
  const page = await newPage(browser, { viewport: { width: 390, height: 900 } });
  await page.addInitScript((millis) => {
    Object.defineProperties(performance, { timeOrigin: { value: millis }, now: { value: () => 0 } });
  }, present * 1_000);
  const starts = [];
  await page.route((url) => url.pathname.startsWith("/watch/"), async (route) => {
    const url = new URL(route.request().url());
    const [next, since] = [Number(url.pathname.split("/")[2]), Number(url.searchParams.get("since"))];
    if (since) starts.push(since - present);
    const body = batches.filter((batch) => batch.offset >= next && batch.timestamp > since).map((batch) => batch.event).join("");
    await route.fulfill({ contentType: "text/event-stream", headers: { "access-control-allow-origin": "*" }, body });
  });
  const shows = (oldest, newest) => page.waitForFunction(([oldest, newest]) => {
    const rows = [...document.querySelectorAll(".change span")];
    return rows.length === newest - oldest + 1 && rows.every((row, i) => row.textContent === `Topic t${newest - i} was created.`);
  }, [oldest, newest]);
  const turn = (name) => page.getByRole("group", { name: "Pages of changes" }).getByText(name).click();
  await page.goto(`${cluster.url(4)}/#/changes/records`);
  await shows(5_700, 5_999);

  // A drag fires `input` at each step, and `change` at its end.
  const slider = page.getByRole("slider", { name: "From" });
  for (const value of [-500, -400, -253]) {
    await slider.evaluate((input, value) => { input.value = value; input.dispatchEvent(new Event("input")); }, value);
  }
  await turn("Older");
  await shows(5_400, 5_699);
  assert.equal(await slider.getAttribute("aria-valuetext"), "4 min 13 s ago");
  await slider.dispatchEvent("change");
  await shows(3_470, 3_769);
  assert.deepEqual(starts, [-600, -253]);

  // 2,530 changes follow that point, which is more than the view keeps.
  for (let oldest = 3_770; oldest < 6_000; oldest += 300) {
    await turn("Newer");
    await shows(oldest, Math.min(oldest + 299, 5_999));
  }
  await page.getByText("2,000 changes since").waitFor();
  await turn("Oldest");
  await shows(3_470, 3_769);
  await slider.press("ArrowRight");
  await shows(3_480, 3_779);
  await turn("Newest");
  await shows(5_700, 5_999);
  assert.deepEqual(starts, [-600, -253, -253, -252]);
  await page.close();
});

test("the other views are accessible, and fit the window", async () => {
  const page = await open(1);
  for (const [view, content] of [["partitions", ".space .row"], ["configs", ".value"], ["producers", ".space .row"], ["polls", "details"]]) {
    await page.evaluate((view) => { location.hash = `#/${view}`; }, view);
    await page.locator(`main[data-view="${view}"] ${content}`).first().waitFor();
    await inspect(page, view);
  }
  await page.close();
});

test("a million partitions scroll in bounded memory", async (t) => {
  // Five nodes would take five times as long to create the partitions.
  const single = await Cluster.start(1);
  t.after(() => single.stop());
  await single.fill();
  await single.createTopic("huge", MILLION);
  const page = await newPage(browser);
  await page.goto(`${single.url(1)}/#/partitions`);
  // Partitions that need attention come first.
  await page.getByRole("searchbox").fill("huge");
  await page.getByText("huge", { exact: true }).first().waitFor();
  const seen = await page.evaluate(async () => {
    const [list, body] = [document.querySelector(".list"), document.querySelector(".list .body")];
    const frame = () => new Promise(requestAnimationFrame);
    let [kept, elements, slowest, frames] = [0, 0, 0, 0];
    while (Number(list.dataset.rows) < 20_000) {
      body.scrollTop = body.scrollHeight;
      const before = performance.now();
      await frame();
      frames++;
      slowest = Math.max(slowest, performance.now() - before);
      [kept, elements] = [Math.max(kept, Number(list.dataset.kept)), Math.max(elements, document.querySelectorAll("*").length)];
    }
    return { rows: Number(list.dataset.rows), kept, elements, slowest, frames };
  });
  const heap = await page.evaluate(() => Math.round(performance.memory.usedJSHeapSize / 1e6));
  t.diagnostic(`${seen.rows} rows scrolled; the page uses ${heap} MB, and its slowest frame took ${Math.round(seen.slowest)} ms`);
  assert.ok(seen.rows >= 20_000 && seen.kept <= 3_000 && seen.elements < 1_500, JSON.stringify(seen));
  // A search skips the partitions of other topics.
  await page.getByRole("searchbox").fill("ventor");
  await page.locator('.list[data-rows="10"]').waitFor();
  // The node has dropped the records of such a change, but the history keeps it.
  await page.goto(`${single.url(1)}/#/topics/huge/history`);
  await page.getByText("Topic huge was created. 10,000 partitions").waitFor();
  await page.close();
});
