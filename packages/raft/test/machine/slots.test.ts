/** Commands share entries, and each caller still gets its own outcome. The simulator checks every slot under faults. */
import { describe, expect, test } from "vitest";
import { CommandError, defineMachine, Rejection, type Session } from "../../src/index.js";
import { backgroundOf } from "../../src/machine/api/timing.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { encodeRefusal } from "../../src/machine/values/messages.js";
import { SizeMeter } from "../../src/machine/values/size-meter.js";
import { prepareCall } from "../../src/machine/values/typed-call.js";
import { slotsIn } from "../../src/machine/versioned/batch-entry.js";
import { decodeEffects, encodeEffects } from "../../src/machine/versioned/entries.js";
import { PLAIN_SLOT } from "../../src/runtime/api/executor.js";
import type { TypedCall } from "../../src/runtime/api/typed-call.js";
import { MachineRunner } from "../../src/runtime/group/machine/machine-runner.js";
import { Proposal } from "../../src/runtime/group/proposals/proposal.js";
import { Proposals } from "../../src/runtime/group/proposals/proposals.js";
import { refuseProposal, submitProposal, submitSessionRequest } from "../../src/runtime/group/requests.js";
import { encodeSessionRequest } from "../../src/runtime/group/session-table/request.js";
import { createTestCluster, type TestClusterOptions } from "../../src/testing.js";
import { sessionEntry } from "../runtime/group/sessions/table-script.js";
import { type VirtualNode, VirtualNodes } from "../runtime/virtual-nodes.js";
import { LocalLeader, restored } from "./local.js";

const shop = defineMachine({
  version: 1,
  initial: { sold: 0, notes: [] as unknown[] },
  commands: {
    sell(state, count: number) {
      if (count % 7 === 0) throw new Rejection("sold out", { count });
      if (count % 11 === 0) throw new Error("a bug");
      return { count, sold: ++state.sold };
    },
    note: (state, note: unknown) => state.notes.push(note),
    take(state, list: number[]) {
      const first = list.shift();
      // A proxy cannot be cloned, so the command is called again.
      return structuredClone(state).sold + (first ?? 0);
    },
    soldOnlyOnce: (state) => (state.sold === 0 ? "first" : undefined),
  },
});

/** The nodes of a test cluster are wrappers, whose commands share no entries. */
async function open(nodeOptions: TestClusterOptions["nodeOptions"] = {}) {
  const cluster = await createTestCluster(shop, { nodeOptions });
  await cluster.settle();
  const wrapper = await cluster.leader();
  const [leader, follower] = [wrapper, cluster.nodes.find((node) => node !== wrapper)].map(
    (node) => backgroundOf(node as object).node,
  );
  async function all<Result>(calls: readonly Promise<Result>[]): Promise<(Result | Error)[]> {
    let results: (Result | Error)[] | null = null;
    void Promise.all(calls.map((call) => call.catch((error: Error) => error))).then((values) => (results = values));
    await cluster.until(() => results !== null);
    return results as never;
  }
  const commandsByEntry = (from: number) =>
    cluster.log(wrapper).flatMap(({ index, data }) => (index > from ? [slotsIn(data) || 1] : []));
  return { cluster, wrapper, leader: leader as typeof wrapper, follower: follower as typeof wrapper, all, commandsByEntry };
}

const typedCall = (name: string) => prepareCall(defaultCodec, name, [], new SizeMeter(defaultCodec, 100)) as TypedCall;
const range = (length: number): number[] => Array.from({ length }, (_, index) => index + 1);

test.each([
  ["leader", false],
  ["leader", true],
  ["follower", false],
  ["follower", true],
] as const)("callers on the %s get their own results, rejections and errors (session: %s)", async (role, hasSession) => {
  const { cluster, all, commandsByEntry, ...nodes } = await open({ maxSessionRequests: 1000 });
  await using _ = cluster;
  const [session] = hasSession ? await all([nodes[role].openSession()]) : [];
  const client = shop.client(nodes[role], session === undefined ? {} : { session: session as never });
  const from = nodes.leader.status().lastApplied;
  const outcomes = await all(range(700).map((count) => client.sell(count)));
  let sold = 0;
  for (const [position, outcome] of outcomes.entries()) {
    const count = position + 1;
    if (count % 7 === 0) expect(outcome).toMatchObject({ name: "Rejection", details: { count } });
    else if (count % 11 === 0) expect(outcome).toBeInstanceOf(CommandError);
    else expect(outcome).toEqual({ count, sold: ++sold });
  }
  expect(Math.max(...commandsByEntry(from))).toBe(256);
  expect(commandsByEntry(from).length).toBeLessThan(20);
});

test.each(["leader", "follower"] as const)("no two callers on the %s see the same index", async (role) => {
  const { cluster, all, ...nodes } = await open();
  await using _ = cluster;
  const node = nodes[role];
  const sessions = await all(range(3).map(() => node.openSession()));
  expect(new Set(sessions.map((session) => (session as Session).id)).size).toBe(3);
  const { command } = shop.prepare("sell", 1);
  const calls = range(30).flatMap(() => [
    node.propose(command),
    (sessions[0] as Session).propose(command),
    shop.client(node).sell(1),
  ]);
  const indexes = (await all<object>(calls)).flatMap((result) => ("index" in result ? [result.index] : []));
  expect([indexes.length, new Set(indexes).size]).toEqual([60, 60]);
});

