// Regenerates the README's screenshot of the playground: `node scripts/screenshot.mjs`. Needs Chromium and a build.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";

const root = fileURLToPath(new URL("..", import.meta.url));
const FILE = "docs/images/playground.webp";

const browser = await chromium.launch({ executablePath: process.env["CHROMIUM"] ?? "/usr/bin/chromium" });
const server = spawn(process.execPath, [`${root}packages/quorate/dist/cli/main.js`, "playground", "--port", "0"], {
  stdio: ["ignore", "pipe", "inherit"],
});
try {
  const url = /http:\S+/.exec(String(await Promise.race([once(server.stdout, "data"), once(server, "exit")])))?.[0];
  if (url === undefined) throw new Error("quorate playground did not start: run npm run build");
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 }, colorScheme: "light" });
  await page.goto(`${url}#scenario=log-repair`);
  await page.getByRole("button", { name: "Continue" }).click();
  await page.getByText("2 of 5").waitFor();
  await page.getByRole("button", { name: "d denied g's vote" }).first().click();
  await page.locator(".event-detail").waitFor();
  await page.mouse.move(0, 0);
  // Playwright's own screenshots cannot be WebP, which is smaller than PNG.
  const session = await page.context().newCDPSession(page);
  const { data } = await session.send("Page.captureScreenshot", { format: "webp", quality: 80 });
  mkdirSync(`${root}docs/images`, { recursive: true });
  writeFileSync(root + FILE, data, "base64");
  console.log(`wrote ${FILE}`);
} finally {
  server.kill();
  await browser.close();
}
