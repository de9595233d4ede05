/** Starts `quorate playground`, and operates its page as a user would. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { CLI } from "@quorate/test-support";
import type { Page } from "playwright-core";

export async function servePlayground(): Promise<{ readonly url: string; readonly stop: () => void }> {
  const server = spawn(process.execPath, [CLI, "playground", "--port", "0"], { stdio: ["ignore", "pipe", "inherit"] });
  const [line] = (await Promise.race([once(server.stdout, "data"), once(server, "exit")])) as unknown[];
  const url = /http:\S+/.exec(String(line))?.[0];
  if (url === undefined) throw new Error(`quorate playground exited with ${String(line)}; run npm run build first`);
  return { url, stop: () => void server.kill() };
}

/** Waits until the worker has responded to every command. */
export async function settled(page: Page): Promise<void> {
  await page.locator('main[aria-busy="false"] .workspace').waitFor();
}

export async function press(page: Page, name: string | RegExp): Promise<void> {
  await page.getByRole("button", { name, exact: true }).first().click();
  await settled(page);
}

export const eventNamed = (page: Page, text: string | RegExp) =>
  page.locator(".events li > button").filter({ hasText: text }).first();

/** Runs the cluster until an event appears, and pauses it. */
export async function runUntil(page: Page, text: string | RegExp): Promise<void> {
  const playback = page.getByRole("region", { name: "Playback" });
  await playback.getByRole("button", { name: "Run" }).click();
  await eventNamed(page, text).waitFor();
  await playback.getByRole("button", { name: "Pause" }).click();
  await settled(page);
}

/** Everything that the page shows about the cluster at this moment. */
export function stateOf(page: Page): Promise<string[]> {
  return page.locator(".readout, .ring, .log-rows, .events ol").allTextContents();
}
