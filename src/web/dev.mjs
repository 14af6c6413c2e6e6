// Opens the console of a running node, but with the files in `src/`. A change of a file reloads it.
//
//     npm run dev -- http://127.0.0.1:5011

import { context } from "esbuild";
import { options } from "./build.mjs";
import { launch } from "./test/browser.mjs";

/** Makes `page` load the script and the style that `files` returns, instead of those of the node. */
export async function replaceFiles(page, files) {
  for (const [type, contentType] of [["js", "text/javascript"], ["css", "text/css"]]) {
    const body = () => files().find((file) => file.path.endsWith(`.${type}`)).text;
    await page.route(`**/console/*page.${type}`, (route) => route.fulfill({ contentType, body: body() }));
  }
}

if (process.argv[1] === new URL(import.meta.url).pathname) {
  const node = process.argv[2] ?? "http://127.0.0.1:5011";
  const browser = await launch({ headless: false });
  const page = await browser.newPage({ viewport: null });
  let built = [];
  const reload = {
    name: "reload",
    setup: (build) => build.onEnd(({ outputFiles }) => { built = outputFiles ?? built; page.reload().catch(() => {}); }),
  };
  const builder = await context({ ...options, write: false, sourcemap: "inline", plugins: [reload] });
  await builder.rebuild();
  await builder.watch();
  await replaceFiles(page, () => built);
  await page.goto(node);
  page.on("close", () => process.exit());
}
