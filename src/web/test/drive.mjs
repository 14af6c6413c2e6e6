// Operates the console by clicks, for tests in other languages. Each call opens a browser, prints one line of JSON
// with what the page shows, and closes the browser.
//
//     node drive.mjs URL drain BROKER [--throttle RATE] [--in-flight N]
//     node drive.mjs URL job ID [--until STATE]
//     node drive.mjs URL throttle ID RATE
//     node drive.mjs URL can-stop BROKER [--wait]
//
// `--timeout SECONDS` limits each wait. With the variable `YAKT_TOKEN`, it signs in first.

import { join } from "node:path";
import { parseArgs } from "node:util";
import { launch } from "./browser.mjs";
import { click, confirm, follow, newPage, signIn } from "./pages.mjs";

const { values: flags, positionals: [url, command, ...operands] } = parseArgs({
  allowPositionals: true,
  options: {
    throttle: { type: "string", default: "" }, "in-flight": { type: "string" }, until: { type: "string" }, wait: { type: "boolean" },
    timeout: { type: "string", default: "120" },
  },
});

const openView = (page, view) => page.locator(`.top nav a[href="#/${view}"]`).click();

async function openBroker(page, id, tab) {
  await openView(page, "brokers");
  await follow(page, `Broker ${id}`);
  await follow(page, tab);
}

/** Waits for an element, and returns its text and its data of the same moment. */
async function read(page, selector) {
  const found = await page.waitForFunction((selector) => {
    const element = document.querySelector(selector);
    return element && { ...element.dataset, text: element.innerText };
  }, selector, { polling: 100 });
  return found.jsonValue();
}

async function readJob(page, id, filter = "") {
  const { state, text } = await read(page, `[data-job="${id}"]${filter}`);
  return { id: Number(id), state, text };
}

/** Confirms the dialog of a job, and waits until the page shows its result. */
async function submit(page, rate, verb) {
  await page.getByLabel("Throttle, in bytes").fill(rate);
  if (flags["in-flight"]) await page.locator("dialog").getByLabel("Moves in flight").fill(flags["in-flight"]);
  const [answer] = await Promise.all([page.waitForResponse((it) => it.request().method() === "POST"), confirm(page, verb)]);
  const { id, throttle } = await answer.json();
  return readJob(page, id, `[data-throttle="${throttle ?? 0}"]`);
}

const commands = {
  async drain(page, broker) {
    await openBroker(page, broker, "Drain");
    await click(page, "Start the drain");
    return submit(page, flags.throttle, "Start it");
  },
  async job(page, id) {
    await openView(page, "moves");
    return readJob(page, id, flags.until && `[data-state="${flags.until}"]`);
  },
  async throttle(page, id, rate) {
    await openView(page, "moves");
    await click(page, `Throttle job ${id}`);
    return submit(page, rate, "Change it");
  },
  async "can-stop"(page, broker) {
    await openBroker(page, broker, "Can it stop?");
    const { canStop, text } = await read(page, flags.wait ? '[data-can-stop="true"]' : "[data-can-stop]");
    return { canStop: canStop === "true", text };
  },
};

if (commands[command]?.length !== operands.length + 1) throw new Error("unknown command or wrong operands; see the top of drive.mjs");
const browser = await launch();
const page = await newPage(browser);
page.setDefaultTimeout(Number(flags.timeout) * 1_000);
try {
  await page.goto(url);
  if (process.env.YAKT_TOKEN) await signIn(page, process.env.YAKT_TOKEN);
  console.log(JSON.stringify(await commands[command](page, ...operands)));
  if (process.env.YAKT_SCREENSHOTS) await page.screenshot({ path: join(process.env.YAKT_SCREENSHOTS, `${command}-${operands[0]}.png`) });
} catch (error) {
  console.error(`${error.message}\nThe page shows:\n${await page.locator("body").innerText()}`);
  process.exitCode = 1;
} finally {
  await browser.close();
}
