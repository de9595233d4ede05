/** After a mass delete and a compaction, Defragment returns the space of the old snapshots to the file system. */
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/index.js";
import { openSingle } from "./single.js";

test("the newest snapshot shrinks to the size of the store", async () => {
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
