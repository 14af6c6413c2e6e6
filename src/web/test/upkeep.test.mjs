// The upkeep of brokers in the console: jobs, cordons, stops, repairs and guard rails.
//
// The tests share one node, and run one after another. As in `operations.test.mjs`, the brokers are only records.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { launch } from "./browser.mjs";
import { Cluster } from "./cluster.mjs";
import { amend, click, confirm, follow, heading, inspect, newPage, rows } from "./pages.mjs";

let cluster, browser, page;
before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(1), launch()]);
  for (let id = 1; id <= 4; id++) await register(id);
  await cluster.post("/create_topic", { name: "orders", assignments: [[1, 2, 3], [2, 3, 1]] });
  await cluster.post("/alter_configs", { resourceType: "TOPIC", resourceName: "orders", configs: [{ name: "min.insync.replicas", operation: "SET", value: "2" }] });
});
after(async () => {
  await browser?.close();
  await cluster?.stop();
});

async function open(hash, answers = {}) {
  await page?.close();
  page = await newPage(browser);
  await amend(page, cluster, answers);
  await page.goto(`${cluster.url(1)}/${hash}`);
}

const register = (id) => cluster.post("/register_broker", { brokerId: id, brokerHost: `kafka-${id}.internal`, brokerPort: 9092 });
const shows = (text) => page.getByText(text).first().waitFor();
const lastJob = async () => (await cluster.ask("/get_jobs")).jobs.at(-1);

async function drive(...words) {
  const { stdout } = await promisify(execFile)(process.execPath, [new URL("drive.mjs", import.meta.url).pathname, cluster.url(1), ...words]);
  return JSON.parse(stdout);
}

test("a broker can stop only while the others are in sync, and a yes does not outlast its node", async () => {
  await cluster.setStatus(3, "FENCED");
  await open("#/brokers/1/stop");
  await heading(page, "Broker 1 cannot stop now");
  await shows("2 partitions would refuse writes.");
  await inspect(page, "stop");
  await cluster.setStatus(3, "ALIVE");
  await cluster.catchUp();
  await heading(page, "Broker 1 can stop");
  await page.route("**/can_stop_brokers?*", () => {});
  await heading(page, "Checking whether broker 1 can stop");
});

test("partitions below the minimum ISR have their own state, and are listed once", async () => {
  await cluster.post("/create_topic", { name: "logs", assignments: [[1, 2]] });
  for (const id of [2, 3]) await cluster.setStatus(id, "FENCED");
  await open("");
  await heading(page, "2 partitions are below the minimum ISR");
  await inspect(page, "below-minimum");
  await follow(page, "Below minimum ISR");
  await rows(page, 2);
  await follow(page, "All");
  await page.locator(".space").getByText("under-replicated").waitFor();
  assert.deepEqual(await page.locator(".space .badge").allInnerTexts(), ["below min ISR", "below min ISR", "under-replicated"]);
  await page.locator('.top a[href="#/topics"]').click();
  await shows("2 below min ISR");
  for (const id of [2, 3]) await cluster.setStatus(id, "ALIVE");
  await cluster.catchUp();
});

test("a drain outlives its tab, is throttled and paused, and leaves a cordon", async () => {
  const { id, text } = await drive("drain", "3", "--throttle", "50MB", "--in-flight", "1");
  assert.match(text, /Its throttle is 50 MB\/s/);
  await open("#/brokers/3/drain");
  await shows("0 of 2 moves finished, 1 in flight. The sizes are unknown");
  await click(page, `Throttle job ${id}`);
  for (const wrong of ["fast", "50", "1,5MB"]) {
    await page.getByLabel("Throttle, in bytes").fill(wrong);
    await click(page, "Change it");
    await page.getByRole("alert").getByText("such as 50MB").waitFor();
    assert.equal(await page.locator("dialog .command").count(), 0);
  }
  await inspect(page, "throttle");
  await click(page, "Cancel");
  for (const [typed, shown, rate] of [[" 1.5 m/s ", "Its throttle is 1.5 MiB/s", 1_572_864], ["", "It has no throttle", null]]) {
    await click(page, `Throttle job ${id}`);
    await page.getByLabel("Throttle, in bytes").fill(typed);
    await confirm(page, "Change it");
    await shows(shown);
    assert.equal((await lastJob()).throttle, rate);
  }
  await click(page, `Pause job ${id}`);
  await confirm(page, "Pause the job");
  await cluster.catchUp();
  await shows("1 of 2 moves finished, 0 in flight.");
  await click(page, `Resume job ${id}`);
  await confirm(page, "Resume the job");
  await shows("1 of 2 moves finished, 1 in flight.");
  await cluster.catchUp();
  await heading(page, "Broker 3 has no replicas");
  for (const [verb, cordoned] of [["Uncordon", []], ["Cordon", [3]], ["Uncordon", []]]) {
    await click(page, verb);
    await confirm(page, `${verb} it`);
    assert.deepEqual((await cluster.ask("/get_jobs")).cordonedBrokers, cordoned);
  }
  assert.deepEqual(page.problems, []);
});

