/** The console in a browser, following the real processes of `quorate dev`. Run `npm run build` first. */
import { CLI, freePorts, Processes, present } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { accessibilityViolations, BROWSER, browserMissing, launchBrowser } from "../browser.js";

test.skipIf(browserMissing)(
  `in ${BROWSER}, follows a cluster through kill -9, the loss of its quorum, and recovery`,
  async () => {
    const processes = new Processes();
    const [client, peer] = (await freePorts(2)).map(String);
    const options = ["--data", processes.folder(), "--base-client-port", client ?? "", "--base-peer-port", peer ?? ""];
    const dev = processes.node("dev", CLI, ["dev", ...options]);
    const browser = await launchBrowser();
    onTestFinished(async () => {
      await browser.close();
      dev.send("quit");
      await dev.ended;
      await processes.endAll();
    });
    const link = await dev.waitForLine((line) => line.startsWith("console: "), "the console's link");
    // Not openPage, which keeps a page on one origin.
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const errors: string[] = [];
    page.on("pageerror", (error) => errors.push(error.message));
    await page.goto(link.slice("console: ".length));
    const shows = (text: string | RegExp) => page.getByText(text).first().waitFor();
    const node = (name: string, attribute: string) => page.locator(`.ring-node[data-node="${name}"][${attribute}]`).waitFor();
    const confirm = async (name: string, button: string, verb = button): Promise<void> => {
      await page.locator(`.ring-node[data-node="${name}"]`).click();
      await page
        .getByRole("region", { name: `Member ${name}` })
        .getByRole("button", { name: `${button}…` })
        .click();
      await page.getByRole("dialog").getByRole("button", { name: verb }).click();
    };
    await shows("all 3 voters are up");
    await page.locator(".members tbody tr", { hasText: "MiB" }).nth(2).waitFor();
    const own = present((await page.locator(".served-by").getAttribute("title")) ?? undefined, "serving member");
    const [second = "", third = ""] = ["a", "b", "c"].filter((name) => name !== own);

    if ((await page.locator('.ring-node[data-role="leader"]').getAttribute("data-node")) !== second)
      await confirm(second, "Make leader", "Transfer");
    await node(second, 'data-role="leader"');
    dev.send(`kill ${second}`);
    await node(second, 'data-condition="down"');
    await page.locator('.ring-node[data-role="leader"]').waitFor();
    await shows("The next failure of a voter stops all writes");

    await confirm(third, "Pause");
    await shows("Quorum is lost: 1 of 3 voters is up");
    await node(third, 'data-condition="paused"');
    expect(await page.title()).toContain("Quorum is lost");
    expect(await accessibilityViolations(page)).toEqual([]);
    await page.getByRole("link", { name: "Keys" }).click();
    await shows("The store has no data");
    await page.getByRole("link", { name: "Cluster" }).click();

    await confirm(third, "Resume");
    await confirm(second, "Restart");
    await shows("all 3 voters are up");

    await page.locator(".members tbody tr", { hasText: "MiB" }).nth(2).waitFor();
    await confirm(own, "Kill");
    await shows(`Served by ${second}`);
    await node(own, 'data-condition="down"');

    await page.locator(".members tbody tr", { hasText: "MiB" }).nth(1).waitFor();
    dev.send(`kill ${second}`);
    await shows(`Disconnected from ${second}`);
    expect(await page.getByRole("button", { name: "Restart…" }).isDisabled()).toBe(true);
    expect(await accessibilityViolations(page)).toEqual([]);
    await page.getByRole("link", { name: `Continue on ${third}` }).click();
    await shows("Quorum is lost");
    expect(errors).toEqual([]);
  },
);
