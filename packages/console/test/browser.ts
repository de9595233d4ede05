/** Drives the built pages in a real Chromium. Run `npm run build` first. */
import { existsSync } from "node:fs";
import axe from "axe-core";
import { type Browser, chromium, type Page } from "playwright-core";

/** The headless shell comes first, because it renders the same pages with less CPU time. */
const PROGRAMS = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"];
const CANDIDATES = [process.env["CHROMIUM"], ...PROGRAMS.map((name) => `/usr/bin/${name}`)];
const executablePath = CANDIDATES.find((path) => path !== undefined && existsSync(path));

/** For `describe.skipIf`. */
export const chromiumMissing = executablePath === undefined;
if (chromiumMissing)
  console.warn("Chromium was not found, so the browser tests are skipped. Install it, or set CHROMIUM to its path.");

/** A name that the browser resolves to loopback, as it would after DNS rebinding. */
export const REBOUND_HOST = "rebound.test";

const ARGS = ["--disable-gpu", "--no-proxy-server", `--host-resolver-rules=MAP ${REBOUND_HOST} 127.0.0.1`];

/** Playwright disables the back/forward cache by default, unlike the browsers that people use. */
export function launchChromium({ cachesPages = false } = {}): Promise<Browser> {
  if (executablePath === undefined) throw new Error("Chromium was not found: install it, or set CHROMIUM to its path");
  if (!cachesPages) return chromium.launch({ executablePath, args: ARGS });
  // The headless shell has a switch of its own.
  return chromium.launch({
    executablePath,
    args: [...ARGS, "--enable-bfcache"],
    ignoreDefaultArgs: ["--disable-back-forward-cache"],
  });
}

export interface PageOptions {
  readonly theme?: "light" | "dark";
  readonly width?: number;
  readonly height?: number;
  readonly reducedMotion?: boolean;
}

export interface OpenedPage {
  readonly page: Page;
  /** Uncaught exceptions, console errors (including CSP violations), and requests to other origins, which are blocked. */
  readonly problems: string[];
}

/** Opens a URL in a new browser context. Closing the page closes the context. */
export async function openPage(browser: Browser, url: string, options: PageOptions = {}): Promise<OpenedPage> {
  const { theme = "light", width = 1440, height = 900, reducedMotion = false } = options;
  const page = await browser.newPage({
    colorScheme: theme,
    viewport: { width, height },
    reducedMotion: reducedMotion ? "reduce" : "no-preference",
  });
  page.setDefaultTimeout(60_000);
  const problems: string[] = [];
  const { origin } = new URL(url);
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("console", (message) => {
    if (message.type() === "error") problems.push(message.text());
  });
  await page.route(
    (target) => target.origin !== origin,
    (route) => {
      problems.push(`a request to ${route.request().url()}`);
      return route.abort();
    },
  );
  await page.goto(url);
  return { page, problems };
}

/** Runs axe on the page as it is now, and returns one line for each violation. */
export async function accessibilityViolations(page: Page): Promise<string[]> {
  // Evaluated through the debugger, because the page's CSP forbids an injected script element.
  if (await page.evaluate(() => !("axe" in window))) await page.evaluate(axe.source);
  return await page.evaluate(async () => {
    const { violations } = await (window as unknown as { axe: typeof axe }).axe.run({ resultTypes: ["violations"] });
    return violations.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`));
  });
}
