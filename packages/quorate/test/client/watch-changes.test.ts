/** What `store.watch` yields around its initial listing, transactions and lock keys, on a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { text } from "../../src/client/basics/codec.js";
import { rangeOf } from "../../src/client/data/keys.js";
import { type WatchOptions, watchChanges } from "../../src/client/data/watch/changes.js";
import { putRequest } from "../store/harness.js";
import { ScriptedCluster } from "./scripted-cluster.js";

let cluster: ScriptedCluster;
beforeEach(() => {
  vi.useFakeTimers();
  cluster = new ScriptedCluster();
});
afterEach(() => {
  cluster.calls.beginToClose();
  vi.useRealTimers();
});

const settle = (): Promise<unknown> => vi.advanceTimersByTimeAsync(100);

/** Collects each change as "type key resumeAfter", and the code of an error. */
async function watch(options: WatchOptions = {}): Promise<readonly string[]> {
  const seen: string[] = [];
  const run = async (): Promise<void> => {
    for await (const change of watchChanges({ ...cluster.context, codec: text }, rangeOf("k/"), options))
      seen.push(`${change.type} ${change.key} ${change.resumeAfter}`);
  };
  run().catch((error: { readonly code?: string }) => seen.push(`error ${error.code}`));
  await settle();
  return seen;
}

test("a resume point never skips the rest of the listing or of a transaction", async () => {
  cluster.store.put({ key: "k/x" });
  cluster.store.put({ key: "k/y" });
  const seen = await watch();
  cluster.store.txn({ success: ["k/x", "k/y"].map((key) => ({ kind: "put", request: putRequest({ key }) })) });
  await settle();
  expect(seen).toEqual(["put k/x undefined", "put k/y 3", "put k/x 3", "put k/y 4"]);
});

test("a write during the initial listing follows as a change", async () => {
  cluster.beforeResponse = () => {
    cluster.beforeResponse = () => undefined;
    cluster.store.put({ key: "k/x" });
  };
  expect(await watch()).toEqual(["put k/x 2"]);
});

test("a watch whose history was compacted fails with the code compacted", async () => {
  for (let count = 0; count < 3; count += 1) cluster.store.put({ key: "k/x" });
  cluster.store.compact(4);
  expect(await watch({ after: 2 })).toEqual(["error compacted"]);
});

test("a key appears and disappears as it turns from a lock key into data and back", async () => {
  const seen = await watch();
  const [key, lease] = ["k/1", cluster.grant()];
  cluster.store.put({ key, lease });
  cluster.store.put({ key });
  cluster.store.put({ key, lease });
  cluster.store.put({ key });
  cluster.store.delete({ key });
  await settle();
  expect(seen).toEqual(["put k/1 3", "delete k/1 4", "put k/1 5", "delete k/1 6"]);
});

test("a watch that starts after a revision hides the deletion of an older lock key, but not of data", async () => {
  cluster.store.put({ key: "k/1", lease: cluster.grant() });
  cluster.store.put({ key: "k/2" });
  const seen = await watch({ after: 3 });
  cluster.store.delete({ key: "k/", rangeEnd: "k0" });
  await settle();
  expect(seen).toEqual(["delete k/2 4"]);
});
