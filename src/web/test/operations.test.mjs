// An operator's work in the console: topics, elections, moves, and the repair of an outage.
//
// The tests share a cluster of three nodes, and run one after another. Its brokers are only records. So a move
// ends only when a test reports that the new replicas have caught up.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch } from "./browser.mjs";
import { Cluster } from "./cluster.mjs";
import { click, confirm, follow, heading, inspect, newPage, rows } from "./pages.mjs";

const LONG_NAME = `events.${"very-long-name.".repeat(15)}end`;

let cluster, browser;
before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(3), launch()]);
  for (let id = 1; id <= 4; id++) await cluster.post("/register_broker", { brokerId: id, brokerHost: `kafka-${id}.internal`, brokerPort: 9092, rackId: "ab"[id % 2] });
  await cluster.post("/create_topic", { name: "orders", assignments: [[1, 2], [2, 3], [3, 4], [4, 1], [3, 2], [2, 3]] });
  await cluster.post("/create_topic", { name: "orders.retries", assignments: [[3, 4]] });
  await cluster.post("/create_topic", { name: LONG_NAME, assignments: Array(12).fill([1, 2]) });
});
after(async () => {
  await browser?.close();
  await cluster?.stop();
});

async function open(hash = "") {
  const page = await newPage(browser);
  await page.goto(`${cluster.url(1)}/${hash}`);
  return page;
}

const moves = async () => (await cluster.ask("/get_reassignments")).records.PartitionRecord.map(({ fields }) => fields);

test("a topic is created, found, grown, configured and deleted", async () => {
  const page = await open("#/topics");
  await page.getByText("12 partitions").waitFor();
  await inspect(page, "topics");
  await click(page, "Create a topic");
  await page.getByLabel("Name", { exact: true }).fill("page.views");
  await page.getByLabel("Partitions", { exact: true }).fill("3");
  await page.getByLabel("Replication factor").fill("9");
  await click(page, "Create it");
  await page.locator("dialog .failure").waitFor();
  await inspect(page, "create");
  await page.getByLabel("Replication factor").fill("2");
  await confirm(page, "Create it");
  await heading(page, "page.views");
  await rows(page, 3);

  await page.locator('nav a[href="#/topics"]').click();
  await page.getByRole("searchbox").fill("VIEW");
  await rows(page, 1);
  await follow(page, "page.views");
  await click(page, "Add partitions");
  await page.getByLabel("Partitions afterwards").fill("5");
  await confirm(page, "Add them");
  await rows(page, 5);

  await follow(page, "Configs");
  await click(page, "Edit retention.ms");
  await page.getByLabel("Value").fill("86400000");
  await confirm(page, "Set it");
  await click(page, "Changed");
  assert.equal(page.url(), `${cluster.url(1)}/#/topics/page.views/configs`);
  await page.locator(".value").getByText("86400000").waitFor();
  await inspect(page, "topic-configs");
  await click(page, "Reset retention.ms");
  await confirm(page, "Reset it");
  await page.getByText("none of them set in the cluster").waitFor();

  await click(page, "Delete topic");
  assert.ok(await page.getByRole("button", { name: "Delete it" }).isDisabled());
  await page.getByLabel("Type the topic's name").fill("page.views");
  await inspect(page, "delete");
  await confirm(page, "Delete it");
  await heading(page, "Topics");
  await page.goBack();
  await page.getByText("There is no such topic.").waitFor();
  await page.getByText("Topic page.views was deleted.").waitFor();
  await page.close();
});

test("the page of a topic has only its own partitions, whatever the length of its name", async () => {
  const page = await open("#/topics/orders");
  await rows(page, 6);
  await page.goto(`${cluster.url(1)}/#/topics/${LONG_NAME}`);
  await rows(page, 12);
  await inspect(page, "topic");
  assert.deepEqual(page.problems, []);
  await page.goto(`${cluster.url(1)}/#/topics/cut%E2%8`);
  await page.getByText("There is no such topic.").waitFor();
  await page.close();
});

