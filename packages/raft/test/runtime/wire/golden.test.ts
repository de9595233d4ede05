/**
 * The exact encoding of each kind of payload, unchanged since protocol version 5, so that members of different versions stay
 * compatible. Add cases, but never change existing ones.
 */
import { expect, test } from "vitest";
import type { Message } from "../../../src/core/index.js";
import type { MembershipChange } from "../../../src/core/membership/membership-change.js";
import { encodeMessage } from "../../../src/runtime/wire/messages.js";
import { decodePayload, encodeNote } from "../../../src/runtime/wire/payload.js";

const data = (...bytes: number[]): Uint8Array => Uint8Array.from(bytes);
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const term = 7;
const member = { id: "d#00000000000000dd", name: "d", address: "10.0.0.4:7400" };
const change = (asked: MembershipChange, expectedIndex: number | null = null): Message => ({
  type: "ChangeRequest",
  term,
  requestId: 5,
  change: asked,
  expectedIndex,
});

const MESSAGES: readonly (readonly [Message, string])[] = [
  [
    { type: "RequestPreVote", term, proposedTerm: 8, lastLogIndex: 2 ** 33 + 1, lastLogTerm: 6 },
    "01020100000700000000000000080000000000000001000000020000000600000000000000",
  ],
  [{ type: "RequestPreVoteResponse", term, proposedTerm: 8, voteGranted: true }, "02020100000700000000000000080000000000000001"],
  [
    { type: "RequestVote", term, lastLogIndex: 3, lastLogTerm: 6, leadershipTransfer: true },
    "030201000007000000000000000300000000000000060000000000000001",
  ],
  [{ type: "RequestVoteResponse", term, voteGranted: false }, "0402010000070000000000000000"],
  [
    {
      type: "AppendEntries",
      term,
      prevLogIndex: 3,
      prevLogTerm: 6,
      entries: [
        { index: 4, term: 6, type: "command", data: data(1, 2) },
        { index: 5, term: 7, type: "noop", data: data() },
      ],
      leaderCommit: 2,
      leases: true,
    },
    "05020100000700000000000000030000000000000006000000000000000200000000000000010200000006000000000000000102000000010207000000000000000000000000",
  ],
  [
    { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 3, matchIndex: 5, hintIndex: 0, hintTerm: 1 },
    "06020100000700000000000000010300000000000000050000000000000000000000000000000100000000000000",
  ],
  [
    { type: "Heartbeat", term, leaderCommit: 2, readRound: 9, leases: true },
    "070201000007000000000000000200000000000000090000000000000001",
  ],
  [{ type: "HeartbeatResponse", term, readRound: 9, grantsLease: true }, "080201000007000000000000000900000000000000"],
  [{ type: "Quiesce", term, lastLogIndex: 5, lastLogTerm: 7 }, "1702010000070000000000000005000000000000000700000000000000"],
  [
    {
      type: "InstallSnapshot",
      term,
      lastIncludedIndex: 4,
      lastIncludedTerm: 6,
      content: { length: 3, hash: "00112233445566778899aabbccddeeff" },
      offset: 1,
      data: data(9),
      done: true,
    },
    "090201000007000000000000000400000000000000060000000000000001030000000000000000112233445566778899aabbccddeeff0100000000000000010100000009",
  ],
  [
    {
      type: "InstallSnapshot",
      term,
      lastIncludedIndex: 4,
      lastIncludedTerm: 6,
      content: null,
      offset: 1,
      data: data(),
      done: false,
    },
    "09020100000700000000000000040000000000000006000000000000000001000000000000000000000000",
  ],
  [
    { type: "InstallSnapshotResponse", term, lastIncludedIndex: 4, lastIncludedTerm: 6, offset: 1, status: "installed" },
    "0a02010000070000000000000004000000000000000600000000000000010000000000000001",
  ],
  [{ type: "ReadIndexRequest", term, requestId: 5 }, "0b0201000007000000000000000500000000000000"],
  [
    { type: "ReadIndexResponse", term, requestId: 5, readIndex: 4 },
    "0c0201000007000000000000000500000000000000010400000000000000",
  ],
  [
    { type: "ReadIndexResponse", term, requestId: 5, readIndex: null },
    "0c0201000007000000000000000500000000000000000000000000000000",
  ],
  [
    { type: "ProposeRequest", term, requestId: 5, entryType: "command", commands: [data(1), data(2, 3)] },
    "0d0201000007000000000000000500000000000000020000000100000001020000000203",
  ],
  [
    { type: "ProposeRequest", term, requestId: 5, entryType: "session", commands: [data(1)] },
    "160201000007000000000000000500000000000000010000000100000001",
  ],
  [
    { type: "ProposeResponse", term, requestId: 5, firstIndex: 6, entryTerm: 7, refusal: "transferring" },
    "0e02010000070000000000000005000000000000000600000000000000070000000000000004",
  ],
  [
    { type: "ProposeRequest", term, requestId: 5, entryType: "session", commands: [data(1)], apart: [0] },
    "180201000001010000000000000007000000000000000500000000000000010000000100000001",
  ],
  [
    { type: "ProposeResponse", term, requestId: 5, firstIndex: 6, entryTerm: 7, refusal: null, counts: [2, 1] },
    "1902010000070000000000000005000000000000000600000000000000070000000000000000020000000200000001000000",
  ],
  [{ type: "TimeoutNow", term }, "0f020100000700000000000000"],
  [{ type: "TransferRequest", term, requestId: 5, target: null }, "1402010000070000000000000005000000000000000000"],
  [
    { type: "TransferRequest", term, requestId: 5, target: "b#00000000000000bb" },
    "1402010000070000000000000005000000000000001200622330303030303030303030303030306262",
  ],
  [{ type: "TransferResponse", term, requestId: 5, refusal: "noTarget" }, "15020100000700000000000000050000000000000007"],
  [
    change(
      {
        kind: "members",
        add: [member],
        addLearners: [],
        promote: ["b#00000000000000bb"],
        demote: [],
        remove: ["c#00000000000000cc"],
      },
      4,
    ),
    "100201000007000000000000000500000000000000010400000000000000000112006423303030303030303030303030303064640100640d0031302e302e302e343a373430300001120062233030303030303030303030303030626200011200632330303030303030303030303030306363",
  ],
  [change({ kind: "cancel" }), "10020100000700000000000000050000000000000000000000000000000001"],
  [
    change({ kind: "identify", from: "?d", to: member.id, name: "d" }),
    "1002010000070000000000000005000000000000000000000000000000000202003f641200642330303030303030303030303030306464010064",
  ],
  [
    change({ kind: "readdress", id: member.id, address: member.address }),
    "1002010000070000000000000005000000000000000000000000000000000312006423303030303030303030303030303064640d0031302e302e302e343a37343030",
  ],
  [change({ kind: "leases", on: true }), "1002010000070000000000000005000000000000000000000000000000000401"],
  [
    { type: "ChangeResponse", term, requestId: 5, index: 6, entryTerm: 7, refusal: "votersNotReady" },
    "110201000007000000000000000500000000000000060000000000000007000000000000000e",
  ],
  [
    { type: "EntryStatusRequest", term, requestId: 5, durableIndex: 3, index: 4, entryTerm: 6 },
    "120201000007000000000000000500000000000000030000000000000004000000000000000600000000000000",
  ],
  [
    {
      type: "EntryStatusResponse",
      term,
      requestId: 5,
      index: 4,
      entryTerm: 6,
      status: "have",
      leading: true,
      lastLogIndex: 9,
      entry: { index: 4, term: 6, type: "session", data: data(1) },
    },
    "130201000007000000000000000500000000000000040000000000000006000000000000000001090000000000000001030100000001",
  ],
  [
    {
      type: "EntryStatusResponse",
      term,
      requestId: 5,
      index: 4,
      entryTerm: 6,
      status: "haveFaulty",
      leading: false,
      lastLogIndex: 9,
      entry: null,
    },
    "130201000007000000000000000500000000000000040000000000000006000000000000000200090000000000000000",
  ],
];

