/** Snapshots with valid checksums but invalid content. The reader must validate every field of the format. */

import { crc32c } from "@quorate/raft/runtime";
import { describe, expect, it } from "vitest";
import { WireWriter } from "../../src/protocol/index.js";
import { KvMachine, SnapshotError, SUPPORTED_FEATURE_VERSION } from "../../src/store/index.js";
import { bytes, OPEN, rangeRequest, readRange } from "./harness.js";

interface Parts {
  magic?: string;
  format?: number;
  current?: number;
  compacted?: number;
  members?: readonly Uint8Array[];
  /** Id and time to live. */
  leases?: readonly (readonly [number, number])[];
  records?: readonly { kind?: number; revision: number; sub?: number; body: Uint8Array }[];
  count?: number;
  tail?: string;
}

/** mvccpb.KeyValue of key "k". */
function body(create: number, mod: number, version: number, value = "v"): Uint8Array {
  const writer = new WireWriter();
  writer.bytesField(1, bytes("k"));
  writer.int64Field(2, create);
  writer.int64Field(3, mod);
  writer.int64Field(4, version);
  writer.bytesField(5, bytes(value));
  return writer.finish();
}

const TOMBSTONE = body(0, 0, 0, "");

function snapshot(parts: Parts): Uint8Array {
  const writer = new WireWriter();
  writer.uint32(0);
  writer.raw(bytes(parts.magic ?? "quorate-kv"));
  writer.byte(parts.format ?? 1);
  writer.uint64(parts.current ?? 9);
  writer.uint64((parts.compacted ?? -1) + 1);
  writer.uint32(parts.members?.length ?? 0);
  for (const member of parts.members ?? []) {
    writer.uint32(member.length);
    writer.raw(member);
  }
  for (const [id, ttl] of parts.leases ?? []) {
    writer.byte(3);
    for (const number of [id, ttl, 1]) writer.uint64(number);
  }
  for (const record of parts.records ?? []) {
    writer.byte(record.kind ?? 1);
    writer.uint64(record.revision);
    writer.uint32(record.sub ?? 0);
    writer.uint32(record.body.length);
    writer.raw(record.body);
  }
  writer.byte(255);
  writer.uint64(parts.count ?? parts.records?.length ?? 0);
  writer.raw(bytes(parts.tail ?? ""));
  const chunk = new WireWriter();
  chunk.uint32(crc32c(writer.finish()));
  chunk.raw(writer.finish());
  return chunk.finish();
}

function restored(parts: Parts): KvMachine {
  const machine = new KvMachine();
  machine.restore(snapshot(parts), true);
  return machine;
}

describe("the snapshot format", () => {
  it("restores a snapshot that the test builds from the specification", () => {
    const machine = restored({
      records: [
        { revision: 2, body: body(2, 2, 1) },
        { revision: 3, sub: 1, body: body(2, 3, 2) },
        { kind: 2, revision: 5, body: TOMBSTONE },
      ],
    });
    expect(machine.currentRevision).toBe(9);
    const at = (revision: number): unknown => {
      const result = readRange(machine, rangeRequest({ key: "\0", rangeEnd: OPEN, revision }));
      return result.ok ? result.response.kvs.map((each) => each.modRevision) : result.fault.code;
    };
    expect([1, 2, 3, 4, 5].map(at)).toEqual([[], [2], [3], [3], []]);
  });

  it("has leases from format 2 on", () => {
    const { leases } = restored({ format: 2, leases: [[7, 60]], records: [{ revision: 2, body: body(2, 2, 1) }] });
    expect(leases.get(7n)).toMatchObject({ id: 7n, ttl: 60, renewedAt: 1 });
  });

  it.each<[string, Parts]>([
    ["leases in format 1", { leases: [[7, 60]] }],
    ["a lease without an id", { format: 2, leases: [[0, 60]] }],
    ["a lease without a TTL", { format: 2, leases: [[7, 0]] }],
    [
      "a duplicate lease",
      {
        format: 2,
        leases: [
          [7, 60],
          [7, 60],
        ],
      },
    ],
    ["a wrong magic string", { magic: "quorate-vk" }],
    ["a newer format", { format: SUPPORTED_FEATURE_VERSION + 1 }],
    ["format zero", { format: 0 }],
    ["revision zero", { current: 0 }],
    ["a compacted revision in the future", { compacted: 10 }],
    ["a revision beyond the safe integers", { current: 2 ** 60 }],
    ["a malformed member", { members: [bytes("\xff\xff")] }],
    ["a record of unknown kind", { records: [{ kind: 3, revision: 2, body: body(2, 2, 1) }] }],
    ["a record from the future", { records: [{ revision: 10, body: body(10, 10, 1) }] }],
    ["records out of order", { records: [2, 2].map((revision) => ({ revision, body: body(2, 2, 1) })) }],
    ["a record whose revision contradicts its body", { records: [{ revision: 3, body: body(2, 2, 1) }] }],
    ["a key with version zero", { records: [{ revision: 2, body: body(2, 2, 0) }] }],
    ["a version created later than it was written", { records: [{ revision: 2, body: body(3, 2, 1) }] }],
    ["a tombstone with a value", { records: [{ kind: 2, revision: 2, body: body(0, 0, 0) }] }],
    ["a malformed record", { records: [{ revision: 2, body: bytes("\x0a\x05k") }] }],
    ["a record without a key", { records: [{ revision: 2, body: bytes("\x10\x02\x18\x02\x20\x01") }] }],
    ["a record whose key comes last", { records: [{ revision: 2, body: bytes("\x10\x02\x18\x02\x20\x01\x0a\x01k") }] }],
    ["a record with two keys", { records: [{ revision: 2, body: bytes("\x0a\x01j\x0a\x01k\x10\x02\x18\x02\x20\x01") }] }],
    ["a wrong record count", { count: 1 }],
    ["trailing bytes", { tail: "x" }],
  ])("refuses %s", (_what, parts) => {
    expect(() => restored(parts)).toThrow(SnapshotError);
  });

  it("names an unknown format in its error", () => {
    expect(() => restored({ format: 7 })).toThrow(/format 7/);
  });
});