test("an entry is closed at 64 KiB, and never exceeds maxEntryBytes", async () => {
  for (const maxEntryBytes of [2048, 1024 * 1024]) {
    const { cluster, wrapper, leader, all } = await open({ maxEntryBytes });
    await using _ = cluster;
    const notes = range(400).map((each) => `${each}${"\u0000é".repeat(each % 200)}${"x".repeat(300)}`);
    expect(await all(notes.map((note) => shop.client(leader).note(note)))).toEqual(range(400));
    const largest = Math.max(...cluster.log(wrapper).map(({ data }) => data.length));
    expect(largest).toBeLessThanOrEqual(Math.min(maxEntryBytes, 6 * 64 * 1024));
    expect(await shop.client(wrapper).read((state) => state.notes)).toEqual(notes);
  }
});

test.each([false, true])("a command that fits only as JSON succeeds (session: %s)", async (hasSession) => {
  const { cluster, wrapper } = await open({ maxEntryBytes: 2048 });
  await using _ = cluster;
  const client = shop.client(wrapper, hasSession ? { session: await wrapper.openSession() } : {});
  const halves = range(400).map(() => 0.5);
  expect(await client.note(halves)).toBe(1);
  expect(decodeEffects(cluster.log(wrapper).at(-1)?.data as Uint8Array)?.records === null).toBe(!hasSession);
  expect(await client.read((state) => state.notes)).toEqual([halves]);
});

describe("a typed call on the leader", () => {
  test("gives each attempt its own arguments, which the caller cannot change", async () => {
    const { cluster, leader, all } = await open();
    await using _ = cluster;
    const list = [1, 2];
    const call = shop.client(leader).take(list);
    list[0] = 9;
    expect(await all([call])).toEqual([1]);
  });

  test("reports too large arguments like any other", async () => {
    const { cluster, leader, all } = await open({ maxEntryBytes: 2048 });
    await using _ = cluster;
    const [error] = await all([shop.client(leader).note(range(100).map(() => undefined))]);
    expect(error).toMatchObject({ code: "tooLarge", outcome: "not-executed" });
  });

  test("forgets the result of a run here once it is forwarded", () => {
    const call = typedCall("soldOnlyOnce");
    new LocalLeader(shop).settle().leader.begin().add(call, PLAIN_SLOT);
    expect(call.result).toBe("first");
    expect([call.encode(), call.result]).toEqual([shop.prepare("soldOnlyOnce").command, undefined]);
  });

  test("logs its result if it has a session, so that a retry on another member gets it", async () => {
    const { cluster, leader, follower, all } = await open();
    await using _ = cluster;
    const [session] = (await all([leader.openSession()])) as [Session];
    const resume = { id: session.id, nextSequence: session.nextSequence };
    expect(await all([shop.client(leader, { session }).sell(1)])).toEqual([{ count: 1, sold: 1 }]);
    const [resumed] = (await all([follower.openSession({ resume })])) as [Session];
    expect(await all([shop.client(follower, { session: resumed }).sell(1)])).toEqual([{ count: 1, sold: 1 }]);
  });

  test.each([false, true])("is encoded if leadership moves before it runs (session: %s)", async (hasSession) => {
    const { cluster, leader, follower, all } = await open();
    await using _ = cluster;
    const [session] = hasSession ? await all([leader.openSession()]) : [];
    const call = shop.client(leader, session === undefined ? {} : { session: session as Session }).sell(1);
    const { id } = follower.status();
    expect(await all<unknown>([call, leader.transferLeadership({ to: id })])).toEqual([{ count: 1, sold: 1 }, id]);
    expect(cluster.messages("ProposeRequest").length).toBe(1);
  });
});

describe("limits count commands", () => {
  test("snapshotLogEntries and trailingEntries", async () => {
    const { cluster, wrapper, leader, all, commandsByEntry } = await open({ snapshotLogEntries: 500, trailingEntries: 100 });
    await using _ = cluster;
    for (const _round of range(12)) await all(range(50).map(() => shop.client(leader).sell(1)));
    await cluster.settle();
    expect(wrapper.status().snapshotIndex).toBeGreaterThan(0);
    expect(commandsByEntry(0)).toEqual([50, 50, 50, 50]);
  });
});

test.each([
  ["is down", null],
  ["holds back a migration", { version: 2, allowed: 1 }],
])("commands share entries while a member %s", (_, code) => {
  const { leader } = new LocalLeader(shop, shop(), { members: () => [{ name: "b", code }] }).settle();
  expect(leader.begin().hasSlots).toBe(true);
});

