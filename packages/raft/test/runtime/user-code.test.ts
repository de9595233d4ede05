/**
 * An exception from a state machine stops the node and fails all pending requests, but never crashes the process. This also holds
 * for calls outside the driver's loop.
 */
import { describe, expect, test } from "vitest";
import type { RaftError } from "../../src/runtime/api/errors.js";
import type { CommittedEntry } from "../../src/runtime/api/state-machine.js";
import { submitProposal, submitRead } from "../../src/runtime/group/requests.js";
import { BytesDisk, flip } from "./log/bytes-disk.js";
import { ListMachine, NodeHarness, POISON } from "./node-harness.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

/** A machine whose snapshots fail on demand. */
class Unfrozen extends ListMachine {
  isBroken = false;

  override snapshot(): Iterable<Uint8Array> {
    if (this.isBroken) throw new Error("too many keys");
    return super.snapshot();
  }
}

test("a machine that cannot be frozen for a backup stops its node, and fails the backup and all pending requests", () => {
  const machine = new Unfrozen();
  const harness = new NodeHarness(new BytesDisk(), ["a"], { stateMachine: () => machine });
  harness.lead();
  harness.propose(1);
  harness.clock.run();
  machine.isBroken = true;
  const reported: string[] = [];
  harness.host.openBackup("2030-01-01T00:00:00Z", (error) => reported.push(`backup: ${error?.message}`));
  submitRead(harness.host, "linearizable", undefined, (error) => reported.push(`read: ${error?.code ?? "answered"}`));
  harness.clock.run();
  expect(harness.host.status()).toMatchObject({ state: "failed", failure: expect.stringContaining("too many keys") });
  expect(reported.sort()).toEqual([expect.stringContaining("backup: "), expect.stringContaining("read: ")]);
});

test("a machine that cannot be frozen to replace a corrupt snapshot stops its node", () => {
  const disk = new BytesDisk();
  const machine = new Unfrozen();
  const harness = new NodeHarness(disk, ["a"], { snapshotLogEntries: 5, stateMachine: () => machine });
  harness.lead();
  const write = (): void => {
    harness.propose(1);
    harness.clock.run();
  };
  harness.until(() => harness.host.status().snapshotIndex >= Math.max(5, harness.host.status().lastApplied), write);
  machine.isBroken = true;
  const path = [...disk.files.keys()].findLast((each) => each.endsWith(".snapshot")) ?? "";
  flip(disk.bytesOf(path), 4096 + 50);
  const reported: string[] = [];
  harness.host.openBackup("2030-01-01T00:00:00Z", (_error, source) => {
    source?.next(() => source.next((error) => reported.push(error?.message ?? "read")));
  });
  harness.clock.run();
  expect(reported).toEqual([expect.stringContaining("take the backup again")]);
  expect(harness.host.status()).toMatchObject({ state: "failed", failure: expect.stringContaining("too many keys") });
});

test("a factory that returns no machine for the leader's snapshot stops its node", () => {
  let isBroken = false;
  const stateMachine = (): Tally => {
    if (isBroken) throw new Error("no memory");
    return new Tally();
  };
  const options = { snapshotLogEntries: 5, trailingEntries: 0 };
  const nodes = new VirtualNodes(["a", "b", "c"], options, (name) => (name === "c" ? { stateMachine, priority: 0 } : {}));
  const leader = nodes.lead();
  nodes.kill("c");
  const writing = nodes.writing(leader);
  nodes.until("twenty writes", () => writing.done() >= 20);
  writing.stop();
  nodes.start("c");
  isBroken = true;
  nodes.until("it has failed", () => nodes.node("c").host.state === "failed");
  expect(nodes.node("c").host.failure).toContain("no memory");
});

/** A machine that returns its whole state in one oversized chunk. */
class OneChunk extends Tally {
  override *snapshot(): Iterable<Uint8Array> {
    yield new Uint8Array(17 * 1024 * 1024);
  }
}

test("an oversized snapshot chunk causes a warning, and the node continues without a snapshot", () => {
  const nodes = new VirtualNodes(["a"], { snapshotLogEntries: 5, stateMachine: () => new OneChunk() });
  nodes.lead();
  const writing = nodes.writing("a");
  nodes.until("twenty writes", () => writing.done() >= 20);
  writing.stop();
  const { events, host } = nodes.node("a");
  expect(host.state).toBe("running");
  expect(host.status()).toMatchObject({ snapshotIndex: 0, firstLogIndex: 1 });
  expect(events).toContainEqual({ type: "warning", message: expect.stringContaining("the limit is 16777216") });
});

