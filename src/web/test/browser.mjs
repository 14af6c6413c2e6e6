// Headless Chromium, from the system's package.

import { accessSync } from "node:fs";
import { chromium } from "playwright-core";

const usual = ["/usr/bin/chromium", "/usr/bin/chromium-browser", "/usr/bin/google-chrome"];

export function launch(options = {}) {
  const exists = (path) => { try { accessSync(path); return true; } catch { return false; } };
  const executablePath = process.env.YAKT_CHROMIUM ?? usual.find(exists);
  if (!executablePath) throw new Error("Chromium was not found; set YAKT_CHROMIUM to its path");
  // Root has no sandbox.
  return chromium.launch({ executablePath, chromiumSandbox: process.getuid() !== 0, ...options });
}