describe("on a node", () => {
  const OPEN = { kind: "open", expireAfter: 1e9, maxSessions: 9, maxRequests: 9, maxResultBytes: 99 } as const;
  const sell = shop.prepare("sell", 1).command;
  const sellIn = (session: number) =>
    encodeSessionRequest({ kind: "command", session, sequence: 1, lowestWaiting: 1, command: sell });

  function started(options = {}) {
    const cluster = new VirtualNodes(["a", "b", "c"], { stateMachine: shop as never, ...options });
    const leader = cluster.lead();
    const running = (name = leader) => cluster.node(name).host.running as NonNullable<VirtualNode["host"]["running"]>;
    cluster.until("the state is logged", () => running().raft.lastApplied === 2);
    return { cluster, leader, follower: leader === "a" ? "b" : "a", running };
  }

  test("the commands of a member that expects an entry for each are refused", () => {
    const { cluster, follower, running } = started();
    const outcomes: unknown[] = [];
    const from = running(follower).raft.id;
    running().execution?.add({
      from,
      entryType: "command",
      commands: [sell],
      apart: undefined,
      respond: (each) => outcomes.push(each),
    });
    cluster.until("it has a response", () => outcomes.length > 0);
    expect(outcomes).toEqual([{ refusal: "notLeader" }]);
  });

  test("a command waits for the entry that opens its session", () => {
    const { cluster, leader, running } = started();
    const replies: unknown[] = [];
    const submit = (request: Uint8Array) =>
      submitSessionRequest(
        cluster.node(leader).host,
        request,
        { time: 1e12 },
        (_error, _at, reply) => replies.push(reply?.type),
        "",
      );
    submit(encodeSessionRequest(OPEN));
    cluster.until("the entry is appended", () => running().raft.lastLogIndex === 3);
    submit(sellIn(3));
    cluster.until("both have replies", () => replies.length === 2);
    expect(replies).toEqual(["opened", "result"]);
  });

  test("two sessions never share an ID, even if their requests may share an entry", () => {
    const { cluster, leader } = started();
    const indexes: unknown[] = [];
    for (const _ of range(2))
      submitSessionRequest(
        cluster.node(leader).host,
        encodeSessionRequest(OPEN),
        { time: 1e12 },
        (_error, at) => indexes.push(at?.index),
        "",
        false,
      );
    cluster.until("both have replies", () => indexes.length === 2);
    expect(indexes).toEqual([3, 4]);
  });

  test("a follower's window is free once the shared entry is applied", () => {
    const { cluster, follower, running } = started();
    let done = 0;
    for (const _ of range(10)) submitProposal(cluster.node(follower).host, sell, 5000, () => done++, "", 0, false);
    cluster.until("they are done", () => done === 10);
    expect([running(follower).raft.lastApplied, running(follower).driver.admission.flights.commands]).toEqual([3, 0]);
  });

  test("maxApplyLag counts commands", () => {
    const { cluster, leader, follower, running } = started({ maxApplyLag: 100 });
    running(follower).runner.drop(2);
    for (const _ of range(200)) submitProposal(cluster.node(leader).host, sell, 5000, () => undefined, "", 0, false);
    cluster.until("they are committed", () => running(follower).driver.applyLag > 100);
    expect(running(follower).raft.commitIndex).toBeLessThan(10);
    expect(refuseProposal(cluster.node(follower).host, sell, 5000, "")).toMatchObject({ reason: "applyLag" });
  });

  test("a session's request in an entry that fails the base check is not executed, so that it is retried", () => {
    const proposals = new Proposals();
    const errors: unknown[] = [];
    const proposal = new Proposal({
      entryType: "session",
      caller: "",
      command: sellIn(1),
      since: { time: 0 },
      timeout: 1,
      settle: (error) => errors.push(error),
    });
    proposals.add(proposal);
    proposals.placed(proposals.takeWaiting(1, 1), 5, 1, [1]);
    proposals.applied(5, 1, encodeRefusal("notLeader", "discarded"));
    expect(errors).toMatchObject([{ code: "notLeader", outcome: "not-executed" }]);
  });

  test("a session entry sees the slots before it, however the entries are grouped", () => {
    const leader = new LocalLeader(shop).settle();
    const runner = new MachineRunner(restored(shop, leader.machine));
    const batch = leader.leader.begin();
    batch.add(null, { ...PLAIN_SLOT, session: { ledFor: 0, request: encodeSessionRequest(OPEN), decision: "respond" } });
    const opening = {
      index: 1,
      term: 1,
      type: "command",
      data: batch.take().entries[0] as Uint8Array,
      checksum: undefined,
    } as const;
    const replies: unknown[] = [];
    runner.apply([opening, sessionEntry(2, 1, 5, { kind: "keepAlive", session: 1 })], (...outcome) =>
      replies.push(outcome[3]?.type),
    );
    expect(replies).toEqual([undefined, "opened"]);
  });
});

test("the changes of a migration are not mistaken for slots", () => {
  const empty = new Uint8Array(0);
  const effects = { name: empty, result: empty, changes: new Uint8Array(0x2004), steps: [] };
  expect(slotsIn(encodeEffects({ base: 1, stamp: 2 }, effects))).toBe(0);
});
