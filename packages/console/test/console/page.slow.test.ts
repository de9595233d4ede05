/** The console in a browser, served by an embedded store. Run `npm run build` first. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CLI, freePort } from "@quorate/test-support";
import type { Browser, Page } from "playwright-core";
import { openStore, type StoreOptions } from "quorate";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import {
  accessibilityViolations,
  BROWSER,
  browserMissing,
  launchBrowser,
  openPage,
  overflow,
  type PageOptions,
  REBOUND_HOST,
  setTheme,
} from "../browser.js";
import { cluster, down, member } from "./states.js";

const MARKUP = '<img src=x onerror="document.title=1"><script>document.title=1</script>';

describe.skipIf(browserMissing)(`the console in ${BROWSER}`, () => {
  let browser: Browser;
  let downloadsPath: string;
  beforeAll(async () => {
    downloadsPath = mkdtempSync(join(tmpdir(), "quorate-downloads-"));
    browser = await launchBrowser({ downloadsPath });
  });
  afterAll(async () => {
    await browser.close();
    rmSync(downloadsPath, { recursive: true, force: true });
  });

  /** Playwright has no download event in Firefox. Both browsers rename a file once it is complete. */
  const downloads = (): string[] =>
    readdirSync(downloadsPath)
      .map((name) => join(downloadsPath, name))
      .filter((path) => !/\.(crdownload|part)$/.test(path) && Boolean(statSync(path, { throwIfNoEntry: false })?.size));

  async function start(options: Partial<StoreOptions>, fragment = "", pageOptions: PageOptions = {}) {
    const folder = mkdtempSync(join(tmpdir(), "quorate-console-"));
    const port = await freePort();
    const store = await openStore({ directory: join(folder, "data"), listenClient: `127.0.0.1:${port}`, ...options });
    const opened = await openPage(browser, `http://127.0.0.1:${port}/console${fragment}`, pageOptions);
    onTestFinished(async () => {
      await opened.page.close();
      await store.close();
      rmSync(folder, { recursive: true, force: true });
    });
    return { ...opened, store, port, folder };
  }

  const shows = (page: Page, text: string) => page.getByText(text).first().waitFor();
  const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();

  test("renders markup as text, and passes the axe accessibility checks in both themes and every view", async () => {
    const { page, store, problems } = await start({ console: { actions: true } }, "", { reducedMotion: true });
    await store.put(MARKUP, "old");
    await store.put(MARKUP, MARKUP);
    await store.lock(MARKUP);
    store.lock(MARKUP).catch(() => undefined);
    const time = new Date().toISOString();
    const run = {
      cron: MARKUP,
      timeZone: "UTC",
      tick: time,
      runner: MARKUP,
      lease: "1",
      state: "failed",
      startedAt: time,
      error: MARKUP,
    };
    await store.put(`_quorate/jobs/${MARKUP} job`, JSON.stringify(run));
    const check = async (): Promise<void> => {
      for (const [theme, width] of [["dark", 390] as const, ["light", 1440] as const]) {
        await setTheme(page, theme);
        await page.setViewportSize({ width, height: 900 });
        expect(await accessibilityViolations(page)).toEqual([]);
        expect(await overflow(page)).toBe(0);
      }
      expect(await page.locator("body img, body script").count()).toBe(0);
    };
    await shows(page, "1 job has failed");
    await page.locator("canvas").nth(5).waitFor();
    await check();
    await page.getByRole("link", { name: "Locks" }).click();
    await shows(page, "1 waiter");
    await check();
    await page.getByRole("link", { name: "Jobs" }).click();
    await page.getByRole("cell", { name: `Failed ${MARKUP}` }).waitFor();
    await check();
    await page.getByRole("link", { name: `${MARKUP} job` }).click();
    await shows(page, "History");
    await check();
    await page.getByRole("link", { name: "Keys" }).click();
    await press(page, MARKUP);
    await shows(page, "Version 1, revision");
    expect(await page.locator(".key pre").allTextContents()).toEqual([MARKUP, "old"]);
    await check();
    await press(page, "Edit…");
    expect(await page.getByRole("dialog").getByRole("heading").textContent()).toBe(`Edit ${MARKUP}`);
    await check();
    expect(problems).toEqual([]);
  });

  test("shows a job's failure on the first page, repeats its tick, pauses it, and releases a lock", async () => {
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const { page, store } = await start({ console: { actions: true }, logger });
    const ticks: Date[] = [];
    await store.schedule("report", "0 0 0 1 1 * 2999", ({ tick }) => {
      if (ticks.push(tick) === 1) throw new Error("no paper");
    });
    const { tick } = await store.runJob("report", { wait: true });
    await store.pauseJob("report");
    await shows(page, "1 job is paused");
    await shows(page, "1 job has failed");
    await shows(page, "Healthy");
    await store.resumeJob("report");
    await page.getByRole("link", { name: "report" }).first().click();
    await shows(page, "no paper");
    await press(page, "Run now…");
    expect(await accessibilityViolations(page)).toEqual([]);
    await press(page, "Run");
    await shows(page, "Succeeded");
    expect(ticks).toEqual([tick, tick]);
    await press(page, "Pause…");
    await press(page, "Pause");
    await shows(page, "The job is paused");
    expect(await store.resumeJob("report")).toBe(true);
    await store.lock("orders");
    await page.getByRole("link", { name: "Locks" }).click();
    await press(page, "Release…");
    await press(page, "Release");
    await shows(page, "The holder was evicted");
    expect(await store.locks()).toEqual([]);
  });

  test("pages through keys, follows changes, and edits a key by keyboard", async () => {
    const { page, store } = await start({ console: { actions: true } }, "#keys");
    await Promise.all(Array.from({ length: 60 }, (_, index) => store.put(`user/${100 + index}`, "old")));
    await store.put("other", "");
    await page.getByRole("searchbox").fill("user/");
    await shows(page, "First 50 of 60 keys");
    await press(page, "Next");
    await shows(page, "Last 10 keys");
    await store.put("user/155", "live\r\n");
    await page.getByRole("button", { name: "user/155" }).press("Enter");
    await page.locator(".key pre", { hasText: "live" }).waitFor();

    await page.getByRole("button", { name: "Edit…" }).press("Enter");
    await page.getByRole("dialog").waitFor();
    await page.keyboard.press("Control+End");
    await page.keyboard.type("mine");
    for (const key of ["Tab", "Tab", "Enter"]) await page.keyboard.press(key);
    await shows(page, "The value was saved");
    expect(await store.get("user/155")).toBe("live\r\nmine");

    await page.locator(".key pre", { hasText: "mine" }).waitFor();
    await press(page, "Delete…");
    await store.put("user/155", "theirs");
    await press(page, "Delete");
    await shows(page, "The key has changed since you opened it");
    expect(await page.locator("dialog pre").textContent()).toBe("theirs");
    await page.getByLabel("Delete this value").check();
    await press(page, "Delete");
    await shows(page, "This key does not exist");
    await page.reload();
    await press(page, "Previous");
    await shows(page, "First 50 of 59 keys");
    await store.put("user/200", "");
    await page.getByText("First 50 of 60 keys").waitFor({ timeout: 20_000 });
  });

  test("keeps a draft through a conflict, and says when the outcome of a write is unknown", async () => {
    const key = "k".repeat(5000);
    const fragment = `#keys?key=${encodeURIComponent(btoa(key))}`;
    const { page, store } = await start({ console: { actions: true } }, fragment, { width: 1366, height: 768 });
    await store.put(key, "old");
    await press(page, "Edit…");
    await page.locator("dialog textarea").fill("mine");
    await store.put(key, "theirs");
    await press(page, "Save");
    await shows(page, "The action failed");
    expect(await page.locator("dialog pre").textContent()).toBe("theirs");
    expect(await page.getByRole("dialog").evaluate((dialog) => dialog.scrollHeight - dialog.clientHeight)).toBe(0);
    expect(await accessibilityViolations(page)).toEqual([]);
    await page.getByLabel("Overwrite this value").check();
    await page.route("**/api/put", (route) => route.fulfill({ status: 503, body: "etcdserver: request timed out" }), {
      times: 1,
    });
    await press(page, "Save");
    await shows(page, "The outcome is unknown");
    await press(page, "Save");
    await shows(page, "The value was saved");
    expect(await store.get(key)).toBe("mine");
  });

  test.each([
    { opener: "Edit…", verb: "Save", consent: "Overwrite this value", done: "The value was saved", result: "old" },
    { opener: "Delete…", verb: "Delete", consent: "Delete this value", done: "The key was deleted", result: undefined },
  ])("after a conflict, $verb needs consent for each new version", async ({ opener, verb, consent, done, result }) => {
    const { page, store } = await start({ console: { actions: true } }, `#keys?key=${btoa("key")}`);
    await store.put("key", "old");
    await press(page, opener);
    let requests = 0;
    page.on("request", (request) => {
      if (/api\/(put|delete)$/.test(request.url())) requests += 1;
    });
    const button = page.getByRole("button", { name: verb, exact: true });
    for (const theirs of ["second", "third"]) {
      await store.put("key", theirs);
      await button.press("Enter");
      await page.locator("dialog pre", { hasText: theirs }).waitFor();
      await button.press("Enter");
      await page.keyboard.press("Enter");
      await button.dblclick();
      expect(await page.getByLabel(consent).isChecked()).toBe(false);
      expect(await store.get("key")).toBe(theirs);
      await page.getByLabel(consent).check();
    }
    await button.press("Enter");
    await shows(page, done);
    expect([await store.get("key"), requests]).toEqual([result, 3]);
  });

  test("creates a key that was deleted during an edit only with consent", async () => {
    const { page, store } = await start({ console: { actions: true } }, `#keys?key=${btoa("key")}`);
    await store.put("key", "old", { lease: await store.lease() });
    await press(page, "Edit…");
    await shows(page, "The key keeps its lease");
    await store.delete("key");
    await press(page, "Save");
    await shows(page, "The key no longer exists, so nothing was written");
    expect(await page.getByText("The key keeps its lease").count()).toBe(0);
    await press(page, "Save");
    await page.getByLabel("Create the key again").check();
    expect(await store.get("key")).toBeUndefined();
    await press(page, "Save");
    await shows(page, "The value was saved");
    expect(await store.get("key")).toBe("old");
  });

  test("refuses to start a retry that has succeeded since the dialog opened", async () => {
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const { page, store } = await start({ console: { actions: true }, logger }, "#jobs?job=bill");
    let calls = 0;
    const bill = (): void => {
      calls += 1;
      if (calls < 3) throw new Error("no paper");
    };
    await store.schedule("bill", "0 0 0 1 1 * 2999", bill, { retries: 5, retryDelayMs: 600_000 });
    const { tick } = await store.runJob("bill");
    const openDialog = async (attempt: number): Promise<void> => {
      await page.getByRole("cell", { name: attempt === 2 ? "Failed no paper" : "Failed attempt 2 no paper" }).waitFor();
      await press(page, "Run now…");
      await shows(page, `Attempt ${attempt} starts now instead`);
    };
    await openDialog(2);
    await press(page, "Run");
    await openDialog(3);
    expect(await store.runJob("bill", { tick, wait: true })).toMatchObject({ attempt: 3, state: "succeeded" });
    await press(page, "Run");
    await shows(page, 'has changed since you opened this dialog (attempt 3 is now "succeeded")');
    await Promise.all([page.waitForResponse((response) => response.status() === 409), press(page, "Run")]);
    expect(calls).toBe(3);
  });

  test("downloads a backup, adds and removes a member, and disarms an alarm", async () => {
    const cluster = `a=127.0.0.1:${await freePort()}`;
    const { page, store, folder } = await start({ console: { actions: true }, cluster, quotaBytes: 2_000_000 });
    await store.put("large", "x".repeat(1_000_000));
    await press(page, "Download backup…");
    await press(page, "Download");
    await expect.poll(downloads).toHaveLength(1);
    const restore = ["restore", ...downloads(), "--data", join(folder, "restored"), "--name", "r", "--cluster", "r=127.0.0.1:1"];
    expect(execFileSync(process.execPath, [CLI, ...restore], { encoding: "utf8" })).toContain("restored");

    const address = `127.0.0.1:${await freePort()}`;
    await press(page, "Add member…");
    await page.getByLabel("Peer address").fill(address);
    await press(page, "Add");
    await shows(page, "Restart a with join: true");
    await page.getByLabel("learner").check();
    await press(page, "Add");
    await shows(page, `${address} is joining`);
    await page.locator(".members").getByRole("button", { name: address }).click();
    await press(page, "Remove…");
    await press(page, "Remove");
    await shows(page, `${address} was removed`);
    expect(store.node.status().members).toHaveLength(1);

    await expect(store.put("larger", "x".repeat(1_200_000))).rejects.toThrow("space");
    await shows(page, "NOSPACE alarm: a has exceeded its storage quota");
    await press(page, "Disarm…");
    await press(page, "Disarm");
    await shows(page, "The alarm was disarmed");
    await store.put("small", "fits");
  });

  test("follows a lease's link to a binary key, formats an open value once, and closes a dialog on Back", async () => {
    const { page, store, port } = await start({ console: { actions: true } }, "#locks");
    const value = "x".repeat(1000);
    const body = JSON.stringify({ key: btoa("k\xff\n"), value: btoa(value), lease: String((await store.lease()).id) });
    expect((await fetch(`http://127.0.0.1:${port}/v3/kv/put`, { method: "POST", body })).status).toBe(200);
    await page.getByRole("link", { name: "k\\xff\\n" }).click();
    await press(page, "k\\xff\\n");
    await page.locator(".key pre").waitFor();
    const decoded = await page.evaluateHandle(() => {
      const texts: string[] = [];
      const decode = atob.bind(window);
      window.atob = (text) => {
        texts.push(text);
        return decode(text);
      };
      return texts;
    });
    for (let polls = 0; polls < 2; polls += 1) await page.waitForResponse("**/api/history");
    expect(await decoded.jsonValue()).not.toContain(btoa(value));
    await press(page, "Delete…");
    await page.getByRole("dialog").waitFor();
    await page.evaluate(() => history.back());
    await page.getByRole("dialog").waitFor({ state: "detached" });
  });

  test("cancels a download from a member that hangs, and disables actions while it is disconnected", async () => {
    const { page, store } = await start({ console: { actions: true } });
    await store.schedule("report", "0 0 0 1 1 * 2999", () => undefined);
    await store.lock("orders");
    await page.route("**/api/backup", () => undefined);
    await press(page, "Download backup…");
    await Promise.all([page.waitForRequest("**/api/backup"), press(page, "Download")]);
    await Promise.all([page.waitForEvent("requestfailed", (request) => request.url().endsWith("backup")), press(page, "Cancel")]);
    await page.route("**/api/viewer", (route) => route.abort());
    await shows(page, "Disconnected from");
    const disabled = (name: string) => page.getByRole("button", { name, disabled: true }).waitFor();
    await page.getByRole("link", { name: "Locks" }).click();
    await disabled("Release…");
    await page.getByRole("link", { name: "Jobs", exact: true }).click();
    await page.getByRole("link", { name: "report", exact: true }).click();
    await disabled("Pause…");
    await disabled("Run now…");
  });

  test("promotes a learner", async () => {
    const shared = { cluster: `a=127.0.0.1:${await freePort()}`, console: { actions: true } };
    const { page, store: initial, port, folder } = await start(shared, "#cluster?member=b");
    // The only initial member accepts other voters once it runs with `join`.
    await initial.close();
    await using store = await openStore({
      ...shared,
      join: true,
      directory: join(folder, "data"),
      listenClient: `127.0.0.1:${port}`,
    });
    const peerAddress = `127.0.0.1:${await freePort()}`;
    await store.node.membership.add({ address: peerAddress }, { learner: true, waitFor: "committed" });
    await using _learner = await openStore({ cluster: shared.cluster, name: "b", peerAddress, directory: join(folder, "b") });
    await press(page, "Promote…");
    await shows(page, "The quorum will be 2 of 2");
    await press(page, "Promote");
    await shows(page, "b is now a voter");
    expect(store.node.status().members.map(({ voter }) => voter)).toEqual([true, true]);
  });

  test("offers no actions when it is read-only, and the server refuses them", async () => {
    const { page, store } = await start({ console: true });
    await store.put("k", "v");
    await shows(page, "Read-only");
    expect(await page.getByRole("button", { name: /…$/ }).count()).toBe(0);
    await page.getByRole("link", { name: "Keys" }).click();
    await press(page, "k");
    await shows(page, "History");
    expect(await page.getByRole("button", { name: /…$/ }).count()).toBe(0);
    const status = await page.evaluate(async () => {
      const body = JSON.stringify({ key: btoa("new"), value: "", modRevision: 0 });
      return (await fetch("api/put", { method: "POST", headers: { "content-type": "application/json" }, body })).status;
    });
    expect([status, await store.get("new")]).toEqual([403, undefined]);
  });

  test("cannot be used from another origin, or under a foreign host name", async () => {
    const { page: own, store, port } = await start({ console: { actions: true } });
    expect((await own.reload())?.headers()["content-security-policy"]).toMatch(/default-src 'none'.*frame-ancestors 'none'/);
    const sitePort = await freePort();
    const site = createServer((_request, response) => response.end("another site")).listen(sitePort, "127.0.0.1");
    await once(site, "listening");
    const page = await browser.newPage();
    onTestFinished(async () => {
      await page.close();
      site.close();
    });
    await page.goto(`http://127.0.0.1:${sitePort}`);
    const outcomes = await page.evaluate(async (url) => {
      const request = { method: "POST", body: JSON.stringify({ key: btoa("k"), value: "", modRevision: 0 }) };
      const headers = { "content-type": "application/json" };
      const attempts = [fetch(url, { ...request, mode: "no-cors" }), fetch(url, { ...request, headers })];
      return (await Promise.allSettled(attempts)).map(({ status }) => status);
    }, `http://127.0.0.1:${port}/console/api/put`);
    expect([outcomes[1], await store.get("k")]).toEqual(["rejected", undefined]);
    expect((await page.goto(`http://${REBOUND_HOST}:${port}/console/`))?.status()).toBe(421);
  });

  test("fits 64 members with long names, and shows failed requests", async () => {
    const { page } = await start({ console: true }, "", { width: 390 });
    const name = (index: number): string => `<b>${"w".repeat(58)}-${String(index).padStart(2, "0")}`;
    const members = Array.from({ length: 64 }, (_, index) =>
      (index % 9 === 1 ? down : member)(name(index), { voter: index < 5 }),
    );
    await page.route("**/api/cluster", (route) => route.fulfill({ json: cluster(members) }));
    await shows(page, "7 of 64 members shown · Revision 1800000000000001");
    await shows(page, `${name(19)} and 4 more are unreachable`);
    expect(await overflow(page)).toBe(0);
    await page.route("**/api/keys", (route) => route.fulfill({ status: 503, body: "the node is starting" }));
    await page.getByRole("link", { name: "Keys" }).click();
    await shows(page, "Could not load the keys");
    expect(await accessibilityViolations(page)).toEqual([]);
  });
});
