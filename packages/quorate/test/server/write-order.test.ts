/** A write that waits for admission keeps its place among the writes of its connection. */
import { expect, onTestFinished, test, vi } from "vitest";
import { WriteOrder } from "../../src/api/write-order.js";
import { connect } from "../../src/index.js";
import { IN_PROCESS } from "../../src/transport/context.js";
import { openSingle } from "./single.js";

test("a deletion does not pass a put that waits for a check of the quota", async () => {
  const { server, close } = await openSingle(true, { quotaBytes: 100_000 });
  const store = connect({ endpoints: server.clientAddress });
  onTestFinished(() => store.close().then(close));
  await Promise.all([store.put("a", "x".repeat(95_000)), store.delete("a")]);
  expect((await store.get("a"))?.length).toBeUndefined();
});

test("a refused write holds up nothing, and lets no later write pass an earlier one", async () => {
  const order = new WriteOrder();
  const proposed: string[] = [];
  const write = (name: string, admitted: Promise<unknown> | null, caller = IN_PROCESS) =>
    order.after(caller, admitted, 60_000, async () => proposed.push(name));
  let admit = (): void => undefined;
  const first = write("first", new Promise<void>((resolve) => (admit = resolve)));
  await expect(write("refused", Promise.reject(new Error("no space")))).rejects.toThrow("no space");
  const last = write("last", null);
  await write("other", null, { ...IN_PROCESS });
  admit();
  await Promise.all([first, last]);
  expect(proposed).toEqual(["other", "first", "last"]);
  await expect.poll(() => order.isWaiting(IN_PROCESS)).toBe(false);
});

test("the wait counts against a write's timeout", async () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const order = new WriteOrder();
  const writes = [5000, 1000].map((timeoutMs) => order.after(IN_PROCESS, Promise.resolve(), timeoutMs, async (left) => left));
  now.mockReturnValue(4000);
  expect(await Promise.allSettled(writes)).toMatchObject([
    { value: 1000 },
    { reason: { message: "etcdserver: too many requests" } },
  ]);
});
