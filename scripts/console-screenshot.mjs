// Regenerates the screenshot in docs/guides/console.md: `node scripts/console-screenshot.mjs`. Needs Chromium and a build.
import { mkdirSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { freePorts, Processes } from "@quorate/test-support";
import { chromium } from "playwright-core";
import { connect } from "quorate";

const root = fileURLToPath(new URL("..", import.meta.url));
const FILE = "docs/images/console.webp";
/** Long enough to fill most of the charts. */
const LOAD_MS = 40_000;
const AFTER_KILL_MS = 8000;

const processes = new Processes();
const [client, peer] = await freePorts(2);
const options = ["--data", processes.folder(), "--base-client-port", String(client), "--base-peer-port", String(peer)];
const dev = processes.node("dev", `${root}packages/quorate/dist/cli/main.js`, ["dev", ...options]);
const browser = await chromium.launch({ executablePath: process.env["CHROMIUM"] ?? "/usr/bin/chromium" });
const store = connect({ endpoints: `127.0.0.1:${client}` });

/** @param {number} ms */
async function write(ms) {
  for (const end = Date.now() + ms; Date.now() < end; await pause(50)) {
    const length = Math.round(6 + 4 * Math.sin(Date.now() / 4000));
    await Promise.all(Array.from({ length }, (_, index) => store.put(`sensor/${index}`, String(Date.now()))));
  }
}

try {
  await dev.waitForLine((line) => line.startsWith("console: "), "the console's link");
  const page = await browser.newPage({ viewport: { width: 1280, height: 930 }, colorScheme: "light" });
  await page.goto(`http://127.0.0.1:${client}/console`);
  await write(LOAD_MS);
  dev.send("kill c");
  await write(AFTER_KILL_MS);
  await page.getByText("c is not running").waitFor();
  // Playwright's own screenshots cannot be WebP, which is smaller than PNG.
  const session = await page.context().newCDPSession(page);
  const { data } = await session.send("Page.captureScreenshot", { format: "webp", quality: 70 });
  mkdirSync(`${root}docs/images`, { recursive: true });
  writeFileSync(root + FILE, data, "base64");
  console.log(`wrote ${FILE}`);
} finally {
  await Promise.all([store.close(), browser.close()]);
  dev.send("quit");
  await dev.ended;
  await processes.endAll();
}
