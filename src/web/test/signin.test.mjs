// The console of a node that asks for tokens.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch } from "./browser.mjs";
import { Cluster } from "./cluster.mjs";
import { inspect, newPage, signIn } from "./pages.mjs";

const ADMIN_TOKEN = "a-token-for-the-tests-of-the-console";

let cluster, browser;
before(async () => { [cluster, browser] = await Promise.all([Cluster.startGuarded(ADMIN_TOKEN), launch()]); });
after(async () => {
  await browser?.close();
  await cluster?.stop();
});

async function open(hash) {
  const page = await newPage(browser);
  await page.goto(`${cluster.url(1)}/${hash}`);
  return page;
}

const issue = async (name, role) => (await cluster.post("/cluster/tokens", { name, role })).secret;
const stored = (page) => page.evaluate(() => Object.values(sessionStorage));

test("a user signs in, stays on the shared page, works, and signs out", async () => {
  const token = await issue("deploy", "write");
  const page = await open("#/topics");
  await signIn(page, "wrong");
  const refusal = await (await fetch(`${cluster.url(1)}/cluster`, { headers: { authorization: "Bearer wrong" } })).json();
  await page.getByRole("alert").getByText(refusal.detail).waitFor();
  await inspect(page, "sign-in");
  await signIn(page, token);
  await page.locator(".user").getByText("deploy").waitFor();
  await page.reload();
  await page.locator(".user").getByText("deploy").waitFor();
  assert.deepEqual(await stored(page), [token]);

  await cluster.post("/register_broker", { brokerId: 1, brokerHost: "kafka-1", brokerPort: 9092 });
  await page.getByRole("button", { name: "Create a topic" }).click();
  await page.getByLabel("Name", { exact: true }).fill("orders");
  assert.match(await page.locator("dialog .command code").innerText(), /Bearer \$YAKT_TOKEN/);
  await page.getByRole("button", { name: "Create it" }).click();
  await page.getByRole("heading", { name: "orders" }).waitFor();
  await page.locator('.top a[href="#/changes"]').click();
  await page.locator(".entry").getByText("Topic orders was created.").waitFor();
  // Both streams carry the token.
  await page.getByRole("link", { name: "Records" }).click();
  await page.locator(".change").getByText("Topic orders was created.").waitFor();
  await page.locator('nav a[href="#/cluster"]').click();
  await page.getByRole("heading", { name: "Node 1 leads" }).waitFor();
  await inspect(page, "signed-in");

  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
  assert.deepEqual(await stored(page), []);
  await page.close();
});

test("a reader is told which role a change needs, and a revoked token ends the session", async () => {
  const page = await open("#/topics");
  await signIn(page, await issue("viewer", "read"));
  await page.getByRole("button", { name: "Create a topic" }).click();
  await page.getByText("This needs the role write.").waitFor();
  assert.ok(await page.getByRole("button", { name: "Create it" }).isDisabled());
  await cluster.ask("/cluster/tokens/viewer", { method: "DELETE" });
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
  await page.getByRole("alert").waitFor();
  assert.deepEqual(await stored(page), []);
  await page.close();
});
