/** What a program's own driver may pass to the core, unlike the built-in runtime. */
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { TABLE } from "../../src/core/handlers.js";
import { checkOptions, type Message } from "../../src/core/index.js";
import { isMessage } from "../../src/core/message-shape.js";
import { message } from "./any-message.js";
import {
  append,
  becomeLeader,
  command,
  hears,
  messagesOf,
  settle,
  snapshotAt,
  startCore,
  startFollower,
  startLeader,
} from "./one-core.js";

const SAMPLES = await fc.sample(message, { seed: 1, numRuns: 300 });
const APPEND = { type: "AppendEntries", term: 1, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 1, leases: false } as const;
const throughJson = <T>(value: T): T => JSON.parse(JSON.stringify(value)) as T;

/** Yields copies of a value in which one part, at any depth, is missing or has the wrong type. */
function* mangled(value: unknown): Iterable<unknown> {
  yield* typeof value === "boolean" ? [String(value)] : [undefined, {}];
  if (typeof value === "number") yield* [String(value), BigInt(value)];
  if (value instanceof Uint8Array) yield* [throughJson(value), [...value], Uint16Array.from(value)];
  else if (typeof value === "object" && value !== null)
    for (const [key, part] of Object.entries(value))
      for (const wrong of mangled(part)) yield Object.assign(Array.isArray(value) ? [] : {}, value, { [key]: wrong });
}

test("a message of any type passes the check, and makes neither a follower nor a leader throw", () => {
  expect(new Set(SAMPLES.map(({ type }) => type))).toEqual(new Set(Object.keys(TABLE.follower)));
  for (const sample of SAMPLES) {
    expect(isMessage(sample)).toBe(true);
    const leader = startCore();
    becomeLeader(leader);
    for (const raft of [startCore(), leader]) expect(() => hears(raft, "b", { ...sample, term: 1 })).not.toThrow();
  }
});

test("a mangled message causes one event, and nothing else", () => {
  const wrong = [
    ...SAMPLES.flatMap((sample) => [...mangled(sample)]),
    ...["Ping", "constructor"].map((type) => ({ type, term: 1 })),
    ...[-1, 1.5, Number.NaN, 2 ** 53].map((term) => ({ type: "TimeoutNow", term })),
    { ...APPEND, entries: Object.assign([], { length: 1 }) },
    null,
  ];
  const raft = startCore();
  const idle = raft.take();
  for (const each of wrong) raft.receive(0, "b", each as Message);
  const output = raft.take();
  expect({ ...output, events: [] }).toEqual(idle);
  expect(output.events.map((event) => event.type === "messageIgnored" && event.reason)).toEqual(wrong.map(() => "malformed"));
});

test.each([
  ["a Buffer", Buffer.from("x")],
  ["an array from another realm", runInNewContext("Uint8Array.of(1)") as Uint8Array],
])("an entry's data may be %s", (_what, data) => {
  const raft = startCore();
  hears(raft, "b", { ...APPEND, entries: [{ ...command(1, 1), data }] });
  expect(raft.lastApplied).toBe(1);
});

test("a message may have extra fields or a fractional request ID, and may omit a false flag", () => {
  expect(isMessage({ type: "ReadIndexRequest", term: 1, requestId: 0.5, from: "b" })).toBe(true);
  expect(isMessage({ type: "RequestVoteResponse", term: 1 })).toBe(true);
});

test("a core does not start from entries whose bytes went through JSON", () => {
  expect(() => startCore({ entries: [command(1, 1), throughJson(command(2, 1))] })).toThrow(/entries\[1\].*Uint8Array/);
});

test.each([0, 0.25, 0.75])("the fraction %f gives the same election timeout as the equivalent 32 bits", (fraction) => {
  for (const drawn of [fraction, fraction * 2 ** 32])
    expect(startCore({ random: () => drawn }).electionDeadline).toBe((1 + fraction) * 1_000_000);
});

test("a command that followers would ignore is refused before anything is appended or sent", () => {
  const raft = startCore();
  becomeLeader(raft);
  const { lastLogIndex } = raft;
  const commands = [Uint8Array.of(1), "x=1" as never];
  expect(() => raft.propose(0, commands)).toThrow("a command has the type string: encode it as a Uint8Array");
  expect(() => raft.forward(0, 1, commands)).toThrow(TypeError);
  expect([raft.lastLogIndex, raft.failed]).toEqual([lastLogIndex, false]);
});

