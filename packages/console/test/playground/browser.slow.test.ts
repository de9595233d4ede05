/** The built playground in a browser, served by `quorate playground`. Run `npm run build` first. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { drawPlan, registers, World } from "@quorate/raft/sim";
import { CLI, sampled } from "@quorate/test-support";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { SimulationPlayer } from "../../src/playground/engine/simulation-player.js";
import { parseLink } from "../../src/playground/model/link.js";
import { SCENARIO_IDS, SCENARIOS } from "../../src/playground/model/scenarios.js";
import {
  accessibilityViolations,
  BROWSER,
  browserMissing,
  launchBrowser,
  openPage,
  overflow,
  type PageOptions,
} from "../browser.js";
import { eventNamed, press, runUntil, servePlayground, settled, stateOf } from "./page.js";

describe.skipIf(browserMissing)(`the playground in ${BROWSER}`, () => {
  let browser: Browser;
  let server: Awaited<ReturnType<typeof servePlayground>>;

  beforeAll(async () => {
    server = await servePlayground();
    browser = await launchBrowser();
  });

  afterAll(async () => {
    server.stop();
    await browser.close();
  });

  async function open(fragment: string, options: PageOptions = {}): Promise<Page> {
    const { page, problems } = await openPage(browser, server.url + fragment, options);
    onTestFinished(async () => {
      await page.close();
      expect(problems).toEqual([]);
    });
    await settled(page);
    return page;
  }

  const upload = (page: Page, name: string, text: string) =>
    page.setInputFiles("input[type=file]", { name, mimeType: "text/plain", buffer: Buffer.from(text) });
  const logOf = (page: Page, name: string) => page.locator(`[data-log="${name}"] [role=img]`).getAttribute("aria-label");

  /** The fragment of the address bar, once it has caught up with the page. */
  async function sharedFragment(page: Page): Promise<string> {
    const shown = await page.getByTestId("hash").textContent();
    const time = await page.locator(".readout").getAttribute("data-at");
    await page.waitForURL((url) => parseLink(url.hash).at === Number(time));
    const { hash } = new URL(page.url());
    // The same link gives the same event hash in Node.js.
    expect(new SimulationPlayer(parseLink(hash)).frame().hash).toBe(shown);
    return hash;
  }

  test("elect, partition, write on both sides, heal, rewind, and reopen the link", async () => {
    const page = await open("#do=0.timeout.a");
    await page.getByLabel("Speed").selectOption("10");
    await runUntil(page, "a committed up to index 1");
    await press(page, "Partition a");
    await press(page, "Partition b");
    await press(page, "Write");
    await runUntil(page, /[cde] became leader/);
    await press(page, "Select c");
    await press(page, "Write");
    await runUntil(page, "c acknowledged x = 2");
    expect(await logOf(page, "b")).toContain("x=1");
    expect(await logOf(page, "c")).not.toContain("x=1");
    await press(page, "Heal");
    await runUntil(page, "a deleted entry 2");
    expect(await logOf(page, "a")).not.toContain("x=1");
    expect(await eventNamed(page, "acknowledged x = 1").count()).toBe(0);

    const healed = await stateOf(page);
    expect(await stateOf(await open(await sharedFragment(page)))).toEqual(healed);

    await eventNamed(page, "c acknowledged x = 2").click();
    await press(page, "Rewind to here");
    expect(await logOf(page, "a")).toContain("x=1");
    await page.getByLabel("Timeline").fill("20000");
    await settled(page);
    expect(await page.locator(".cluster [role=status]").textContent()).toBe("No leader");
    const rewound = await stateOf(page);
    await sharedFragment(page);
    await page.reload();
    await settled(page);
    expect(await stateOf(page)).toEqual(rewound);
  });

  test("every scenario of the tour reaches its stated outcome", async () => {
    const page = await open("", { reducedMotion: true });
    await press(page, "Start the guided tour");
    const advance = page.locator(".guide-buttons .primary");
    for (const id of SCENARIO_IDS) {
      expect(await page.getByLabel("Scenario").inputValue()).toBe(id);
      while ((await advance.textContent()) === "Continue") await press(page, "Continue");
      expect(await page.locator(".guide-text strong").textContent(), id).toBe("Outcome");
      await press(page, /^(Next scenario|Free play)$/);
    }
    expect(await page.getByLabel("Scenario").inputValue()).toBe("free");
  });

  test("playback pauses at the next step, and the keyboard can inspect a message, drop it, and step forward", async () => {
    const page = await open("#scenario=first-election");
    await page.getByLabel("Speed").selectOption("10");
    await page.getByRole("button", { name: "Continue" }).press("Enter");
    await page.getByText("2 of 8").waitFor();
    const message = page.getByRole("button", { name: /^RequestPreVote from/ });
    expect(await message.count()).toBe(4);
    await message.first().press("Enter");
    expect(await page.locator(".inspector dl").textContent()).toBe("term0proposedTerm1lastLogIndex0lastLogTerm0");
    await page.getByRole("button", { name: "Drop this message" }).press("Enter");
    await page.getByText("You have taken over").waitFor();
    expect(await message.count()).toBe(3);
    await page.keyboard.press("ArrowRight");
    await eventNamed(page, "became a candidate").press("Enter");
    expect(await page.locator(".event-detail").textContent()).toMatch(/Raft §5\.2.*core\/election\/campaign\.ts/);
  });

  test("a trace from quorate simulate plays up to its violation", async () => {
    const out = mkdtempSync(join(tmpdir(), "quorate-playground-"));
    onTestFinished(() => rmSync(out, { recursive: true, force: true }));
    const words = ["simulate", "--workload", "forgetful-registers", "--first-seed", "1", "--jobs", "1", "--json", "--out", out];
    const { stdout } = spawnSync(process.execPath, [CLI, ...words], { encoding: "utf8" });
    const { finding } = JSON.parse(stdout) as { finding: { trace: string; story: string[] } };
    const page = await open("#t=0");
    await page.setInputFiles("input[type=file]", finding.trace);
    await page.getByRole("button", { name: "Go to the violation" }).waitFor();
    const timeline = page.getByLabel("Timeline");
    await timeline.fill(String(Number(await timeline.getAttribute("max")) - 100));
    await page.getByLabel("Speed").selectOption("10");
    await press(page, "Run");
    const violation = (await page.getByRole("alert").textContent())?.replace("Invariant violated", "WRONG: ");
    expect(finding.story.at(-1)).toContain(violation);
    expect(violation).toContain(`${await page.locator('.ring-node[aria-pressed="true"]').getAttribute("data-node")} `);
    expect(await page.locator('.log-cells [data-failed="true"]').count()).toBe(1);
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  test("a simulator run with random faults has the same event hash as in Node.js", async () => {
    const plan = drawPlan(7);
    const page = await open("#t=0");
    await upload(page, "plan.json", JSON.stringify(plan));
    const { hash } = new World({ plan, workload: registers }).run();
    expect(await page.getByText("plan.json").locator("..").textContent()).toContain(`event hash ${hash.toString(16)})`);
  });

  test("a reload says that it has closed a file", async () => {
    const page = await open("#t=0");
    await upload(page, "plan.json", JSON.stringify(drawPlan(7)));
    await page.waitForURL(({ hash }) => hash === "");
    await page.reload();
    expect(await page.getByRole("alert").textContent()).toContain("plan.json is no longer open");
  });

  test("a removed node cannot be removed again, and a new run starts at the end of its logs", async () => {
    const writes = "_900000.write.a".repeat(30);
    const page = await open(`#t=1200000&do=400000.crash.e_450000.remove.e${writes}`);
    const isDisabled = (name: string) => page.getByRole("button", { name, exact: true }).getAttribute("aria-disabled");
    await press(page, "Select e");
    expect(await isDisabled("Remove")).toBe("true");
    await press(page, "Earlier entries");
    expect(await isDisabled("Later entries")).toBeNull();
    await page.goto(`${server.url}#t=1200000&do=0.timeout.a${writes}`);
    await expect.poll(() => isDisabled("Later entries")).toBe("true");
  });

  test("an invalid link or file gets an error, in which markup stays text", async () => {
    const page = await open("#seed=<img src=x>");
    expect(await page.getByRole("alert").textContent()).toContain('The seed is "<img src=x>"');
    await upload(page, "<b>notes.txt", "hello");
    await page.getByText("Cannot open <b>notes.txt").waitFor();
    expect(await accessibilityViolations(page)).toEqual([]);
    await press(page, "Next event");
    expect(await page.getByRole("alert").locator("img, b").count()).toBe(0);
    expect(await eventNamed(page, "election timer expired").count()).toBe(1);
    await press(page, "Dismiss");
    await sharedFragment(page);
  });

  test("the keyboard reaches Run and a scenario's outcome in a few presses, and never loses the focus", async () => {
    const page = await open("#t=300000&do=0.timeout.a");
    const focused = () => page.evaluate(() => document.activeElement?.textContent);
    const enter = async (name: string): Promise<void> => {
      await page.getByRole("button", { name, exact: true }).press("Enter");
      await settled(page);
    };
    await enter("Cut power");
    expect(await focused()).toBe("Cut power");
    await page.getByRole("button", { name: "New cluster" }).focus();
    for (const key of ["Tab", "Tab", "Tab", "ArrowDown"]) await page.keyboard.press(key);
    expect(await focused()).toBe(await page.locator(".events li").nth(1).textContent());
    for (const key of ["Tab", "Tab"]) await page.keyboard.press(key);
    expect(await focused()).toBe("Run");
    await enter("Start the guided tour");
    expect(await focused()).toBe(SCENARIOS["first-election"].title);
    await page.getByLabel("Timeline").press("End");
    await settled(page);
    expect(await page.locator(".guide-text strong").textContent()).toBe("Outcome");
  });

  test("with nine nodes, no label covers another node or label, and log cells show their contents, at any window size", async () => {
    const actions = "0.timeout.a_200000.add.h_700000.add.i_1200000.slowDisk.e_1200000.slowDisk.f_1200000.write.a";
    const page = await open(`#nodes=7&t=1500000&do=${actions}`);
    for (const [width, height] of [
      [390, 844],
      [1024, 768],
      [1366, 768],
      [1440, 900],
      [1920, 1080],
    ] as const) {
      await page.setViewportSize({ width, height });
      await page.locator(".log-cell small", { hasText: "joint" }).first().waitFor();
      const overlaps = await page.locator(".ring-node").evaluateAll((nodes) => {
        const parts = nodes.flatMap((node) =>
          [...node.querySelectorAll(".ring-label, .ring-disc")].map((part) => ({ node, box: part.getBoundingClientRect() })),
        );
        const cover = (a: DOMRect, b: DOMRect) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
        return parts.flatMap((one) =>
          parts.filter(({ node, box }) => node !== one.node && cover(one.box, box)).map(() => one.node.textContent),
        );
      });
      expect(overlaps, `at ${width} pixels`).toEqual([]);
    }
  });

  test("a new link wins over a simultaneous update of the address bar", async () => {
    const page = await open("#t=0");
    await page.evaluate(() => {
      location.hash = "#scenario=split-vote";
      history.replaceState(null, "", "#t=0");
    });
    await page.getByRole("heading", { name: "Split vote" }).waitFor();
    expect(await page.locator(".ring-node").count()).toBe(4);
  });

  test("a worker that cannot be loaded is reported, and can be tried again", async () => {
    const { page } = await openPage(browser, `${server.url}licenses.txt`);
    onTestFinished(() => page.close());
    await page.route("**/worker-*", (route) => route.abort(), { times: 1 });
    await page.goto(`${server.url}#t=0`);
    await page.getByText("The simulator stopped").waitFor();
    await press(page, "Try again");
    expect(await page.locator(".ring-node").count()).toBe(5);
  });

  test.each(
    sampled([
      ["light", 1440],
      ["dark", 1440],
      ["light", 390],
      ["dark", 390],
    ] as const),
  )("axe finds no accessibility violation, and nothing overflows, in the %s theme at %i pixels", async (theme, width) => {
    const page = await open("#scenario=log-repair", { theme, width, reducedMotion: true });
    await press(page, "Continue");
    await eventNamed(page, "denied g's vote").click();
    await page
      .getByRole("button", { name: /^AppendEntries from/ })
      .first()
      .press("Enter");
    expect(await accessibilityViolations(page)).toEqual([]);
    expect(await overflow(page)).toBe(0);

    const faults = "0.timeout.a_200000.snapshot.b_210000.crash.c_210000.slowDisk.d_210000.partition.e_220000.write.a";
    await page.goto(`${server.url}#t=245000&do=${faults}`);
    await page.getByText("Watch Raft at work").waitFor();
    expect(await accessibilityViolations(page)).toEqual([]);
  });
});
