// The report of a simulated run in a real browser, with an invented recording. The page is the committed
// one, which `sim` contains.

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { REPORT } from "../build.mjs";
import { launch } from "./browser.mjs";
import { recording, render } from "./recording.mjs";

const template = readFileSync(REPORT, "utf8");
const axe = readFileSync(new URL("../node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const folder = mkdtempSync(join(tmpdir(), "yakt-report-"));

let browser;
before(async () => { browser = await launch(); });
after(async () => {
  await browser?.close();
  rmSync(folder, { recursive: true });
});

/** Opens the report of `run` as a file. */
async function open(run, hash = "", options = {}) {
  const file = join(folder, "report.html");
  writeFileSync(file, render(template, run));
  const page = await browser.newPage(options);
  page.setDefaultTimeout(10_000);
  page.problems = [];
  page.requests = [];
  page.on("pageerror", (error) => page.problems.push(String(error)));
  page.on("console", (line) => { if (line.type() === "error") page.problems.push(line.text()); });
  page.on("request", (request) => { if (!request.url().startsWith("data:")) page.requests.push(request.url()); });
  await page.goto(`file://${file}${hash}`);
  await page.locator("html[data-ready]").waitFor();
  return page;
}

const data = (page) => page.evaluate(() => ({ ...document.documentElement.dataset }));
/** The cells of a node in the table at the cursor. */
const node = (page, id) => page.locator(`tr[data-node="${id}"]`).innerText().then((text) => text.replaceAll("(changed)", "").split("\t").map((cell) => cell.trim()));

test("the report needs no other file, and shows the violation", async () => {
  const page = await open(recording());
  assert.deepEqual([page.problems, page.requests.length], [[], 1]);
  const { verdict, nodes, offending, offendingDrawn, violations, step, steps } = await data(page);
  assert.deepEqual([verdict, nodes, offending, offendingDrawn, violations], ["safety", "5", "2", "2", "1"]);
  assert.equal(step, steps, "the cursor is at the violation, the last step");
  await page.getByText("18446744073709551615", { exact: true }).waitFor();
  await page.close();
});

test("no text of a recording becomes markup", async () => {
  const text = '</script><img src="x" onerror="document.title = 1"><!--<script>{{script}}';
  const run = recording();
  run.scenario = run.verdict.what = run.events[20].text = run.operations[0].text = text;
  const page = await open(run);
  assert.deepEqual(page.problems, []);
  assert.equal(await page.locator("img").count(), 0);
  assert.match(await page.title(), /<img/);
  await page.close();
});

test("buttons and keys move the cursor from step to step", async () => {
  const page = await open(recording());
  const last = Number((await data(page)).steps);
  const at = async (step) => page.locator(`html[data-step="${step}"]`).waitFor();
  await page.keyboard.press("ArrowLeft");
  await at(last - 1);
  await page.getByRole("button", { name: "First step" }).click();
  await at(1);
  await page.getByRole("button", { name: "Next step" }).click();
  await at(2);
  const slider = page.getByRole("slider");
  await slider.focus();
  for (const [key, step] of [["ArrowRight", 3], ["PageUp", 13], ["ArrowLeft", 12], ["End", last], ["Home", 1]]) {
    await page.keyboard.press(key);
    await at(step);
  }
  assert.match(await slider.getAttribute("aria-valuetext"), /^0\.003 s, n1 start: starts$/);
  // The view follows the cursor.
  await page.getByRole("button", { name: "Offending requests" }).click();
  await page.keyboard.press("End");
  await page.locator(".cursor").waitFor();
  await page.close();
});

test("from a time between two steps, the earlier one is one step back", async () => {
  const page = await open(recording(), "#at=100");
  for (const time of ["0.015 s", "0.012 s"]) {
    await page.keyboard.press("ArrowLeft");
    await page.locator(".stepper .time", { hasText: time }).waitFor();
  }
  await page.close();
});

test("the table shows every node as it was at the cursor", async () => {
  const page = await open(recording(), "#at=6205");
  const [name, role, term, vote, log, last, committed, applied, members, metadata] = await node(page, 1);
  assert.deepEqual([name, role, term, vote, members], ["Node 1", "outdated leader", "1", "node 1, term 1", "n1 n2 n3 n4 n5"]);
  assert.match(log, new RegExp(`entries 0 to ${last}, the last one of term 1`));
  assert.ok(Number(last) > Number(committed) && committed === applied, "its last entries were never committed");
  const other = await node(page, 3);
  assert.deepEqual(other.slice(1, 4), ["leader", "2", "node 3, term 2"]);
  assert.notEqual(other.at(-1), metadata);
  // The clients created this topic while node 1 was cut off.
  const topic = page.locator(".objects .row", { hasText: /^\d+topiclate/ }).first();
  assert.match(await topic.innerText(), /not yet\s+yes/);
  // Its log is truncated when it returns.
  await page.getByRole("searchbox").fill("truncates");
  await page.locator(".events .space .row").click();
  assert.match((await node(page, 1))[4], /entries 0 to \d+, the last one of term 1/);
  assert.equal((await node(page, 1))[5], committed);
  await page.close();
});

test("a process that does not run shows what is on its disk", async () => {
  const page = await open(recording(), "#at=8500");
  const [, role, , vote, log, last, committed, applied] = await node(page, 4);
  assert.deepEqual([role, vote, committed, applied], ["no power", "node 3, term 2", "–", "–"]);
  assert.match(log, new RegExp(`to ${last},`));
  assert.match((await node(page, 5))[1], /follower\s+paused/);
  await page.close();
});

test("the time without a leader is readable at the edge of a phone", async () => {
  const page = await open(recording(), "#from=5000&to=9000", { viewport: { width: 390, height: 900 } });
  const [frame, text] = [await page.locator(".frame").boundingBox(), await page.locator(".gap text").first().boundingBox()];
  assert.ok(text.x >= frame.x && text.x + text.width <= frame.x + frame.width, JSON.stringify({ frame, text }));
  await page.close();
});

test("a run without nodes has a report, too", async () => {
  const note = (at) => ({ at, node: null, kind: "note", text: "event" });
  const run = { ...recording(), events: [note(10), note(20)], messages: [], operations: [], changes: undefined, millis: 30, verdict: { kind: "clean", what: "" } };
  const page = await open(run);
  assert.deepEqual([page.problems, (await data(page)).verdict], [[], "clean"]);
  await page.close();
});

test("a long run draws only a part of its events", async (t) => {
  const run = recording({ pause: 4 });
  assert.ok(run.events.length > 40_000);
  const page = await open(run, "#from=0&to=12000&messages=all");
  const median = await page.evaluate(async () => {
    const frame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
    const times = [];
    for (let i = 0; i < 20; i++) {
      const begun = performance.now();
      document.body.dispatchEvent(new KeyboardEvent("keydown", { key: "ArrowLeft", bubbles: true }));
      await frame();
      times.push(performance.now() - begun);
    }
    // Another program may use the processor during some of the steps.
    return times.sort((a, b) => a - b)[10];
  });
  const elements = await page.evaluate(() => document.querySelectorAll("*").length);
  t.diagnostic(`${elements} elements; a step took ${Math.round(median)} ms`);
  assert.ok(elements < run.events.length / 4, `${elements} elements`);
  await page.close();
});

test("axe-core finds no violation, on a phone and in the dark", async () => {
  for (const [colorScheme, width] of [["light", 1_300], ["dark", 390]]) {
    const page = await open(recording(), "#at=6205&messages=all", { colorScheme, viewport: { width, height: 900 }, reducedMotion: "reduce" });
    await page.evaluate(axe);
    const { violations } = await page.evaluate(() => window.axe.run());
    assert.deepEqual(violations.map((v) => `${colorScheme}: ${v.id}: ${v.nodes.map((n) => n.html).join("\n")}`), []);
    const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    assert.ok(overflow <= 0, `the report is ${overflow} px wider than a window of ${width} px`);
    await page.close();
  }
});
