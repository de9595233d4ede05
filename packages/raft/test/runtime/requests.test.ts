/** Every request to a node settles, whatever state the node is in. */
import { expect, test } from "vitest";
import type { CommittedEntry } from "../../src/runtime/api/state-machine.js";
import { createNodeApi } from "../../src/runtime/facade/node-api.js";
import { submitProposal, submitRead } from "../../src/runtime/group/requests.js";
import type { NodeHost, RaftError } from "../../src/runtime/index.js";
import { Scheduler, SeededRandom, VirtualDisk } from "../../src/sim/index.js";
import { VirtualNetwork } from "../../src/sim/ports/virtual-network.js";
import { Registers } from "../../src/sim/workloads/registers.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeHarness } from "./node-harness.js";
import { startHost } from "./start-host.js";

/** A node that waits for another initial member, which never starts. */
function memberWithoutPeers(): { readonly host: NodeHost<Registers>; readonly scheduler: Scheduler } {
  const scheduler = new Scheduler();
  const random = new SeededRandom(1);
  const network = new VirtualNetwork({ scheduler, random });
  const options = {
    id: "a",
    cluster: [
      { name: "a", address: "a:1" },
      { name: "b", address: "b:1" },
    ],
    directory: "a",
    stateMachine: () => new Registers(),
  };
  const disk = new VirtualDisk({ scheduler, random, location: "/a" });
  let opened = false;
  const { host } = startHost({ scheduler, network, random, disk, address: "a:1" }, options, (error) => {
    expect(error).toBeNull();
    opened = true;
  });
  scheduler.runUntil(() => opened, 1_000_000);
  expect(opened).toBe(true);
  return { host, scheduler };
}

test("commands and reads time out on a node that is waiting for the initial members", () => {
  const { host, scheduler } = memberWithoutPeers();
  const settled: string[] = [];
  const note = (what: string) => (error: RaftError | null) => settled.push(`${what}: ${error?.code} ${error?.outcome}`);
  submitProposal(host, new Uint8Array(1), 300, note("write"));
  submitRead(host, "linearizable", 400, note("read"));
  submitRead(host, { atLeast: 1 }, 500, note("at least"));
  scheduler.runUntil(() => false, 250_000);
  expect(settled).toEqual([]);
  scheduler.runUntil(() => false, 300_000);
  expect(settled).toEqual(["write: timeout not-executed", "read: timeout not-executed", "at least: timeout not-executed"]);
  expect(host.status()).toMatchObject({ state: "founding", pendingProposals: 0, pendingReads: 0 });
});

test("a restarted node uses higher request IDs, so a late response to an old request matches nothing", () => {
  const disk = new BytesDisk();
  const numbers: number[] = [];
  for (let life = 1; life <= 3; life += 1) {
    const harness = new NodeHarness(disk, ["a", "b", "c"]);
    harness.found();
    harness.hears("b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    for (const value of [1, 2]) {
      harness.propose(value);
      harness.clock.run();
    }
    numbers.push(...harness.said("ProposeRequest").map((message) => (message.type === "ProposeRequest" ? message.requestId : 0)));
    harness.close();
  }
  expect(numbers.length).toBe(6);
  expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
});

test("a command is copied, so its buffer can be reused, and the machine gets plain bytes as on the followers", () => {
  const shown: Uint8Array[] = [];
  class Noting extends ListMachine {
    override apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
      shown.push(...entries.map(({ data }) => data));
      return super.apply(entries);
    }
  }
  const harness = new NodeHarness(new BytesDisk(), ["a"], { stateMachine: () => new Noting() });
  harness.lead();
  // Small commands share a buffer, and large ones get their own.
  for (const size of [3, 100_000]) {
    const buffer = Buffer.alloc(size, 1);
    submitProposal(harness.host, buffer, undefined, () => undefined);
    buffer.fill(9);
    harness.clock.run();
    expect(shown.at(-1)?.constructor.name).toBe("Uint8Array");
    expect(shown.at(-1)).toEqual(new Uint8Array(size).fill(1));
  }
});

test("a timeout does not scan all of ten thousand pending requests", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  harness.found();
  const { proposals } = harness.host;
  let checks = 0;
  const expire = proposals.expire.bind(proposals);
  proposals.expire = (now) => {
    checks += 1;
    expire(now);
  };
  const reported: string[] = [];
  for (let index = 0; index < 10_000; index += 1)
    submitProposal(harness.host, new Uint8Array(1), 50 + index / 1000, (error) => reported.push(error?.code ?? "done"));
  harness.clock.run();
  harness.clock.advance(70);
  expect(reported).toEqual(reported.map(() => "timeout"));
  expect([reported.length, proposals.count]).toEqual([10_000, 0]);
  expect(checks).toBeLessThan(100);
});

test("a long-lived signal retains no listeners for settled requests, even those that were rejected at once", async () => {
  const harness = new NodeHarness(new BytesDisk());
  harness.lead();
  harness.clock.run();
  const listeners = new Set<() => void>();
  const signal = {
    aborted: false,
    addEventListener: (_type: "abort", listener: () => void) => void listeners.add(listener),
    removeEventListener: (_type: "abort", listener: () => void) => void listeners.delete(listener),
  };
  const face = createNodeApi(harness.host);
  const asked = [
    face.transferLeadership({ signal }),
    face.membership.remove("a", { signal }),
    face.membership.cancel({ signal }),
    face.read(({ values }) => values, { signal, consistency: "stale" }),
    face.read(({ values }) => values, { signal }),
    face.propose(new Uint8Array(1), { signal }),
  ];
  harness.clock.run();
  await Promise.allSettled(asked);
  expect(listeners.size).toBe(0);
});

test("a command's timeout starts when it is proposed, however long the program has been busy", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  harness.found();
  const reported: string[] = [];
  harness.propose(1);
  harness.clock.work(2000);
  submitProposal(harness.host, Uint8Array.of(2), 1000, (error) => reported.push(error?.code ?? "done"));
  harness.clock.run();
  harness.clock.advance(900);
  expect(reported).toEqual([]);
  harness.clock.advance(200);
  expect(reported).toEqual(["timeout"]);
});
