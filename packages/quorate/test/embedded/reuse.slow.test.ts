/** Opening one directory several times in a process, as frameworks do for each bundle and after each edit. */
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { until } from "@quorate/test-support";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { createLogger } from "../../src/client/index.js";
import { describeDifference, digestsOf } from "../../src/embedded/option-digests.js";
import { type EmbeddedStore, json, openStore, type StoreOptions } from "../../src/index.js";

let directory = "";
let warnings: string[] = [];
const opened = new Set<EmbeddedStore>();

async function open(options: Partial<StoreOptions> = {}): Promise<EmbeddedStore> {
  const logger = createLogger((level, _fields, message) => {
    if (level === "warn") warnings.push(message);
  });
  const store = await openStore({ directory, reuse: true, logger, ...options });
  opened.add(store);
  return store;
}

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "quorate-reuse-"));
  warnings = [];
});

afterEach(async () => {
  await Promise.all([...opened].map((store) => store.close()));
  opened.clear();
  rmSync(directory, { recursive: true, force: true });
});

describe("reuse", () => {
  test("concurrent and later calls get the same store, by any path", async () => {
    const [first, second] = await Promise.all([open(), open()]);
    expect(second).toBe(first);
    expect(await open({ directory: relative(process.cwd(), directory), shared: true })).toBe(first);
  });

  test("the directory is shared unless shared is false", async () => {
    const first = await open();
    await first.put("key", "value");
    const other = await open({ reuse: false, shared: true });
    expect(other).not.toBe(first);
    expect(await other.get("key")).toBe("value");
    await Promise.all([first.close(), other.close()]);

    await open({ shared: false });
    await expect(open({ reuse: false, shared: true })).rejects.toMatchObject({ reason: "directoryLocked" });
  });

  test("different options are rejected by name, and leave the store open", async () => {
    const store = await open({ quotaBytes: 2 ** 26 });
    await expect(open({ quotaBytes: 2 ** 27, thread: true })).rejects.toMatchObject({
      code: "invalidArgument",
      message: expect.stringContaining("a different value of quotaBytes and thread:"),
    });
    await expect(open()).rejects.toThrow("a different value of quotaBytes:");
    expect(await open({ quotaBytes: 2 ** 26, thread: undefined })).toBe(store);
  });

  test("each call gets its own codec", async () => {
    const store = await open();
    const view = await openStore({ directory, reuse: true, codec: json<{ count: number }>() });
    await view.put("key", { count: 1 });
    expect(await store.get("key")).toBe('{"count":1}');
    expect(view.node.status().role).toBe("leader");
  });

  test("a signal ends only the wait of its own call", async () => {
    const controller = new AbortController();
    const [aborted, waiting] = [open({ signal: controller.signal }), open()];
    controller.abort();
    await expect(aborted).rejects.toMatchObject({ code: "aborted" });
    expect((await waiting).readiness().ready).toBe(true);
  });

  test("a failed call leaves nothing behind", async () => {
    await expect(open({ listenClient: "nonsense" })).rejects.toThrow("listenClient");
    expect((await open()).readiness().ready).toBe(true);
  });

  test("work that is finishing gets the closing store, and a later call opens it again", async () => {
    const store = await open();
    await store.lead("worker", async ({ signal }) => {
      setImmediate(() => void store.close());
      await once(signal, "abort");
      await (await open()).put("position", "7");
    });
    await store.close();
    expect(opened.size).toBe(1);
    expect(await (await open()).get("position")).toBe("7");
  });

  test("scheduling a name again replaces its pattern and function, and lets a run finish", async () => {
    const store = await open();
    const runs: string[] = [];
    const proceed = new AbortController();
    await store.schedule("job", "* * * * * *", async ({ signal }) => {
      runs.push("old started");
      if (!proceed.signal.aborted) await once(proceed.signal, "abort");
      runs.push(signal.aborted ? "old aborted" : "old finished");
    });
    await until(
      () => runs.length > 0,
      () => "the old function runs",
    );
    await (await open()).schedule("job", "*/2 * * * * *", () => runs.push("new"));
    proceed.abort();
    await until(
      () => runs.filter((run) => run === "new").length === 2,
      () => "the new function has run twice",
    );
    expect(runs).toEqual(["old started", "old finished", "new", "new"]);
  });

  test("leading again stops the old function before the new one starts", async () => {
    const store = await open();
    const steps: string[] = [];
    const old = store.lead("worker", async ({ signal }) => {
      steps.push("old started");
      await once(signal, "abort");
      steps.push("old stopped");
      signal.throwIfAborted();
    });
    await until(
      () => steps.length > 0,
      () => "the old function leads",
    );
    const skipped = store.lead("worker", () => steps.push("skipped"));
    await store.lead("worker", () => steps.push("new"));
    expect(await Promise.all([old, skipped])).toEqual([undefined, undefined]);
    expect(steps).toEqual(["old started", "old stopped", "new"]);
  });
});

test("options are compared by content, and a cyclic one is tolerated", () => {
  const cyclic: Record<string, unknown> = {};
  cyclic["self"] = cyclic;
  const first = digestsOf({ peerTls: { cert: "a", key: "b" }, discover: () => [], gateway: cyclic, unset: undefined });
  const second = { discover: () => ["a:1"], gateway: cyclic, peerTls: { key: "b", cert: "a" } };
  expect(describeDifference(first, digestsOf(second))).toBeNull();
  expect(describeDifference(first, digestsOf({ ...second, peerTls: { key: "c", cert: "a" } }))).toBe("peerTls");
});

test.each([false, true])("with shared and thread: %s, options that differ from the owner's cause a warning", async (thread) => {
  const options = { reuse: false, shared: true, thread, quotaBytes: 2 ** 26 };
  const differences = (): string[] => warnings.filter((warning) => warning.includes("different value"));
  await open(options);
  await open(options);
  expect(differences()).toEqual([]);
  await open({ ...options, quotaBytes: 2 ** 27 });
  expect(differences()).toEqual([expect.stringContaining("has a different value of quotaBytes.")]);
});