test("a move is begun, followed and cancelled", async () => {
  const page = await open("#/topics/orders");
  await click(page, "Move orders / 0");
  await page.getByLabel("Brokers, the preferred").fill("1, 4");
  await confirm(page, "Move it");
  await page.locator('nav a[href="#/cluster"]').click();
  await page.locator(".tile.accent").waitFor();
  // The new replica is not in sync, but that is no fault.
  await heading(page, "The cluster is healthy");
  await follow(page, "Moves");
  await page.getByText("+4").waitFor();
  await click(page, "Plan a rebalance");
  await heading(page, "The plan has");
  await inspect(page, "moves");
  await click(page, "Cancel move orders / 0");
  await confirm(page, "Cancel the move");
  await page.getByText("No partition is moving.").waitFor();
  await page.close();
});

test("the first page leads to an offline partition, and an unclean election repairs it", async () => {
  const page = await open();
  await heading(page, "The cluster is healthy");
  // Broker 4 is running again, but only broker 3 has all records.
  await cluster.setStatus(4, "FENCED");
  await cluster.setStatus(3, "FENCED");
  await cluster.setStatus(4, "ALIVE");
  await heading(page, "2 partitions are offline");
  await page.getByText("Also, 1 broker is fenced and 4 partitions are under-replicated.").waitFor();
  await page.locator(".tile.bad").getByRole("link", { name: "Broker 3" }).waitFor();
  await inspect(page, "outage");
  await follow(page, "Offline partitions");
  await rows(page, 2);
  await inspect(page, "offline");
  await click(page, "Repair orders / 2");
  await page.getByText("Records may be lost for good").waitFor();
  await inspect(page, "unclean");
  await confirm(page, "Elect and accept the loss");
  await click(page, "Repair orders.retries / 0");
  await confirm(page, "Elect and accept the loss");
  await page.getByText("No partition is offline.").waitFor();
  await page.close();
});

test("a fenced broker is one change, which opens to its records", async () => {
  const page = await open("#/changes/records");
  await page.getByRole("button", { name: /Broker 3 .* was fenced\. 5 partitions of 2 topics changed\. 2 have no leader\./ }).click();
  await page.getByText("Partition orders / 2: it lost its leader, broker 3.").waitFor();
  assert.equal(await page.locator(".record summary").count(), 6);
  await inspect(page, "changes");
  await page.close();
});

test("a preferred leader is elected", async () => {
  await cluster.catchUp();
  const page = await open("#/partitions/unbalanced");
  await page.getByRole("button", { name: "Elect orders / 3" }).waitFor();
  await click(page, "Elect preferred leaders");
  await confirm(page, "Elect");
  await rows(page, 0);
  await page.close();
});

test("a drain keeps its limit, is cancelled and resumed, and ends with the broker's removal", async () => {
  const page = await open("#/brokers");
  await follow(page, "Broker 3");
  await rows(page, 5);
  await inspect(page, "broker");
  await follow(page, "Drain");
  await heading(page, "The plan has 5 moves");
  await inspect(page, "plan");
  assert.deepEqual(await moves(), []);
  const start = async (limit) => {
    await click(page, "Start the drain");
    await page.locator("dialog").getByLabel("Moves in flight").fill(limit);
    await confirm(page, "Start it");
  };
  await start("2");
  await page.getByText("0 of 5 moves finished, 2 in flight.").waitFor();
  await cluster.catchUp(await moves());
  await page.getByText("2 of 5 moves finished, 2 in flight.").waitFor();
  await rows(page, 2);
  await inspect(page, "drain");
  assert.equal((await moves()).length, 2);
  await click(page, "Cancel job 1");
  await confirm(page, "Cancel the job");
  await heading(page, "The plan has 3 moves");
  assert.deepEqual(await moves(), []);

  await start("3");
  await page.reload();
  await page.getByText("0 of 3 moves finished, 3 in flight.").waitFor();
  await cluster.catchUp(await moves());
  await heading(page, "The drain of broker 3 has finished");

  // In Kafka mode, the cluster refuses to unregister a running broker. It would repeat that answer for the same key.
  const keys = [];
  page.on("request", (request) => { if (request.method() === "DELETE") keys.push(request.headers()["idempotency-key"]); });
  const refusal = { status: 409, code: "harms_kafka", detail: "broker 3 is running; stop it first" };
  await page.route("**/unregister_broker/3", (route) => route.fulfill({ status: 409, json: refusal }), { times: 1 });
  await click(page, "Remove broker 3");
  await click(page, "Unregister it");
  await page.getByText(refusal.detail).waitFor();
  await confirm(page, "Unregister it");
  assert.equal(new Set(keys).size, 2);
  await page.getByText("No broker with this id is registered.").waitFor();
  await page.locator('nav a[href="#/cluster"]').click();
  await heading(page, "The cluster is healthy");
  await page.close();
});

