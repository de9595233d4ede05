/** Drives the built pages in a real browser: Chromium, or Firefox with TEST_BROWSER=firefox. Run `npm run build` first. */
import { existsSync } from "node:fs";
import axe from "axe-core";
import { type Browser, chromium, firefox, type LaunchOptions, type Page } from "playwright-core";

/** The headless shell comes first, because it renders the same pages with less CPU time. */
const PROGRAMS = {
  Chromium: ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"],
  Firefox: ["firefox-esr", "firefox"],
};

function find(name: keyof typeof PROGRAMS): string | undefined {
  const candidates = [process.env[name.toUpperCase()], ...PROGRAMS[name].map((program) => `/usr/bin/${program}`)];
  return candidates.find((path) => path !== undefined && existsSync(path));
}

/** Put it into the names of tests, so that a pass in one browser does not make up for a skip in the other. */
export const BROWSER = process.env["TEST_BROWSER"] === "firefox" ? "Firefox" : "Chromium";

/** For `describe.skipIf`. */
export const browserMissing = find(BROWSER) === undefined;
export const chromiumMissing = find("Chromium") === undefined;
if (browserMissing)
  console.warn(
    `${BROWSER} was not found, so the browser tests are skipped. Install it, or set ${BROWSER.toUpperCase()} to its path.`,
  );

/** A name that the browser resolves to loopback, as it would after DNS rebinding. */
export const REBOUND_HOST = "rebound.test";

const ARGS = ["--disable-gpu", "--no-proxy-server", `--host-resolver-rules=MAP ${REBOUND_HOST} 127.0.0.1`];

type Downloads = Pick<LaunchOptions, "downloadsPath">;

/** Playwright disables the back/forward cache by default, unlike the browsers that people use. */
export function launchChromium({
  cachesPages = false,
  ...options
}: Downloads & { cachesPages?: boolean } = {}): Promise<Browser> {
  const executablePath = find("Chromium") ?? "";
  if (!cachesPages) return chromium.launch({ ...options, executablePath, args: ARGS });
  // The headless shell has a switch of its own.
  return chromium.launch({
    ...options,
    executablePath,
    args: [...ARGS, "--enable-bfcache"],
    ignoreDefaultArgs: ["--disable-back-forward-cache"],
  });
}

/**
 * An unpatched Firefox is driven through WebDriver BiDi. Playwright 1.65 and 1.66 need its command
 * emulation.setMediaFeaturesOverride, which Firefox ESR 153 lacks. Without it, motion is reduced on every page.
 */
export function launchBrowser(options: Downloads = {}): Promise<Browser> {
  if (BROWSER === "Chromium") return launchChromium(options);
  const firefoxUserPrefs = { "ui.prefersReducedMotion": 1, "network.dns.localDomains": REBOUND_HOST, "network.proxy.type": 0 };
  return firefox.launch({ ...options, channel: "moz-firefox", executablePath: find("Firefox") ?? "", firefoxUserPrefs });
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
  if (theme === "dark") await setTheme(page, theme);
  return { page, problems };
}

/** Changes the system's theme. Firefox cannot emulate that, so it uses the page's own switch. */
export async function setTheme(page: Page, theme: "light" | "dark"): Promise<void> {
  if (BROWSER === "Chromium") return await page.emulateMedia({ colorScheme: theme });
  await page.evaluate((label) => document.querySelector<HTMLElement>(`[title="${label}"]`)?.click(), `Use the ${theme} theme`);
}

/** By how many pixels the page is wider than the window. */
export function overflow(page: Page): Promise<number> {
  return page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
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
