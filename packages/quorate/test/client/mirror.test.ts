/** A mirror reloads when its watch cannot continue. These tests run on a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { text } from "../../src/client/basics/codec.js";
import { type Mirror, MirrorMap, type MirrorOptions } from "../../src/client/data/mirror.js";
import { ScriptedCluster, settle } from "./scripted-cluster.js";

let cluster: ScriptedCluster;
beforeEach(() => {
  vi.useFakeTimers();
  cluster = new ScriptedCluster();
  cluster.store.put({ key: "config/a", value: "old" });
});
afterEach(() => {
  cluster.calls.beginToClose();
  vi.useRealTimers();
});

const open = (options: MirrorOptions = {}): Promise<Mirror<string>> => MirrorMap.open(cluster.context, text, "config/", options);

test("after a compaction, it keeps its contents until it has reloaded, and then follows changes again", async () => {
  const mirror = await open();
  await settle();
  cluster.dropsWatchResponses = true;
  cluster.store.delete({ key: "config/a" });
  cluster.store.put({ key: "config/b", value: "new" });
  cluster.store.compact(cluster.store.machine.currentRevision);
  const duringReload: unknown[] = [];
  cluster.beforeResponse = () => duringReload.push(Object.fromEntries(mirror));
  cluster.reconnectWatches();
  await settle();
  expect([duringReload, Object.fromEntries(mirror)]).toEqual([[{ "config/a": "old" }], { "config/b": "new" }]);
  cluster.store.put({ key: "config/c", value: "newer" });
  await settle();
  expect([mirror.get("config/c"), mirror.revision]).toEqual(["newer", cluster.store.machine.currentRevision]);
});

test("after a restore, it goes back to the restored contents", async () => {
  const backup = new ScriptedCluster();
  backup.store.put({ key: "config/a", value: "old" });
  cluster.store.put({ key: "config/b", value: "lost" });
  const mirror = await open();
  await settle();
  cluster.unary = backup.unary.bind(backup);
  cluster.stream = backup.stream.bind(backup);
  cluster.reconnectWatches();
  await settle();
  expect([Object.fromEntries(mirror), mirror.revision]).toEqual([{ "config/a": "old" }, 2]);
});

test("close and the signal stop the updates", async () => {
  const stop = new AbortController();
  const [closed, aborted] = [await open(), await open({ signal: stop.signal })];
  closed.close();
  stop.abort();
  cluster.store.put({ key: "config/a", value: "new" });
  await settle();
  expect([closed.get("config/a"), aborted.get("config/a")]).toEqual(["old", "old"]);
});

test.each([
  [true, { "config/a": "old" }],
  [false, {}],
])(
  "with keepLastValid: %s, a bad value leaves %j, also after a reload, and a deletion still counts",
  async (keepLastValid, expected) => {
    const decode = (bytes: Uint8Array): string => (text.decode(bytes) === "typo" ? expect.fail() : text.decode(bytes));
    const bad: string[] = [];
    const options = { keepLastValid, onBadValue: ({ key }: { readonly key: string }) => void bad.push(key) };
    const mirror = await MirrorMap.open(cluster.context, { ...text, decode }, "config/", options);
    await settle();
    cluster.store.put({ key: "config/a", value: "typo" });
    await settle();
    expect(Object.fromEntries(mirror)).toEqual(expected);
    cluster.dropsWatchResponses = true;
    for (const value of ["new", "typo"]) cluster.store.put({ key: "config/b", value });
    cluster.store.compact(cluster.store.machine.currentRevision);
    cluster.reconnectWatches();
    await settle();
    expect([Object.fromEntries(mirror), bad]).toEqual([expected, ["config/a", "config/a", "config/b"]]);
    cluster.store.delete({ key: "config/a" });
    await settle();
    expect(mirror.size).toBe(0);
  },
);
