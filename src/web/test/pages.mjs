// Opens pages of the console, operates them, and checks their look.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { options } from "../build.mjs";
import { replaceFiles } from "../dev.mjs";

/** Longest time that the page may take to show a change. The limit only ends a hang. */
const PATIENCE_MS = 30_000;
const DESKTOP = { width: 1_300, height: 900 };
const PHONE = { width: 390, height: 844 };

const axe = readFileSync(new URL("../node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const sources = process.env.YAKT_CONSOLE === "src" ? (await build({ ...options, write: false })).outputFiles : null;

/**
 * A page that waits, but not forever. With `YAKT_CONSOLE=src`, it has the files in `src`, whatever the nodes serve.
 * `page.problems` collects its errors.
 *
 * @param {import("playwright-core").Browser} browser
 * @param {import("playwright-core").BrowserContextOptions} [options]
 */
export async function newPage(browser, options = {}) {
  const page = await browser.newPage({ viewport: DESKTOP, reducedMotion: "reduce", ...options });
  page.setDefaultTimeout(PATIENCE_MS);
  page.problems = [];
  page.on("pageerror", (error) => page.problems.push(String(error)));
  page.on("console", (line) => { if (line.type() === "error") page.problems.push(line.text()); });
  if (sources) await replaceFiles(page, () => sources);
  return page;
}

/** Adds members to the cluster's answers. `answers` has them for the addresses that contain its keys. */
export async function amend(page, cluster, answers) {
  for (const [part, added] of Object.entries(answers)) {
    const json = Object.assign(await cluster.ask(part), added);
    await page.route((url) => url.href.includes(part), (route) => route.fulfill({ json }));
  }
}

export const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
export const follow = (page, name) => page.locator("main").getByRole("link", { name, exact: true }).first().click();
export const heading = (page, name) => page.getByRole("heading", { name }).waitFor();
export const rows = (page, size) => page.locator(`.list[data-rows="${size}"]`).first().waitFor();

export async function confirm(page, verb) {
  await page.locator("dialog").getByRole("button", { name: verb, exact: true }).click();
  await page.locator("dialog").waitFor({ state: "detached" });
}

export async function signIn(page, token) {
  await page.getByLabel("Token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
}

/**
 * Checks the page as it is: light on a desktop, and dark on a phone. With `YAKT_SCREENSHOTS=DIR`, it also checks the
 * other two combinations, and writes a picture of each.
 *
 * @param {import("playwright-core").Page} page
 * @param {string} name
 */
export async function inspect(page, name) {
  const directory = process.env.YAKT_SCREENSHOTS;
  const looks = [["dark", PHONE], ...(directory ? [["light", PHONE], ["dark", DESKTOP]] : []), ["light", DESKTOP]];
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate(axe);
  for (const [colorScheme, viewport] of looks) {
    const look = `${name}-${colorScheme}-${viewport.width}`;
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport);
    await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
    if (directory) await page.screenshot({ path: join(directory, `${look}.png`) });
    const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
    assert.deepEqual(violations.map((v) => `${look}: ${v.id}: ${v.nodes.slice(0, 3).map((n) => n.html).join("\n")}`), []);
    assert.deepEqual(await page.evaluate(outOfView), [], look);
  }
}

/** The parts of the page that are wider than their place, and the partition numbers that are cut off. */
function outOfView() {
  const frames = [document.documentElement, ...document.querySelectorAll("dialog, .list:not(.producers) .body, .scroll:has(.brokers, .configs)")];
  const wide = frames.filter((frame) => frame.scrollWidth > frame.clientWidth);
  const cut = [...document.querySelectorAll(".partition-name > span")].filter((number) => (
    number.getBoundingClientRect().right > Math.min(innerWidth, number.parentElement.parentElement.getBoundingClientRect().right) + 1
  ));
  return [...wide, ...cut].map((element) => element.outerHTML.slice(0, 120));
}