test("a rebalance names the broker that it waits for", async () => {
  await open("#/moves");
  await click(page, "Plan a rebalance");
  await click(page, "Start the rebalance");
  await confirm(page, "Start it");
  await shows("+3");
  await cluster.setStatus(3, "FENCED");
  await page.locator('.job[data-state="running"]').getByText(/broker 3/).waitFor();
  await inspect(page, "waiting");
  await click(page, `Cancel job ${(await lastJob()).id}`);
  await confirm(page, "Cancel the job");
  await heading(page, "The rebalance was cancelled");
  await cluster.setStatus(3, "ALIVE");
});

test("a job changes the replication factor", async () => {
  await open("#/topics/orders/replication");
  await page.getByLabel("Replication factor").fill("9");
  await click(page, "Plan the change");
  await page.locator(".failure").waitFor();
  await page.getByLabel("Replication factor").fill("4");
  await click(page, "Plan the change");
  await click(page, "Start the change");
  await confirm(page, "Start it");
  await shows("0 of 2 moves finished, 2 in flight.");
  await cluster.catchUp();
  await heading(page, "The change of orders to replication factor 4 has finished");
  await shows("a replication factor of 4");
});

test("plans and jobs show their true totals, in bytes", async () => {
  const GiB = 2 ** 30;
  const job = { ...await lastJob(), state: "running", ended: null, bytesDone: GiB, bytesTotal: 3.5 * GiB, blocked: true, reason: "<b>no room" };
  const brokers = [{ brokerId: 2, rackId: "east", replicas: [14_419, 0], leaders: [4_800, 0], bytes: [900 * GiB, 0], roomBytes: 40 * GiB }];
  const plan = { brokers, moves: [{ topic: "orders", partitionId: 0, replicas: [2], target: [1] }], total: { moves: 14_419, copies: 14_419, stuck: 0, belowMinIsr: 7, bytes: 900 * GiB }, sizesNote: undefined };
  await open("#/moves", { "/plan_moves": plan, "/get_jobs": { jobs: [job] } });
  await click(page, "Plan a rebalance");
  for (const text of ["The plan has 14,419 moves", "replicas with 900 GiB", "1 GiB of 3.5 GiB copied", "7 partitions will refuse", "is blocked", "<b>no room"]) await shows(text);
  await inspect(page, "bytes");
});

test("one confirmation repairs all offline partitions of a lost broker", async () => {
  for (const id of [5, 6]) await register(id);
  await cluster.post("/create_topic", { name: "fragile", assignments: Array(199).fill([5]) });
  await cluster.post("/create_topic", { name: "behind", assignments: [[5, 6]] });
  for (const [id, status] of [[6, "FENCED"], [5, "FENCED"], [6, "ALIVE"]]) await cluster.setStatus(id, status);
  await open("#/partitions/offline");
  await follow(page, "broker 5");
  await shows("199 partitions will lose all records. 1 partition may lose records");
  await inspect(page, "repair");
  await click(page, "Repair 200 partitions");
  assert.ok(await page.getByRole("button", { name: "Repair and accept the loss" }).isDisabled());
  await page.getByLabel("to confirm").fill("repair");
  await confirm(page, "Repair and accept the loss");
  await heading(page, "No partition of broker 5 is offline");
  assert.equal((await cluster.ask("/describe_health")).offline, 0);
});

test("guard rails are shown, and a topic that cannot be deleted has no such button", async () => {
  await cluster.post("/alter_guard_rails", { minReplicationFactor: 2, maxPartitions: 1_000, protect: ["ord*"] });
  await open("#/topics");
  await shows("must be at least 2. A topic may have at most 1,000 partitions. These topics cannot be deleted: ord*.");
  await follow(page, "orders");
  await shows("A guard rail protects this topic");
  assert.equal(await page.getByRole("button", { name: "Delete topic" }).count(), 0);
  await cluster.post("/alter_configs", { resourceType: "BROKER", resourceName: "", configs: [{ name: "delete.topic.enable", operation: "SET", value: "false" }] });
  await open("#/topics/fragile");
  await shows("while delete.topic.enable is false");
  assert.equal(await page.getByRole("button", { name: "Delete topic" }).count(), 0);
});

test("the history has pages, filters, callers and former values", async () => {
  for (let value = 1; value <= 101; value++) {
    await cluster.post("/alter_configs", { resourceType: "TOPIC", resourceName: "orders", configs: [{ name: "retention.ms", operation: "SET", value: String(value) }] });
  }
  await open("#/changes");
  await shows("retention.ms: 100 → 101");
  await shows("anonymous at 127.0.0.1, over HTTP");
  await click(page, "Older");
  await shows("retention.ms: none → 1");
  await click(page, "Brokers");
  await shows("Broker 3 began to drain.");
  assert.equal(await page.getByText("retention.ms").count(), 0);
  await inspect(page, "history");
});

test("both lists of changes notice a silent node", async (t) => {
  await open("#/changes");
  await page.locator(".entry").first().waitFor();
  const records = await newPage(browser);
  await records.goto(`${cluster.url(1)}/#/changes/records`);
  await records.getByText("New ones appear at the top.").waitFor();
  const wake = () => process.kill(cluster.pids.get(1), "SIGCONT");
  t.after(wake);
  process.kill(cluster.pids.get(1), "SIGSTOP");
  await records.getByText("Waiting for a node to answer").waitFor();
  await shows("newer changes may be missing");
  wake();
  await register(7);
  for (const view of [page, records]) await view.getByText("Broker 7 registered").waitFor();
});
