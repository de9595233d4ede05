/** A node that cannot serve gives the reason in its status and its errors, and not only in a one-time event. */
import { describe, expect, test } from "vitest";
import { unreachable } from "../../src/runtime/api/reachable-address.js";
import { submitChange, submitRead } from "../../src/runtime/group/requests.js";
import { VirtualNodes } from "./virtual-nodes.js";

const THREE = ["a", "b", "c"];
const initialMembers = THREE.map((name) => ({ name, address: `${name}:7000` }));

describe("an initial member that has lost its disk", () => {
  test("reports the cause and the remedy in its status and in request errors", () => {
    const nodes = new VirtualNodes(THREE);
    nodes.lead();
    nodes.kill("a");
    nodes.node("a").virtualDisk.wipe();
    nodes.start("a");
    const { host, events } = nodes.node("a");
    const reported = (): string | undefined =>
      events
        .flatMap((event) => (event.type === "warning" ? [event.message] : []))
        .find((message) => message.includes("disk was lost"));
    nodes.until("it says so", () => reported() !== undefined);
    const cause = reported() ?? "";
    expect(host.status()).toMatchObject({ state: "founding", obstacles: [cause], warnings: [cause] });
    const errors: (string | undefined)[] = [];
    const settle = (error: Error | null): void => void errors.push(error?.message);
    submitRead(host, "stale", undefined, settle);
    submitRead(host, "linearizable", 100, settle);
    const asked = { expectedIndex: null, timeoutMs: 100, onProgress: null, untilCommitted: false };
    submitChange(host, { kind: "wait" }, asked, settle);
    const outcome = nodes.propose("a", 100);
    nodes.until("all are settled", () => errors.length === 3 && outcome.settled !== null);
    for (const message of [...errors, outcome.settled?.error?.message]) expect(message).toContain(cause);
  });
});

test("a node clears its reason for being unavailable once it knows a leader", () => {
  const nodes = new VirtualNodes(THREE);
  nodes.lead();
  nodes.kill("b");
  nodes.kill("c");
  nodes.until("it says whom it misses", () => nodes.node("a").host.status().obstacles.length > 0, 60_000);
  expect(nodes.node("a").host.status().obstacles.at(-1)).toContain("b, c cannot be reached");
  nodes.start("b");
  nodes.start("c");
  nodes.lead();
  expect(nodes.node("a").host.status().obstacles).toEqual([]);
});

describe("a wildcard address", () => {
  test.each(["0.0.0.0", "0", "000.0.0.0", "[::]", "[0:0:0:0:0:0:0:0]", "[::0]", "[::ffff:0.0.0.0]", "*"])("%s", (host) => {
    expect(unreachable("address", `${host}:2380`)?.message).toContain("which is a wildcard address");
  });

  test.each(["10.0.0.0", "0.0.0.1", "[::1]", "[fe80::]", "localhost", "node0", "0a.example"])("%s is not a wildcard", (host) => {
    expect(unreachable("address", `${host}:2380`)).toBeNull();
  });

  test("is rejected for a new directory, and causes a warning for an existing one", () => {
    const everywhere = initialMembers.map((each) => (each.name === "a" ? { ...each, address: "0.0.0.0:7000" } : each));
    let cluster = initialMembers;
    const nodes = new VirtualNodes(THREE, {}, (name) => (name === "a" ? { cluster } : {}));
    nodes.lead();
    nodes.kill("a");
    cluster = everywhere;
    nodes.start("a");
    nodes.lead();
    expect(nodes.node("a").host.status().warnings).toEqual([
      expect.stringMatching(/^cluster: address of a is "0\.0\.0\.0:7000", which is a wildcard address/),
    ]);
    nodes.kill("a");
    nodes.node("a").virtualDisk.wipe();
    nodes.start("a");
    nodes.run(100);
    expect(nodes.node("a").host.state).toBe("closed");
  });

  test("is rejected for a member that is added or moved", () => {
    const nodes = new VirtualNodes(THREE);
    const { host } = nodes.node(nodes.lead());
    const codes: (string | undefined)[] = [];
    const asked = { expectedIndex: null, timeoutMs: 100, onProgress: null, untilCommitted: false };
    submitChange(host, { kind: "members", add: [{ address: "[::]:1" }] }, asked, (error) => codes.push(error?.code));
    submitChange(host, { kind: "readdress", name: "a", address: "0.0.0.0:1" }, asked, (error) => codes.push(error?.code));
    expect(codes).toEqual(["invalidArgument", "invalidArgument"]);
  });
});

test.each([[["a"]], [THREE]])(
  "a stalled log makes a member of %j unready, with one warning, until the write completes",
  (names) => {
    const nodes = new VirtualNodes(names);
    const name = nodes.lead();
    const { host, events, virtualDisk } = nodes.node(name);
    nodes.until("it is ready", () => host.readiness.isReady);
    virtualDisk.faults.extraSyncMicros = 10_000_000;
    nodes.propose(name, 20_000);
    nodes.run(500);
    expect(host.readiness.isReady).toBe(true);
    nodes.run(8000);
    const reason = host.readiness.obstacle;
    expect([host.readiness.isReady, reason]).toEqual([false, expect.stringMatching(/^the log is stalled.*the disk is slow/)]);
    expect(host.status().obstacles).toContain(reason);
    expect(events.filter((event) => event.type === "warning" && event.message === reason)).toHaveLength(1);
    virtualDisk.faults.extraSyncMicros = 0;
    nodes.until("it is ready again", () => host.readiness.isReady);
    expect(host.obstacle).toBeNull();
  },
);

test("a leader is never said to be catching up with the leader", () => {
  const nodes = new VirtualNodes(THREE);
  const leader = nodes.lead();
  const { readiness } = nodes.node(leader).host;
  nodes.until("it is ready", () => readiness.isReady);
  for (const name of THREE) if (name !== leader) nodes.kill(name);
  expect(readiness.obstacle).toMatch(/^the member leads, but its reads do not complete/);
});

describe("a readiness check that has just started", () => {
  test("says so on a healthy leader and on its followers", () => {
    const nodes = new VirtualNodes(THREE);
    nodes.lead();
    nodes.run(1000);
    for (const name of THREE) {
      const { readiness } = nodes.node(name).host;
      expect([readiness.isReady, readiness.obstacle]).toEqual([false, expect.stringContaining("has just started")]);
      nodes.until("it is ready", () => readiness.isReady);
    }
  });

  test("gives a known reason instead", () => {
    const nodes = new VirtualNodes(THREE);
    const leader = nodes.lead();
    for (const name of THREE) if (name !== leader) nodes.kill(name);
    nodes.run(5000);
    expect(nodes.node(leader).host.readiness.obstacle).toMatch(/^no connection to/);
  });

  test("stops saying so once its read is overdue", () => {
    const nodes = new VirtualNodes(THREE);
    const leader = nodes.lead();
    const { host, virtualDisk } = nodes.node(leader === "a" ? "b" : "a");
    const { electionTimeoutMs } = host.options;
    nodes.run(1000);
    // A follower applies only what is on its own disk, so its read waits for this write.
    virtualDisk.faults.extraSyncMicros = 10_000_000;
    nodes.propose(leader, 20_000);
    nodes.run(100);
    expect(host.readiness.obstacle).toContain("has just started");
    nodes.run(electionTimeoutMs);
    expect([host.readiness.isReady, host.readiness.obstacle]).toEqual([false, "the member is catching up with the leader"]);
  });
});