test("a partition without a running replica begins again on another broker", async () => {
  await cluster.post("/register_broker", { brokerId: 5, brokerHost: "kafka-5.internal", brokerPort: 9092 });
  await cluster.post("/create_topic", { name: "single", assignments: [[5]] });
  await cluster.setStatus(5, "FENCED");
  const page = await open("#/topics/single");
  await click(page, "Repair single / 0");
  await page.getByText("all records of the partition are lost").waitFor();
  await confirm(page, "Move it");
  await page.getByText("+1").waitFor();
  await click(page, "Repair single / 0");
  await confirm(page, "Elect and accept the loss");
  await page.getByRole("button", { name: "Repair single / 0" }).waitFor({ state: "detached" });
  await page.close();
});

test("a plan does not undo a move that was made after it", async () => {
  await cluster.post("/register_broker", { brokerId: 6, brokerHost: "kafka-6.internal", brokerPort: 9092 });
  const { topicUUID } = (await cluster.post("/create_topic", { name: "contested", assignments: [[6, 1]] })).fields;
  const page = await open("#/brokers/6/drain");
  await heading(page, "The plan has 1 move");
  await cluster.post("/reassign_partition", { topicUUID, partitionId: 0, replicas: [1] });
  await click(page, "Start the drain");
  await confirm(page, "Start it");
  await heading(page, "The drain of broker 6 has finished");
  assert.deepEqual((await cluster.ask("/describe_topic/contested")).records.PartitionRecord[0].fields.replicas, [1]);
  await page.close();
});

test("more elections than one request takes are held in parts", async () => {
  await cluster.post("/create_topic", { name: "wide", assignments: Array(501).fill([4, 1]) });
  await cluster.setStatus(4, "FENCED");
  await cluster.setStatus(4, "ALIVE");
  await cluster.catchUp((await cluster.ask("/describe_topic/wide")).records.PartitionRecord.map(({ fields }) => fields));
  const page = await open("#/topics/wide");
  await click(page, "Elect preferred leaders");
  await page.getByText("More partitions may be left").waitFor();
  await confirm(page, "Elect");
  await click(page, "Elect preferred leaders");
  await heading(page, "Make broker 4 the leader");
  await page.close();
});

test("users' text cannot disturb the text around it", async () => {
  const host = `evil\u202Emoc.${"long".repeat(40)}`;
  await cluster.post("/register_broker", { brokerId: 9, brokerHost: host, brokerPort: 9092, rackId: "r\u202Eאב" });
  const value = "it's\u202E\u001b[31m<b>";
  const page = await open("#/brokers");
  const isClean = async () => assert.doesNotMatch(await page.locator("body").innerText(), /[\u202E\u001b]/);
  await page.getByText("evil‹U+202E›moc").waitFor();
  await inspect(page, "brokers");
  await click(page, "Fence broker 9");
  await heading(page, "evil‹U+202E›moc");
  await isClean();
  await inspect(page, "fence");
  await click(page, "Cancel");
  await follow(page, "Broker 9");
  await page.getByText("\u2066r‹U+202E›אב\u2069").waitFor();
  await isClean();

  // The cluster refuses such a config value now, but keeps one from an earlier release.
  const config = { name: "compression.type", value, source: "TOPIC", type: "STRING", default: "producer", documentation: "Codec." };
  await page.route("**/describe_configs?*", (route) => route.fulfill({ json: { configs: [config] } }));
  await page.goto(`${cluster.url(1)}/#/topics/orders/configs`);
  await page.getByText("it's‹U+202E›‹U+001B›[31m<b>").waitFor();
  await click(page, "Edit compression.type");
  assert.ok((await page.locator("dialog .command code").innerText()).includes(String.raw`"it'\''s\u202e\u001b[31m<b>"`));
  await click(page, "Set it");
  await page.locator("dialog .failure").waitFor();
  await isClean();
  await page.goto(`${cluster.url(1)}/#/brokers/9/history`);
  await page.getByText("Broker 9 registered").waitFor();
  await isClean();
  await page.goto(`${cluster.url(1)}/#/changes/records`);
  await page.getByRole("button", { name: "Broker 9 registered" }).click();
  await page.locator("pre").getByText(String.raw`evil\u202emoc`).waitFor();
  await isClean();
  await page.close();
});
