import { openMemoryStore } from "quorate/testing";
import { expect, onTestFinished, test } from "vitest";

test("the members of `lock.work` that 0.5.0 exposed still work", async () => {
  const store = await openMemoryStore();
  onTestFinished(() => store.close());
  const lock = await store.lock("a");
  lock.work.tell("stop");
  expect(lock.work.stopsWithCallers).toEqual(["stop"]);
  await lock.release();
});
