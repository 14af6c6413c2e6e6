// Builds both pages: the files of the console, which a node serves, and the report of a simulated run.
// `--check` compares them with the committed files instead.
//
// The same sources give the same bytes on every machine: the versions of all tools are fixed in
// package-lock.json, and the compression is written in JavaScript.

import { build } from "esbuild";
import { gzipSync } from "fflate";
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";

const here = new URL("./", import.meta.url);
const served = new URL("../cluster/http/console/", here);
export const REPORT = new URL("../../sim/engine/report/page.html", here);

/** The packages whose code is in the pages. The build fails if a page contains another one. */
const BUNDLED = ["preact", "@preact/signals", "@preact/signals-core", "lucide"];
const LICENSES = ["MIT", "ISC"];

/** The licences of the bundled packages, which require that every copy contains them. */
function notices(packages) {
  return packages.map((name) => {
    const file = (path) => readFileSync(new URL(`node_modules/${name}/${path}`, here), "utf8");
    const { version, license } = JSON.parse(file("package.json"));
    if (!BUNDLED.includes(name) || !LICENSES.includes(license)) throw new Error(`${name} (${license}) is not allowed in the page`);
    return `${name} ${version}\n\n${file("LICENSE").trim()}\n`;
  }).join(`\n${"-".repeat(80)}\n\n`);
}

const common = {
  absWorkingDir: here.pathname,
  bundle: true,
  target: ["chrome123", "firefox124", "safari17.5"],
  jsx: "automatic",
  jsxImportSource: "preact",
  outdir: "out",
};

/** The console. */
export const options = { ...common, entryPoints: { page: new URL("src/console/main.tsx", here).pathname }, format: "esm" };
const report = { ...common, entryPoints: { page: new URL("src/report/main.tsx", here).pathname }, format: "iife" };

/** The script and the style of a page, and the licences of their parts. */
async function bundle(options) {
  const { outputFiles, metafile } = await build({ ...options, minify: true, legalComments: "none", write: false, metafile: true });
  const packages = Object.keys(metafile.inputs).flatMap((path) => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []);
  const licenses = notices([...new Set(packages)].sort());
  const text = (type) => outputFiles.find(({ path }) => path.endsWith(type)).text;
  return { licenses, script: `/*! Contains:\n\n${licenses}*/\n${text(".js")}`, style: text(".css") };
}

/** The files that a node serves. */
async function consoleFiles() {
  const { licenses, script, style } = await bundle(options);
  const packed = (text) => gzipSync(Buffer.from(text), { level: 9, mtime: 0 });
  return [
    [new URL("page.html", served), readFileSync(new URL("src/console/page.html", here))],
    [new URL("page.js.gz", served), packed(script)],
    [new URL("page.css.gz", served), packed(style)],
    [new URL("LICENSES.txt", served), Buffer.from(licenses)],
  ];
}

/**
 * The report: one file without a recording, which `sim/engine/report/mod.rs` adds. The browser loads nothing else, and
 * runs only this script, whatever texts the recording contains.
 */
async function reportFile() {
  const { script, style } = await bundle(report);
  const hash = (text) => `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
  const policy = `default-src 'none'; script-src ${hash(script)}; style-src ${hash(style)}; img-src data:; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'`;
  if (/\{\{\w+\}\}|<\/script|<\/style|<!--/i.test(script + style)) {
    throw new Error("the report's script or style contains a placeholder or the end of its element");
  }
  const parts = { policy, script, style };
  const page = readFileSync(new URL("src/report/page.html", here), "utf8");
  return [REPORT, Buffer.from(page.replace(/\{\{(policy|script|style)\}\}/g, (_, name) => parts[name]))];
}

if (process.argv[1] === new URL(import.meta.url).pathname) {
  const files = await consoleFiles();
  const bytes = files.slice(0, 3).reduce((sum, [, content]) => sum + content.length, 0);
  files.push(await reportFile());
  console.log(`the console has ${bytes} bytes, and the report ${files.at(-1)[1].length}`);
  if (bytes > 150_000) throw new Error("the console may have at most 150,000 bytes");
  const changed = [];
  for (const [path, content] of files) {
    if (process.argv.includes("--check")) {
      let committed = null;
      try { committed = readFileSync(path); } catch { /* It is missing. */ }
      if (!committed?.equals(content)) changed.push(path.pathname);
    } else {
      writeFileSync(path, content);
    }
  }
  if (changed.length) throw new Error(`${changed.join(", ")}: not built from this source; run ./build`);
}