/** The outcome that a command's caller receives with this `apply`. */
function heardOf(apply: (this: ListMachine, entries: readonly CommittedEntry[]) => unknown, commands = 1): RaftError | null {
  const stateMachine = (): ListMachine => Object.assign(new ListMachine(), { apply });
  const harness = new NodeHarness(new BytesDisk(), ["a"], { stateMachine });
  harness.lead();
  const received: (RaftError | null)[] = [];
  for (let each = 0; each < commands; each += 1)
    submitProposal(harness.host, Uint8Array.of(7, 8, 9), undefined, (error) => received.push(error));
  harness.clock.run();
  expect(harness.host.status().state).toBe("failed");
  expect(received).toHaveLength(commands);
  expect(harness.host.status().failure).toContain("restart every member");
  return received[0] ?? null;
}

describe("an apply method", () => {
  test("that throws is reported with the log position, the source line and the original error", () => {
    const thrown = new TypeError("no such account");
    const error = heardOf(() => {
      throw thrown;
    });
    expect(error?.cause).toBe(thrown);
    expect(error?.message).toMatch(/threw in apply: TypeError: no such account \(at .*user-code\.test\.ts:\d+/);
    expect(error?.message).toContain("at index 2, a command of 3 bytes");
    expect(error?.message).toContain("No data is lost: fix the program, and restart every member");
  });

  test("that throws in a batch is reported with all commands of the batch", () => {
    const error = heardOf(() => {
      throw new Error("no");
    }, 3);
    expect(error?.message).toContain("in one of the 3 commands from index 2 to 4");
  });

  test.each<[string, unknown, string]>([
    ["a promise", Promise.resolve([]), "apply returned a promise: the node does not await promises"],
    ["nothing", undefined, "apply returned nothing (undefined): it must return an array with a result for each command"],
    ["no array", new Uint8Array(1), "apply returned an object (Uint8Array): it must return an array"],
    ["too few results", [], "apply returned 0 results for 1 commands"],
    ["too many results", [undefined, undefined], "apply returned 2 results for 1 commands"],
    ["a string", ["ok"], 'the string "ok" as the result of command 1 of 1: a result must be a Uint8Array, or undefined'],
    ["a number", [5], "the number 5 as the result of command 1 of 1"],
    ["promises of results", [Promise.resolve()], "a promise as the result of command 1 of 1: the node does not await"],
  ])("that returns %s is reported, and no caller gets it as a result", (_what, returned, message) => {
    expect(heardOf(() => returned)?.message).toContain(message);
  });

  test("that returns rejected promises does not crash the process", async () => {
    const refuse = async (): Promise<never> => {
      throw new Error("not heard by anybody");
    };
    expect(heardOf(refuse)?.message).toContain("apply returned a promise");
    expect(heardOf((entries) => entries.map(refuse), 2)?.message).toContain("a promise as the result of command 1 of 2");
    // An unhandled rejection would be reported, and fail this run.
    await new Promise((resolve) => setTimeout(resolve, 0));
  });

  test("that is faulty fails every start until it is fixed, and then every entry is applied", () => {
    const disk = new BytesDisk();
    const harness = new NodeHarness(disk);
    harness.lead();
    harness.propose(POISON);
    harness.propose(3);
    harness.clock.run();
    expect(harness.host.status().state).toBe("failed");
    const corrected = (): ListMachine =>
      Object.assign(new ListMachine(), {
        apply(this: ListMachine, entries: readonly CommittedEntry[]) {
          this.values.push(...entries.map(({ data }) => data[0] ?? 0));
          return entries.map(() => undefined);
        },
      });
    harness.close();
    const again = new NodeHarness(disk, ["a"], { stateMachine: corrected });
    again.lead();
    expect(again.values).toEqual([POISON, 3]);
  });
});

test.each<[string, unknown, string]>([
  ["a promise", Promise.resolve([]), "snapshot returned a promise"],
  ["nothing", undefined, "snapshot returned nothing (undefined): it must return an array or another iterable"],
  ["texts", ["all"], 'snapshot yielded the string "all" as a chunk: each chunk must be a Uint8Array'],
])("a snapshot of %s stops the node with an explanation", (_what, returned, message) => {
  const stateMachine = (): ListMachine => Object.assign(new ListMachine(), { snapshot: () => returned });
  const harness = new NodeHarness(new BytesDisk(), ["a"], { stateMachine, snapshotLogEntries: 2 });
  harness.lead();
  harness.propose(1);
  harness.propose(2);
  harness.clock.run();
  expect(harness.host.status()).toMatchObject({ state: "failed", failure: expect.stringContaining(message) });
});
