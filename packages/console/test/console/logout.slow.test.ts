/** After logging out, no page in the tab's history has a session. Run `npm run build` first. */
import { join } from "node:path";
import { freePorts, Processes } from "@quorate/test-support";
import type { Page, Route } from "playwright-core";
import { openStore } from "quorate";
import { describe, expect, onTestFinished, test } from "vitest";
import { chromiumMissing, launchChromium } from "../browser.js";

const ROOT = { name: "root", password: "secret" };
const ANN = { name: "ann", password: "pw" };

async function openCluster() {
  const processes = new Processes();
  const [folder, ports] = [processes.folder(), await freePorts(6)];
  const cluster = ["a", "b", "c"].map((name, at) => ({ name, address: `127.0.0.1:${ports[at]}` }));
  const open = async (at: number) => {
    const [name = "", listenClient] = [cluster[at]?.name, `127.0.0.1:${ports[3 + at]}`];
    const options = { name, cluster, listenClient, console: true, auth: { bcryptCost: 4 }, electionTimeoutMs: 500 };
    const store = await openStore({ ...options, directory: join(folder, name) });
    onTestFinished(() => store.close());
    return store;
  };
  onTestFinished(() => processes.endAll());
  const [a, b] = await Promise.all([open(0), open(1), open(2)]);
  await a.put("secret/plan", "attack at dawn");
  for (const [path, body] of [
    ["user/add", ROOT],
    ["user/add", ANN],
    ["role/add", { name: "root" }],
    ["user/grant", { user: "root", role: "root" }],
    ["enable", {}],
  ] as const)
    expect(
      (await fetch(`http://${a.clientAddress}/v3/auth/${path}`, { method: "POST", body: JSON.stringify(body) })).status,
    ).toBe(200);
  return { a, urlOfA: `http://${a.clientAddress}/console`, urlOfB: `http://${b.clientAddress}/console`, restartA: () => open(0) };
}

async function logIn(page: Page, user = ROOT): Promise<void> {
  await page.getByLabel("User name").fill(user.name);
  await page.getByLabel("Password").fill(user.password);
  await page.getByRole("button", { name: "Log in", exact: true }).click();
  await page
    .getByText(user === ROOT ? "secret/plan" : "that your roles let you read")
    .first()
    .waitFor();
}

async function logOut(page: Page): Promise<void> {
  await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name: "Log out" }).click()]);
}

/** Waits until the page shows either the login form or a session. */
async function expectLoginForm(page: Page): Promise<void> {
  const logOutButton = page.getByRole("button", { name: "Log out" });
  await page.getByLabel("User name").or(logOutButton).first().waitFor();
  expect(await logOutButton.count()).toBe(0);
  expect(await page.locator("body").textContent()).not.toContain("secret/plan");
  expect(await page.evaluate(() => Object.keys(sessionStorage).filter((key) => key.startsWith("quorate")))).toEqual([]);
}