const NOTES: readonly (readonly [string, Uint8Array, string])[] = [
  [
    "peerLog",
    encodeNote(2, { kind: "peerLog", peerLog: { lastIndex: 7, lastTerm: 3, recovering: true, priority: 9, wasMember: false } }),
    "400200000007000000000000000300000000000000010900",
  ],
  [
    "founding",
    encodeNote(0, {
      kind: "founding",
      notice: {
        founded: true,
        records: [
          { name: "a", incarnation: 2n ** 64n - 1n },
          { name: "ö", incarnation: 0n },
        ],
      },
    }),
    "41000000000102010061ffffffffffffffff0200c3b60000000000000000",
  ],
  ["notAMember", encodeNote(2, { kind: "notAMember", configurationIndex: 5 }), "42020000000500000000000000"],
  ["address", encodeNote(0, { kind: "address", address: "10.0.0.4:7400" }), "43000000000d0031302e302e302e343a37343030"],
  [
    "appliedBlock",
    encodeNote(2, { kind: "appliedBlock", block: { through: 4096, checksum: 0xfedcba98 } }),
    "4402000000001000000000000098badcfe",
  ],
  ["alive", encodeNote(0, { kind: "alive" }), "4500000000"],
  ["echo", encodeNote(0, { kind: "echo", sentAt: 2, handledThrough: 1 }), "510000000002000000000000000100000000000000"],
  [
    "routedCall",
    encodeNote(0, {
      kind: "routedCall",
      requestId: 1,
      timeout: 2,
      request: { group: 3, operation: "query", caller: "c", seen: { index: 4, digest: "d" }, message: Uint8Array.of(5) },
    }),
    "5a0000000001000000000000000200000000000000030000000101000000630104000000000000000100640100000005",
  ],
  [
    "routedReply",
    encodeNote(0, {
      kind: "routedReply",
      requestId: 1,
      leader: "a",
      error: { code: "c", reason: "", message: "m", outcome: "unknown", retry: "elsewhere" },
      result: { index: 2, term: 3, result: Uint8Array.of(4) },
    }),
    "5b000000000100000000000000010061010100630000010000006d020101020000000000000003000000000000000100000004",
  ],
  ["closing", encodeNote(0, { kind: "closing" }), "5c00000000"],
  ["closingAcknowledged", encodeNote(0, { kind: "closingAcknowledged" }), "5d00000000"],
  ["noSuchGroup", encodeNote(2, { kind: "noSuchGroup" }), "4602000000"],
  [
    "moved",
    encodeNote(2, { kind: "moved", moved: { id: member.id, address: member.address } }),
    "470200000012006423303030303030303030303030303064640d0031302e302e302e343a37343030",
  ],
  [
    "results",
    encodeNote(2, { kind: "results", run: { first: 257, checksums: [5, 0x7ffffffd] } }),
    "490200000001010000000000000200000005000000fdffff7f",
  ],
  [
    "mismatches",
    encodeNote(2, {
      kind: "mismatches",
      term: 3,
      mismatches: [{ index: 7, reports: [{ member: "d#1", checksum: 0x7ffffffd }] }],
    }),
    "4a020000000300000000000000010700000000000000010300642331fdffff7f",
  ],
  ["codeVersion", encodeNote(2, { kind: "codeVersion", code: { version: 3, allowed: 2 } }), "48020000000300000002000000"],
  [
    "keyPaths",
    encodeNote(2, { kind: "keyPaths", records: [{ version: 3, paths: "state:n" }] }),
    "59020000000103000000070073746174653a6e",
  ],
  ["kindHistory", encodeNote(0, { kind: "kindHistory", starts: [["a"], []] }), "6700000000020100000001006100000000"],
  [
    "stuckQuery",
    encodeNote(0, { kind: "stuckQuery", requestId: 5, group: "g", object: "o" }),
    "be00000000050000000000000001006701006f",
  ],
  [
    "stuckResponse",
    encodeNote(0, {
      kind: "stuckResponse",
      requestId: 5,
      truncated: true,
      items: [{ name: "g", what: "timer", id: 2, handler: "h", since: 3, attempts: 4, error: "e" }],
    }),
    "bf0000000005000000000000000101000000010067010200000000000000010068030000000000000004000000010065",
  ],
  ["replicaClosing", encodeNote(2, { kind: "replicaClosing" }), "5402000000"],
  [
    "migrationFailed",
    encodeNote(2, { kind: "migrationFailed", failure: { version: 3, message: "no" } }),
    "55020000000300000002006e6f",
  ],
  ["groupsRequest", encodeNote(0, { kind: "groupsRequest", requestId: 5 }), "4b000000000500000000000000"],
  [
    "groupsResponse",
    encodeNote(0, {
      kind: "groupsResponse",
      requestId: 5,
      remaining: 1,
      reports: [{ group: 2, isRunning: true, lastIndex: 7, lastTerm: 3, voters: ["d#1"], votersOutgoing: ["e#2"] }],
    }),
    "4c0000000005000000000000000100000001020000000107000000000000000300000000000000010300642331010300652332",
  ],
  ["runCost", encodeNote(2, { kind: "runCost", mean: 1500, proven: 258 }), "4d02000000dc050000000000000201000000000000"],
];

test.each(MESSAGES)("a message's encoding is stable, and decodes: %o", (message, bytes) => {
  expect(hex(encodeMessage(258, message))).toBe(bytes);
  expect(decodePayload(Buffer.from(bytes, "hex"))).toMatchObject({ ok: true, group: 258, message: { type: message.type } });
});

test.each([255, 256, 70_000])("a forwarded request and its response can list %i commands", (length) => {
  const apart = Array.from({ length }, (_, position) => position);
  const commands = apart.map(() => data(1));
  const counts = apart.map(() => 1);
  for (const message of [
    { type: "ProposeRequest", term, requestId: 5, entryType: "command", commands, apart },
    { type: "ProposeResponse", term, requestId: 5, firstIndex: 6, entryTerm: 7, refusal: null, counts },
  ] satisfies Message[])
    expect(decodePayload(encodeMessage(258, message))).toMatchObject({ ok: true, message });
});

test.each(NOTES)("a runtime message's encoding is stable, and decodes: %s", (kind, note, bytes) => {
  expect(hex(note)).toBe(bytes);
  expect(decodePayload(note)).toMatchObject({ ok: true, kind });
});
