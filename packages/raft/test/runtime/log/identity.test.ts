/** The identity file has two copies. Either one is enough to start, and a node with neither refuses to start (D24, D25). */
import { expect, test } from "vitest";
import { ByteReader } from "../../../src/core/bytes.js";
import { type Identity, readIdentity, writeIdentity } from "../../../src/runtime/process/identity.js";
import { runTask } from "../../../src/runtime/task.js";
import { BytesDisk } from "./bytes-disk.js";
import { OWNER } from "./log-harness.js";

const IDENTITY: Identity = { ...OWNER, boot: 3, founders: [{ name: "b", incarnation: 7n }], joined: null };
const COPY_BYTES = 4096;

function written(identity = IDENTITY): BytesDisk {
  const disk = new BytesDisk();
  runTask(
    () => writeIdentity(disk, identity),
    (error) => expect(error).toBeNull(),
  );
  return disk;
}

/** The identity on the disk, the error message if it is invalid, or null if there is none. */
function found(disk: BytesDisk): Identity | string | null {
  let got: Identity | string | null = "no answer";
  runTask(
    () => readIdentity(disk),
    (error, identity) => {
      got = error?.message ?? identity;
    },
  );
  return got;
}

test("an identity round-trips, and an empty directory has none", () => {
  expect(found(written())).toEqual(IDENTITY);
  expect(found(new BytesDisk())).toBeNull();
});

test("a joined node has its own record among the initial members, with its join index in place of its incarnation once admitted", () => {
  const ended = 14 + 16 + 3 + 8 + 8;
  for (const [takenInAt, own] of [
    [null, OWNER.incarnation],
    [77, 77n],
  ] as const) {
    const identity = { ...IDENTITY, joined: { takenInAt } };
    const disk = written(identity);
    expect(found(disk)).toEqual(identity);
    const records = new ByteReader(disk.bytesOf("identity"), ended, ended + 23);
    expect([records.u8(), records.text(64), records.big64(), records.text(64), records.big64()]).toEqual([2, "a", own, "b", 7n]);
  }
});

test("a corrupt copy of the identity is skipped, and the node does not start if both are corrupt", () => {
  const disk = written();
  const used = 14 + 16 + 2 + 1 + 8 + 8 + 1 + 2 + 1 + 8;
  for (let at = 0; at < used; at += 1) {
    const bad = disk.copy();
    for (const copy of [0, COPY_BYTES]) {
      const one = disk.copy();
      one.bytesOf("identity")[copy + at] = (one.bytesOf("identity")[copy + at] ?? 0) ^ 1;
      expect(found(one), `byte ${at} of the copy at ${copy}`).toEqual(IDENTITY);
      bad.bytesOf("identity")[copy + at] = (bad.bytesOf("identity")[copy + at] ?? 0) ^ 1;
    }
    expect(found(bad), `byte ${at} of both`).toMatch(/damaged in both copies|has format/);
  }
});

test("the identity is replaced atomically: its content is synced, the file is renamed, and the directory is synced", () => {
  const disk = written();
  disk.operations.length = 0;
  runTask(
    () => writeIdentity(disk, { ...IDENTITY, boot: 4 }),
    (error) => expect(error).toBeNull(),
  );
  expect(disk.operations.map(({ kind, path }) => `${kind} ${path}`)).toEqual([
    "open identity.tmp",
    "write identity.tmp",
    "sync identity.tmp",
    "rename identity",
    "syncDirectory ",
  ]);
  expect(found(disk)).toEqual({ ...IDENTITY, boot: 4 });
});

test("an identity in another format is rejected with a remedy", () => {
  const disk = written();
  for (const copy of [0, COPY_BYTES]) disk.bytesOf("identity")[copy + 4] = 9;
  expect(found(disk)).toMatch(/has format 9, but this version supports formats up to 5: start it with the version that wrote it/);
});