describe.skipIf(chromiumMissing).each([true, false])("with cachesPages: %s, after logging out", (cachesPages) => {
  async function start() {
    const [cluster, browser] = await Promise.all([openCluster(), launchChromium({ cachesPages })]);
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    await page.addInitScript(() =>
      addEventListener("pageshow", ({ persisted }) => persisted && sessionStorage.setItem("restored", "1")),
    );
    await page.goto(`${cluster.urlOfA}/#keys?prefix=secret/`);
    await logIn(page);
    /** `page.goBack` waits for a load event, which a restored page does not fire. */
    const goBackToLoginForm = async (): Promise<void> => {
      const protocol = await page.context().newCDPSession(page);
      const { entries, currentIndex } = await protocol.send("Page.getNavigationHistory");
      await protocol.send("Page.navigateToHistoryEntry", { entryId: entries[currentIndex - 1]?.id ?? 0 });
      await expect.poll(() => page.url()).toBe(`${cluster.urlOfA}/#keys`);
      await expectLoginForm(page);
      expect(await page.evaluate(() => sessionStorage.getItem("restored") !== null), "came from the cache").toBe(cachesPages);
    };
    return { ...cluster, page, goBackToLoginForm };
  }

  test("Back shows the login form", async () => {
    const { page, urlOfA, goBackToLoginForm } = await start();
    await page.reload();
    await page.getByText("secret/plan").first().waitFor();
    await page.goto(`${urlOfA}/?again#keys?prefix=secret/`);
    await logIn(page);
    await logOut(page);
    await goBackToLoginForm();
  });

  test("the data and the address are cleared without a response from the member", async () => {
    const { page, urlOfA } = await start();
    await page.getByRole("button", { name: "secret/plan" }).click();
    await page.locator(".key pre").waitFor();
    await page.route("**", () => undefined);
    // Playwright sends no command to a page whose reload hangs, so a single command logs out and reads the result.
    const shown = await page.getByRole("button", { name: "Log out" }).evaluate(async (button: HTMLElement) => {
      button.click();
      await new Promise(requestAnimationFrame);
      return { html: document.body.innerHTML, url: location.href };
    });
    expect(shown).toEqual({ html: expect.stringContaining("You have logged out"), url: `${urlOfA}/#keys` });
    expect(shown.html).not.toMatch(/secret|attack|root/);
  });

  test("Back shows another user nothing of what the last one has opened", async () => {
    const { page, urlOfA } = await start();
    const open = (name: string) => page.getByRole("link", { name }).click();
    await page.getByRole("button", { name: "secret/plan" }).click();
    await open("Locks");
    await page.goBack();
    await page.reload();
    await page.locator(".key pre", { hasText: "attack at dawn" }).waitFor();
    await open("Keys");
    await page.getByRole("searchbox").fill("secret/p");
    await page.waitForURL(/prefix=secret/);
    await logOut(page);
    expect(page.url()).toBe(`${urlOfA}/#keys`);
    await logIn(page, ANN);
    await open("Locks");
    for (let entries = 2; entries > 0; entries -= 1) {
      await page.goBack();
      await page.getByText("that your roles let you read").waitFor();
      await expect.poll(() => page.url()).toBe(`${urlOfA}/#keys`);
      expect(await page.content()).not.toContain("secret");
      expect(await page.getByRole("searchbox").inputValue()).toBe("");
    }
  });

  test("a member that the console has moved away from shows the login form, even after a reload", async () => {
    const { page, a, restartA, goBackToLoginForm } = await start();
    await expect.poll(() => page.getByText("Served by a").count()).toBe(1);
    await a.close();
    await page.getByRole("link", { name: "Continue on b" }).click();
    await logIn(page);
    await restartA();
    await logOut(page);
    await goBackToLoginForm();
    await page.reload();
    await expectLoginForm(page);
  });

  test("a renewal of the token that completes before the reload starts no session", async () => {
    const { page } = await start();
    const waiting = new Map<string, (route: Route) => void>();
    await page.route("**", (route) => {
      const { pathname } = new URL(route.request().url());
      const take = waiting.get(pathname);
      waiting.delete(pathname);
      return take === undefined ? route.continue() : take(route);
    });
    const hold = (path: string) => new Promise<Route>((resolve) => waiting.set(`/console/${path}`, resolve));
    const [renewal, reload] = [hold("api/login"), hold("")];
    await (await hold("api/cluster")).fulfill({ status: 401, body: "etcdserver: invalid auth token" });
    const login = await renewal;
    const loggedOut = logOut(page);
    const document = await reload;
    // The page repeats the rejected request once it has handled the response.
    await Promise.all([hold("api/cluster"), login.continue()]);
    await document.continue();
    await loggedOut;
    await expectLoginForm(page);
  });

  test("a member that the user has left by its address shows the login form", async () => {
    const { page, urlOfA, urlOfB } = await start();
    await page.goto(`${urlOfB}/#keys?prefix=secret/`);
    await logIn(page);
    await logOut(page);
    await page.goto(`${urlOfA}/#keys?prefix=secret/`);
    await expectLoginForm(page);
  });
});
