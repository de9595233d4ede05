/** A store's directory stays in proportion to its data. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/index.js";
import { openSingle } from "./single.js";

test("puts that arrive one at a time leave a short log", async () => {
  const { server, directory, close } = await openSingle();
  const store = connect({ endpoints: server.clientAddress });
  onTestFinished(() => store.close().then(close));
  const sizeOf = (name: string): number => statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  const used = (): number =>
    readdirSync(directory, { recursive: true, encoding: "utf8" }).reduce((sum, name) => sum + sizeOf(name), 0);
  // Their batches take 20 MB.
  for (let key = 0; key < 5000; key += 1) await store.put(`key/${key}`, "x");
  await expect.poll(used, { timeout: 10_000 }).toBeLessThan(12_000_000);
}, 120_000);

test("after a mass delete, Defragment shrinks the newest snapshot to the size of the store", async () => {
  const { server, close } = await openSingle();
  const store = connect({ endpoints: server.clientAddress });
  onTestFinished(() => store.close().then(close));
  const call = (path: string, body: object) =>
    fetch(`http://${server.clientAddress}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  const snapshotBytes = (): number => Number(/^quorate_raft_snapshot_bytes\S* (\d+)/m.exec(server.node.metrics())?.[1]);
  for (let key = 0; key < 30; key += 1) await store.put(`old/${key}`, "x".repeat(100_000));
  for await (const _ of server.node.backup());
  await store.deleteAll("old/");
  await call("kv/compaction", { revision: await store.put("kept", "yes"), physical: true });
  expect(snapshotBytes()).toBeGreaterThan(3_000_000);
  expect((await call("maintenance/defragment", {})).status).toBe(200);
  await expect.poll(snapshotBytes, { timeout: 10_000 }).toBeLessThan(10_000);
});
