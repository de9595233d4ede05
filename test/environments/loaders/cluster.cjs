// A user's test of a cluster, which run.mjs starts under each test runner.
/* oxlint-disable typescript/no-unsafe-call, typescript/no-unsafe-member-access */
const assert = require("node:assert/strict");
const { defineMachine } = require("@quorate/raft");
const { createTestCluster } = require("@quorate/raft/testing");

const test = globalThis.test ?? require("node:test");
const alarm = defineMachine({
  version: 1,
  initial: {},
  commands: {
    set(_state, ms) {
      this.after(ms, "ring");
    },
    ring() {
      this.emit("rang", new Date());
    },
  },
});

test("a timer and its event survive a partition and a crash", async () => {
  const globals = () => [Date, Date.now, Math.random, setTimeout];
  const before = globals();
  const cluster = await createTestCluster(alarm, { now: "2040-01-01T00:00:00Z" });
  const years = [];
  for (const node of cluster.nodes) alarm.handle(node, { rang: (at) => years.push(at.getUTCFullYear()) });
  const old = await cluster.leader();
  cluster.partition([old]);
  await assert.rejects(alarm.client(old).set(1));
  await alarm.client(await cluster.leader()).set(5000);
  cluster.heal();
  cluster.crash(await cluster.leader());
  await cluster.advance(6000);
  await cluster.settle();
  assert.deepEqual(years, [2040]);
  assert.deepEqual(...cluster.nodes.map((node) => cluster.log(node)));
  await cluster.close();
  assert.deepEqual(globals(), before);
}, 60_000);
