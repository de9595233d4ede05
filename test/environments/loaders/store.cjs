// The store's calls that use `using` inside. Jest 29 on Node.js 20 runs this in a realm without Symbol.dispose.
/* oxlint-disable typescript/no-unsafe-call, typescript/no-unsafe-member-access */
const assert = require("node:assert/strict");

assert.equal(Symbol.dispose, undefined, "this file must run without Symbol.dispose");
const { openMemoryStore } = require("quorate/testing");

test("locks, leaders, watches and jobs work", async () => {
  const store = await openMemoryStore();
  await store.put("a", "1");
  assert.equal(await store.lock("lock", () => 1), 1);
  await (await store.lock("lock"))[Symbol.asyncDispose]();
  assert.equal(await store.lead("election", () => 2), 2);
  const watch = store.watch("a");
  assert.equal((await watch.next()).value.value, "1");
  await watch.return();
  await new Promise((ran, failed) => void store.schedule("job", "* * * * * *", ran).catch(failed));
  await store[Symbol.asyncDispose]();
}, 60_000);
