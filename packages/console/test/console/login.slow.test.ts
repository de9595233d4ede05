/** Logging in to the console, in a browser. Run `npm run build` first. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "@quorate/test-support";
import { openStore } from "quorate";
import { expect, onTestFinished, test } from "vitest";
import { accessibilityViolations, BROWSER, browserMissing, launchBrowser, openPage, overflow } from "../browser.js";

test.skipIf(browserMissing)(
  `in ${BROWSER}, logs in, renews its token, keeps an edit across an expired login, and logs out`,
  async () => {
    const folder = mkdtempSync(join(tmpdir(), "quorate-console-"));
    const address = `127.0.0.1:${await freePort()}`;
    const options = { listenClient: address, console: { actions: true }, auth: { bcryptCost: 4 } };
    const [store, browser] = await Promise.all([openStore({ directory: join(folder, "data"), ...options }), launchBrowser()]);
    onTestFinished(async () => {
      await Promise.all([browser.close(), store.close()]);
      rmSync(folder, { recursive: true, force: true });
    });
    const post = (path: string, body: object, headers = {}) =>
      fetch(`http://${address}/v3/auth/${path}`, { method: "POST", body: JSON.stringify(body), headers });
    const root = { name: "root", password: "first" };
    const asRoot = async (path: string, body: object): Promise<void> => {
      const { token = "" } = (await (await post("authenticate", root)).json()) as { token?: string };
      expect((await post(path, body, { authorization: token })).status, path).toBe(200);
    };
    await Promise.all([store.put("app/color", "green"), store.put("hidden", "x")]);
    for (const user of [root, { name: "ann", password: "pw" }]) {
      await asRoot("user/add", user);
      await asRoot("role/add", { name: user.name });
      await asRoot("user/grant", { user: user.name, role: user.name });
    }
    await asRoot("role/grant", { name: "ann", perm: { key: btoa("app/"), range_end: btoa("app0") } });

    const { page, problems } = await openPage(browser, `http://${address}/console/#keys`, { width: 360, height: 700 });
    const shows = (text: string) => page.getByText(text).first().waitFor();
    const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
    const logIn = async (user: string, password: string): Promise<void> => {
      await page.getByLabel("User name").fill(user);
      await page.getByLabel("Password").fill(password);
      await press("Log in");
    };
    await shows("hidden");
    await asRoot("enable", {});
    await logIn("root", "wrong");
    await shows("The user name or the password is wrong.");
    await page.keyboard.press("Escape");
    await page.keyboard.press("Escape");
    await page.getByLabel("User name").waitFor();
    expect(await page.getByText("hidden").first().isVisible()).toBe(false);
    expect(await accessibilityViolations(page)).toEqual([]);
    await Promise.all([page.waitForEvent("load"), logIn("root", "first")]);

    // The reload has kept the token, but not the password.
    await press("New key…");
    await page.locator("dialog textarea").fill("unfinished");
    await asRoot("user/changepw", root);
    await shows("Your login has expired.");
    await logIn("root", "first");
    await page.getByLabel("User name").waitFor({ state: "detached" });
    await Promise.all([page.waitForResponse("**/api/login"), asRoot("user/changepw", root)]);
    expect(await page.locator("dialog textarea").inputValue()).toBe("unfinished");
    await press("Cancel");
    expect(await page.evaluate(() => JSON.stringify([document.cookie, sessionStorage, localStorage]))).not.toContain("first");

    await press("Log out");
    await logIn("ann", "pw");
    await shows("app/color");
    expect(await page.locator("body").textContent()).not.toMatch(/hidden|Cluster|New key/);
    expect(await accessibilityViolations(page)).toEqual([]);
    expect(await overflow(page)).toBe(0);
    await press("app/color");
    await page.locator(".key pre").waitFor();
    await asRoot("role/revoke", { role: "ann", key: btoa("app/"), range_end: btoa("app0") });
    await shows("Could not load the key");
    await page.getByText("green").first().waitFor({ state: "detached" });
    // Chromium logs every response that has an error status.
    expect(problems.filter((problem) => !/status of 40[013]/.test(problem))).toEqual([]);
  },
);
