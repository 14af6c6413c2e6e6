// The console in Kafka mode. No broker runs, so the test adds their state to the node's answers.
// `tests/processes/kafka_views.rs` checks that a node sends these fields.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch } from "./browser.mjs";
import { Cluster } from "./cluster.mjs";
import { amend, inspect, newPage } from "./pages.mjs";

const broker = { internalUUID: "b", brokerId: 1, brokerHost: "h", brokerPort: "1", brokerStatus: "ALIVE", rackId: "", sessionTimeoutMs: 9_000 };

let cluster, browser;
before(async () => { [cluster, browser] = await Promise.all([Cluster.start(1, ["--kafka", "--kafka-release=4.4"]), launch()]); });
after(async () => {
  await browser?.close();
  await cluster?.stop();
});

async function open(hash, answers = {}) {
  const page = await newPage(browser);
  await amend(page, cluster, answers);
  await page.goto(`${cluster.url(1)}/${hash}`);
  return page;
}

test("a record that only brokers read is no change", async () => {
  const page = await open("#/changes/records");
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

/** The names of the buttons that change something. */
const actions = (page) => page.locator("main button:not(.command *, .choice *)").evaluateAll((all) => all.map((it) => it.ariaLabel ?? it.innerText));

test("no broker can be fenced, and only a stopped or awaited one can be unregistered", async () => {
  const all = [{}, { brokerStatus: "FENCED" }, {}].map((own, i) => ({ fields: { ...broker, internalUUID: `b${i}`, brokerId: i + 1, ...own } }));
  const page = await open("#/brokers", { "/get_brokers": { records: { RegisterBrokerRecord: all } }, "/describe_health": { awaitedBrokers: [3] } });
  await page.getByRole("button", { name: "Unregister broker 2" }).waitFor();
  assert.deepEqual(await actions(page), ["Unregister broker 2", "Unregister broker 3"]);
  await page.getByRole("link", { name: "Broker 1" }).click();
  await page.getByRole("button", { name: "Cordon" }).waitFor();
  assert.deepEqual(await actions(page), ["Cordon"]);
  await page.close();
});

test("a default is not the value in force, and a config that only a broker can check has no button", async () => {
  const page = await open("#/configs");
  await page.getByRole("row", { name: /^log\.segment\.bytes/ }).getByText("broker's file, or 1073741824").waitFor();
  await page.getByRole("button", { name: "Edit log.segment.bytes" }).waitFor();
  await page.getByRole("searchbox").fill("num.");
  await page.getByRole("row", { name: /^num\.io\.threads/ }).getByText("kafka-configs.sh").waitFor();
  assert.ok(!(await actions(page)).includes("Edit num.io.threads"));
  await inspect(page, "kafka-configs");
  await page.close();
});

test("a cluster that is not in control offers no change of the metadata", async () => {
  const brokers = { records: { RegisterBrokerRecord: [{ fields: { ...broker, brokerStatus: "FENCED" } }] } };
  const views = { "brokers/1": ".list", configs: ".value", topics: ".list", partitions: ".list" };
  for (const [phase, word] of Object.entries({ shadow: "shadow", sealing: "takeover", returning: "handback", frozen: "frozen" })) {
    const page = await open("#/moves", { "/get_brokers": brokers, "/describe_health": { migration: { phase } } });
    await page.locator(".banner").getByText(word).waitFor();
    for (const [view, content] of Object.entries(views)) {
      await page.goto(`${cluster.url(1)}/#/${view}`);
      await page.locator(`main[data-view="${view.split("/")[0]}"] ${content}`).first().waitFor();
      assert.deepEqual(await actions(page), [], `${view} in the phase ${phase}`);
    }
    await page.close();
  }
});