test.each([{ maxInflightMessages: 0 }, { priority: 101 }, { maxEntryBytes: 1.5 }, { heartbeatIntervalMicros: 500_001 }])(
  "a core does not start with the option %j",
  (options) => {
    expect(() => startCore({ options })).toThrow(Object.entries(options).flat().join(" is "));
  },
);

test("a core does not start with a gap between its snapshot and its log", () => {
  expect(() => startCore({ logStart: { index: 3, term: 0 } })).toThrow("purged <= snapshot: 3 > 0");
});

test.each<Message>([
  { type: "ReadIndexResponse", term: 1, requestId: 1, readIndex: 0 },
  { type: "ReadIndexResponse", term: 1, requestId: 1, readIndex: null },
  { type: "ProposeResponse", term: 1, requestId: 1, firstIndex: 1, entryTerm: 1, refusal: null },
  { type: "ChangeResponse", term: 1, requestId: 1, index: 1, entryTerm: 1, refusal: null },
])("a $type alone is work for the driver", (response) => {
  const raft = startFollower();
  raft.read(0, 1);
  settle(raft);
  expect(raft.hasWork).toBe(false);
  raft.receive(0, "b", response);
  expect(raft.hasWork).toBe(true);
});

test.each(["formerMembersReturn", "addressesMayRepeat", "defersProposals"] as const)("%s is a boolean, 0 or 1", (name) => {
  expect([true, 1, false, 0].map((value) => checkOptions({ [name]: value })[name])).toEqual([1, 1, 0, 0]);
  expect(() => checkOptions({ [name]: 2 })).toThrow(`${name} is 2: it must be true, false, 1 or 0`);
});

test("a numeric option is not a boolean", () => {
  expect(() => checkOptions({ priority: true as never })).toThrow("priority is true: it must be a whole number from 0 to 100");
});

test("with defersProposals, a leader leaves a forwarded proposal to the driver, and a follower refuses it", () => {
  const options = { defersProposals: true };
  const request = { type: "ProposeRequest", term: 1, requestId: 7, entryType: "command", commands: [Uint8Array.of(1)] } as const;
  const raft = startLeader({ options });
  raft.receive(0, "c", request);
  expect([raft.hasWork, raft.lastLogIndex, raft.take().proposeRequests]).toEqual([true, 1, [{ from: "c", request }]]);
  raft.respondToProposal(0, "c", 7, { refusal: "overloaded" });
  expect(raft.take().messages).toMatchObject([{ to: "c", message: { requestId: 7, refusal: "overloaded" } }]);
  expect(messagesOf(hears(startFollower({ options }), "c", request))).toMatchObject([{ refusal: "notLeader" }]);
});

test.each([
  ["follower", startFollower],
  ["leader", startLeader],
])("reports about an unknown peer or a finished transfer have no effect on a %s", (_role, start) => {
  const raft = start();
  const idle = raft.take();
  raft.peerLog(0, "x", 0, false);
  raft.signOfLife(0, "x", "inbound");
  for (const id of ["b", "x"]) raft.snapshotChunkLost(0, id);
  raft.snapshotChunkWritten(0, 3, 1);
  raft.snapshotRejected(0, 3, 1);
  expect(raft.take()).toEqual(idle);
});

test("a follower keeps its leader when it is paused or told to step down", () => {
  const raft = startFollower({ now: 5 });
  raft.reportPause(10, 5);
  raft.stepDown(10, "its disk has stalled");
  expect([raft.leaderId, raft.leaderHeardAt]).toEqual(["b", 5]);
});

test("a core that has failed refuses every request", () => {
  const raft = startLeader();
  raft.applied(0, 99);
  for (const outcome of [raft.propose(0, []), raft.changeMembership(0, { kind: "cancel" }), raft.transferLeadership(0, "b")])
    expect(outcome).toEqual({ refusal: "notLeader" });
  expect([raft.leaseHolds(0), raft.forward(0, 1, []), raft.snapshotInstalled(0, snapshotAt(9, 1))]).toEqual([
    false,
    false,
    false,
  ]);
});

test("an error in the driver's own function reaches the driver, and is no invariant violation", () => {
  let random = (): number => 0;
  const raft = startCore({ random: () => random() });
  random = () => {
    throw new Error("no entropy");
  };
  expect(() => raft.campaign(0)).toThrow("no entropy");
});

test("the size of the log includes the entries that it started with", () => {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [command(1, 1, "abc")] });
  hears(raft, "b", append(1, [1, 1], [command(2, 1, "de")]));
  expect([raft.logBytes, raft.bytesAt(2)]).toEqual([5, 2]);
});
