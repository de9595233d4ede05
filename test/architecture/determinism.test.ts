/** The deterministic folders must not use clocks, randomness, platform APIs or promises. */
import { describe, expect, it } from "vitest";
import { bannedUses, PROMISE_FACE, TEST_SIMULATIONS } from "./determinism.js";
import { exists, readSources, readText } from "./layout.js";
import { listFiles } from "./repository-files.js";

const uses = (path: string, text: string): string[] => bannedUses(new Map([[path, text]]));

describe("the determinism check", () => {
  it.each([
    ["core", "const now = Date.now();", "Date (time)"],
    ["core", "const at: Date = given;", "Date (time)"],
    ["core", "const x = Math.random();", "Math.random (time)"],
    ["core", "const x = Math['random']();", "Math.random (time)"],
    ["core", "const x = Math.log(2);", "Math.log (engine)"],
    ["core", "a.sort((x, y) => x.localeCompare(y));", ".localeCompare (engine)"],
    ["core", "setTimeout(tick, 10);", "setTimeout (time)"],
    ["core", "if (late) { setInterval(tick, 10); }", "setInterval (time)"],
    ["core", "const timers = { setTimeout };", "setTimeout (time)"],
    ["core", "const start = late ? setTimeout(f) : null;", "setTimeout (time)"],
    ["core", "queueMicrotask(tick);", "queueMicrotask (promises)"],
    ["core", "const wait = async () => 1;", "async (promises)"],
    ["core", "function f(): Promise<void>;", "Promise (promises)"],
    ["core", "const text = `${Date.now()}`;", "Date (time)"],
    ["runtime", "const rest = await done;", "await (promises)"],
    ["runtime", "for await (const event of events) {}", "await (promises)"],
    ["runtime", "await using file = open();", "await (promises)"],
    ["runtime", "const id = crypto.randomUUID();", "crypto (time)"],
    ["runtime", "const bytes = Buffer.alloc(8);", "Buffer (platform)"],
    ["runtime", "globalThis.setTimeout(f, 1);", "globalThis (platform)"],
    ["sim", "setImmediate(() => world.step());", "setImmediate (time)"],
    ["sim", "console.log(story);", "console (platform)"],
    ["check", "const began = performance.now();", "performance (time)"],
  ])("reports a violation in %s: %s", (folder, text, expected) => {
    expect(uses(`packages/raft/src/${folder}/example.ts`, text)).toEqual([
      `packages/raft/src/${folder}/example.ts:1: ${expected}`,
    ]);
  });

  it("reports a violation in the store", () => {
    expect(uses("packages/quorate/src/store/lease.ts", "\nconst now = new Date();")).toEqual([
      "packages/quorate/src/store/lease.ts:2: Date (time)",
    ]);
  });

  it.each([
    ["core", '// Date.now() is not asked\nconst text = "Date.now()"; /* setTimeout(f) */'],
    ["core", "interface Clock { setImmediate(callback: () => void): void; setTimeout?: number }"],
    [
      "core",
      "class Real implements Clock { now(): number { return 1; } setImmediate(f: () => void) { this.clock.setImmediate(f); } }",
    ],
    ["core", "const x = Math.floor(Math.sqrt(n)) + Math.max(a, Math.imul(b, c));"],
    ["core", "state.Date = message.async;"],
    ["sim", "export async function simulate(): Promise<void> { await run(); }"],
    ["check", "const one = new Promise((resolve) => resolve(1));"],
    ["platform", "setTimeout(f, 1); const now = performance.now();"],
  ])("accepts this code in %s: %s", (folder, text) => {
    expect(uses(`packages/raft/src/${folder}/example.ts`, text)).toEqual([]);
  });

  it("lets the promise API create promises, and grants it no other exemption", () => {
    const text = "const x = new Promise((resolve) => setTimeout(resolve, 1));";
    for (const path of PROMISE_FACE) expect(uses(path, text)).toEqual([`${path}:1: setTimeout (time)`]);
  });
});

describe("the source tree", () => {
  it("contains every file that is allowed to create promises", () => {
    expect([...PROMISE_FACE].filter((path) => !exists(path))).toEqual([]);
  });

  it("uses no nondeterministic API in its deterministic layers", () => {
    expect(bannedUses(readSources())).toEqual([]);
  });

  it.each(["crash-points", "deployment"])("uses none in the %s simulation either", (name) => {
    const paths = listFiles(TEST_SIMULATIONS).filter((path) => path.includes(`/${name}/`));
    expect(paths.length).toBeGreaterThan(5);
    for (const path of paths) expect(uses(path, `Date.now();${readText(path)}`)).toEqual([`${path}:1: Date (time)`]);
  });
});
