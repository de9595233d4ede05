/** Restarts: a sole voter leads at once, and no member serves local reads while it replays its log. */
import { expect, it } from "vitest";
import type { WantedChange } from "../../src/runtime/group/membership/membership.js";
import { submitChange, submitQuery } from "../../src/runtime/group/requests.js";
import type { Consistency } from "../../src/runtime/index.js";
import { VirtualNodes } from "./virtual-nodes.js";

/** A tenth of the election timeout. */
const AT_ONCE_MS = 100;

function write(nodes: VirtualNodes, count: number): void {
  for (let done = 0; done < count; done += 1) {
    const proposal = nodes.propose("a");
    nodes.until("a write", () => proposal.settled?.result != null);
  }
}

function change(nodes: VirtualNodes, wanted: WantedChange): void {
  write(nodes, 1);
  let isDone = false;
  const options = { expectedIndex: null, timeoutMs: undefined, onProgress: null, untilCommitted: false };
  submitChange(nodes.node("a").host, wanted, options, (error) => {
    expect(error).toBeNull();
    isDone = true;
  });
  nodes.until("the membership change", () => isDone);
  nodes.run(1000);
}

/** Kills and restarts node a, and reads at the earliest possible moment. */
function readAfterCrash(nodes: VirtualNodes, limitMs: number, consistency: Consistency = "stale"): number | undefined {
  nodes.kill("a");
  nodes.start("a");
  const { host } = nodes.node("a");
  nodes.until("the start", () => host.running !== null);
  return read(nodes, limitMs, consistency);
}

function read(nodes: VirtualNodes, limitMs: number, consistency: Consistency): number | undefined {
  const { host } = nodes.node("a");
  const answers: (number | undefined)[] = [];
  submitQuery(
    host,
    consistency,
    undefined,
    ({ count }) => count,
    (_error, answer) => answers.push(answer?.value),
  );
  nodes.until("the read", () => answers.length > 0, limitMs);
  return answers[0];
}

it.each([{}, { leases: true }, { priority: 0 }])("a single member with %o leads at once and reads its last write", (options) => {
  const nodes = new VirtualNodes(["a"], options);
  let written = 0;
  for (const consistency of ["stale", { atLeast: 1 }, "lease", "linearizable"] as const) {
    write(nodes, 3);
    written += 3;
    expect(readAfterCrash(nodes, AT_ONCE_MS, consistency)).toBe(written);
    expect(nodes.leader).toBe("a");
  }
});

it("a sole voter does not wait for its learners", () => {
  const nodes = new VirtualNodes(["a", "b"]);
  nodes.lead();
  change(nodes, { kind: "members", demote: ["b"] });
  nodes.kill("b");
  write(nodes, 3);
  expect(readAfterCrash(nodes, AT_ONCE_MS)).toBe(4);
});

it("a sole voter that may have promised a lease waits for it to expire, and its reads wait too", () => {
  const nodes = new VirtualNodes(["a", "b"], { leases: true });
  nodes.lead();
  change(nodes, { kind: "members", demote: ["b"] });
  write(nodes, 3);
  const killedAt = nodes.now;
  expect(readAfterCrash(nodes, 1000 + AT_ONCE_MS)).toBe(4);
  expect(nodes.now - killedAt).toBeGreaterThanOrEqual(1);
});

it("one of several voters replays what it knows to be committed, and needs no leader for a stale read", () => {
  const nodes = new VirtualNodes(["a", "b", "c"]);
  nodes.lead();
  write(nodes, 5);
  nodes.kill("b");
  nodes.kill("c");
  expect(readAfterCrash(nodes, AT_ONCE_MS)).toBeGreaterThanOrEqual(4);
  expect(nodes.node("a").host.status()).toMatchObject({ role: "follower", leader: null });
});

it("a sole voter that cannot persist its vote still serves stale reads", () => {
  const nodes = new VirtualNodes(["a"]);
  write(nodes, 3);
  nodes.kill("a");
  nodes.start("a");
  const { host, virtualDisk } = nodes.node("a");
  nodes.until("the start", () => host.running !== null);
  virtualDisk.faults.full = true;
  nodes.until("the disk to refuse a write", () => host.running?.driver.outOfSpace != null);
  expect(read(nodes, AT_ONCE_MS, "stale")).toBeGreaterThanOrEqual(2);
});
