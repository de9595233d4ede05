/** Measures the figures in the embedding guide's section on memory. A byte per operation is a megabyte per million. */
import { readFileSync } from "node:fs";
import { Processes } from "@quorate/test-support";
import { type EmbeddedStore, openStore } from "quorate";
import { afterAll, expect, test } from "vitest";

const OPERATIONS = 41;
const GUIDE = readFileSync(new URL("../../../../docs/guides/embedding.md", import.meta.url), "utf8");

const processes = new Processes();
afterAll(() => processes.endAll());

test.each<[string, (store: EmbeddedStore, name: string) => Promise<unknown>]>([
  ["put", (store) => store.put("orders/counter", "x".repeat(100))],
  ["lock", (store, name) => store.lock(name, () => undefined)],
  ["once", (store, name) => store.once(name, () => undefined, { keepMs: 3_600_000 })],
])("the history of %s takes the memory that the guide states", async (kind, operate) => {
  await using store = await openStore({ directory: processes.folder(), singleNode: true, metrics: true });
  const size = async (): Promise<number> =>
    Number(/^etcd_mvcc_db_total_size_in_use_in_bytes (.+)$/m.exec(await store.metrics())?.[1]);
  const growths: number[] = [];
  for (let number = 0; number < OPERATIONS; number += 1) {
    const before = await size();
    await operate(store, `orders/${1_000_000 + number}`);
    growths.push((await size()) - before);
  }
  // The median leaves out leases and holder records, which depend on the time, not on the number of operations.
  const measured = growths.sort((a, b) => a - b)[OPERATIONS >> 1] ?? 0;
  console.log(`${kind}: ${measured} MB per million`);
  const stated = Number(new RegExp(`^\\| \`${kind}\`.*\\| (\\d+) MB \\|$`, "m").exec(GUIDE)?.[1]);
  // The figures allow for revisions in the millions, which take more bytes.
  expect(measured).toBeLessThanOrEqual(stated);
  expect(measured).toBeGreaterThan(0.85 * stated);
});
