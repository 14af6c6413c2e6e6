// The console in Kafka mode. No broker runs, so the test adds their state to the node's answers.
// `tests/processes/kafka_views.rs` checks that a node sends these fields.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch } from "./browser.mjs";
import { Cluster } from "./cluster.mjs";
import { inspect, newPage } from "./pages.mjs";

let cluster, browser;
before(async () => { [cluster, browser] = await Promise.all([Cluster.start(1, ["--kafka", "--kafka-release=4.4"]), launch()]); });
after(async () => {
  await browser?.close();
  await cluster?.stop();
});

/** Opens a page. `answers` has members for the answers to the addresses that contain its keys. */
async function open(hash, answers = {}) {
  const page = await newPage(browser);
  for (const [part, added] of Object.entries(answers)) {
    const json = Object.assign(await cluster.ask(part), added);
    await page.route((url) => url.href.includes(part), (route) => route.fulfill({ json }));
  }
  await page.goto(`${cluster.url(1)}/${hash}`);
  return page;
}

test("a record that only brokers read is no change", async () => {
  const page = await open("#/changes");
  await page.locator(".changes > li").first().waitFor();
  await cluster.post("/alter_scram_user", { name: "alice", password: "secret" });
  await cluster.post("/update_feature", { name: "share.version", featureLevel: 1, allowDowngrade: true });
  await page.getByText("share.version is now at level 1").waitFor();
  assert.doesNotMatch(await page.locator(".changes").innerText(), /kraft/);
  await page.close();
});

test("the first page shows the problems, controllers, features and tokens", async () => {
  const page = await open("#/cluster", {
    "/describe_health": { problems: [{ kind: "awaited_broker", message: "broker 2 has not returned" }] },
    "/describe_kafka": { registeredControllers: [{ id: 100, listeners: [{ host: "old", port: "9093" }] }] },
    "/get_delegation_tokens": [{ id: "first", owner: "User:<b>alice", renewers: [], expiresMs: 2 ** 63 }],
  });
  for (const text of ["Kafka mode has 1 problem", "broker 2 has not returned", "old:9093", "eligible.leader.replicas.version", "User:<b>alice"]) {
    await page.getByText(text).waitFor();
  }
  await page.locator(".kafka").scrollIntoViewIfNeeded();
  await inspect(page, "kafka");
  assert.deepEqual(page.problems, []);
  await page.close();
});

test("a partition with an empty ISR names the replica to bring back", async () => {
  const partition = { topicUUID: "u", partitionId: 0, replicas: [1, 2], ISR: [], addingReplicas: [], removingReplicas: [], leader: "", leaderEpoch: 1, partitionEpoch: 2 };
  const broker = { internalUUID: "b", brokerId: 1, brokerHost: "h", brokerPort: "1", brokerStatus: "ALIVE", rackId: "", sessionTimeoutMs: 9_000 };
  const page = await open("#/brokers/1", {
    "/get_brokers": { records: { RegisterBrokerRecord: [{ fields: { ...broker, logDirs: ["d"], cordonedLogDirs: ["d"] } }] } },
    "/get_partitions?health=leaderless": {
      records: {
        TopicRecord: [{ fields: { topicUUID: "u", name: "orders" } }],
        PartitionRecord: [{ fields: { ...partition, eligibleLeaderReplicas: [2], lastKnownLeader: 2 } }],
      },
    },
  });
  await page.getByText("cordoned", { exact: true }).waitFor();
  await page.getByTitle("Broker 2 is not in sync, but eligible to lead. It led last").waitFor();
  await inspect(page, "eligible");
  await page.getByRole("button", { name: "Repair orders / 0" }).click();
  await page.getByText("bring back broker 2,").waitFor();
  await page.close();
});

test("a shadow shows its lag and Kafka's leader, which later is a signpost", async () => {
  const controllers = [{ id: 100, address: "old:9093", running: true, neededBy: [1, 2], assumedFor: [] }];
  const expected = { shadow: ["its lag is 3 records", "Kafka's leader", "<b>no vote"], leading: ["Signpost, needed by 2 brokers"] };
  for (const [phase, texts] of Object.entries(expected)) {
    const migration = { phase, endOffset: 70, lag: 3, behindMs: 400, setback: "<b>no vote", kafkaLeader: 100, controllers };
    const page = await open("#/cluster", { "/describe_health": { migration }, "/describe_kafka": { migration } });
    for (const text of ["The cluster is healthy", ...texts]) await page.getByText(text).waitFor();
    await inspect(page, phase);
    assert.deepEqual(page.problems, []);
    await page.close();
  }
});
