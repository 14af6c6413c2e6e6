// The console of a service without metadata.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { once } from "node:events";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { launch } from "./browser.mjs";
import { Cluster, MANUAL, somePort, useExample } from "./cluster.mjs";
import { inspect, newPage } from "./pages.mjs";

useExample();

let browser;
before(async () => { browser = await launch(); });
after(() => browser?.close());

/** Opens the page of node 1. `page.foreign` collects its requests that are not about the cluster. */
async function open(cluster, hash = "") {
  const page = await newPage(browser);
  page.foreign = [];
  page.on("request", (request) => {
    if (!/^\/($|console\/|cluster($|\/))/.test(new URL(request.url()).pathname)) page.foreign.push(request.url());
  });
  await page.goto(`${cluster.url(1)}/${hash}`);
  return page;
}

async function assertOnlyTheCluster(page) {
  assert.doesNotMatch(await page.title() + await page.locator("body").innerHTML(), /broker|topic|partition|kafka|\/docs/i);
  assert.deepEqual(page.foreign, []);
}

test("the page shows only the cluster, promotes a non-voter, and lets it lead", async (t) => {
  const cluster = await Cluster.start(3);
  t.after(() => cluster.stop());
  cluster.join(4, ["--non-voter"]);
  const page = await open(cluster, "#/topics/my-topic");
  await page.locator('tr[data-node="4"]').getByText("non-voter").waitFor();
  // The page may connect only to the members that existed when it was loaded.
  await page.reload();
  await page.locator('tr[data-node="4"][data-state="learner"]').waitFor();
  await page.getByRole("heading", { name: "The cluster is healthy" }).waitFor();
  await inspect(page, "service");

  await page.getByRole("button", { name: "Promote node 4" }).click();
  await page.getByText("The cluster will have 4 voters.").waitFor();
  await page.getByRole("button", { name: "Promote it" }).click();
  await page.getByRole("button", { name: "Make leader: node 4" }).click();
  await page.getByRole("button", { name: "Make it the leader" }).click();
  await page.getByRole("heading", { name: "Node 4 leads" }).waitFor();
  await page.getByText("gave up the lead").first().waitFor();

  await cluster.kill(2);
  await page.getByRole("heading", { name: "1 node is down" }).waitFor();
  await assertOnlyTheCluster(page);
  await page.close();
});

test("a user signs in to a service that asks for tokens", async (t) => {
  const token = "a-token-for-the-tests-of-the-console";
  const cluster = await Cluster.startGuarded(token);
  t.after(() => cluster.stop());
  const page = await open(cluster);
  await page.getByLabel("Token").fill(token);
  await assertOnlyTheCluster(page);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("heading", { name: "Node 1 leads" }).waitFor();
  await assertOnlyTheCluster(page);
  await page.close();
});

test("the console and the description of the API work under a prefix", async (t) => {
  const token = "a-token-for-the-tests-of-the-console";
  const [cwd, port] = [mkdtempSync(join(tmpdir(), "yakt-console-")), somePort()];
  writeFileSync(join(cwd, "token"), token, { mode: 0o600 });
  const url = (id) => `http://127.0.0.1:${port + 10 * (id - 1) + 1}/sums`;
  const ensemble = [1, 2, 3].map((id) => `${id}/127.0.0.1:${port + 10 * (id - 1)}`).join(",");
  const nodes = [1, 2, 3].map((id) => spawn(MANUAL, ["-i", `${id}`, "-e", ensemble, "--auth", "--admin-token-file", "token"],
    { cwd, env: { ...process.env, PROGRAM: "sums_server" }, stdio: "ignore" }));
  const ends = nodes.map((node) => once(node, "exit"));
  t.after(async () => {
    for (const node of nodes) node.kill("SIGKILL");
    await Promise.all(ends);
    rmSync(cwd, { recursive: true });
  });
  for (const id of [1, 2, 3]) {
    while (!await fetch(`${url(id)}/readyz`).then((answer) => answer.ok, () => false)) {
      assert.ok(nodes.every((node) => node.exitCode === null), "a node has ended");
      await pause(100);
    }
  }

  const page = await newPage(browser);
  await page.goto(`${url(1)}/docs`);
  await page.getByText(`curl -X POST ${url(1)}/propose`).waitFor();
  await page.getByText("Adds an amount to a sum.").waitFor();
  await page.goto(`${url(1)}/`);
  await page.getByLabel("Token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("heading", { name: "The cluster is healthy" }).waitFor();
  nodes[0].kill("SIGKILL");
  await page.getByText(/The page continues with .*\/sums/).waitFor();
  await page.close();
});
