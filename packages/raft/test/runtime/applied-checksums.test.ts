/** Members compare checksums of their applied entries block by block, and report where two logs first differ. */

import { describe, expect, test } from "vitest";
import type { Entry } from "../../src/core/index.js";
import { AppliedChecksums, BLOCK_ENTRIES } from "../../src/runtime/group/divergence/applied-checksums.js";
import type { ProcessResources } from "../../src/runtime/process/process-resources.js";
import { PROTOCOL_VERSION } from "../../src/runtime/wire/handshake.js";
import { decodePayload, encodeNote } from "../../src/runtime/wire/payload.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { VirtualCluster } from "./log/virtual-cluster.js";

const entry = (index: number, term = 1): Entry => ({
  index,
  term,
  type: "command",
  data: Uint8Array.of(index & 255, index >> 8),
});
const entries = (first: number, last: number): Entry[] =>
  Array.from({ length: last - first + 1 }, (_, index) => entry(first + index));

describe("block checksums", () => {
  test("do not depend on batching, and are omitted for a block whose start is missing", () => {
    const whole = new AppliedChecksums().add(entries(1, 3 * BLOCK_ENTRIES));
    expect(whole.map(({ through }) => through)).toEqual([1, 2, 3].map((block) => block * BLOCK_ENTRIES));
    const single = new AppliedChecksums();
    expect(entries(1, 3 * BLOCK_ENTRIES).flatMap((each) => single.add([each]))).toEqual(whole);
    const late = new AppliedChecksums();
    expect(late.add(entries(10, 2 * BLOCK_ENTRIES))).toEqual([whole[1]]);
    // A snapshot replaced some of the entries.
    const jumped = new AppliedChecksums();
    jumped.add(entries(1, 100));
    expect(jumped.add(entries(200, 2 * BLOCK_ENTRIES))).toEqual([whole[1]]);
  });

  test("depend on each entry's data, term and type", () => {
    const own = new AppliedChecksums();
    const [block] = own.add(entries(1, BLOCK_ENTRIES));
    if (block === undefined) throw new Error("there is no block");
    expect(own.differs(block)).toBe(false);
    expect(own.differs({ ...block, through: 2 * BLOCK_ENTRIES })).toBeNull();
    const changed: Partial<Entry>[] = [{ data: Uint8Array.of(1) }, { term: 2 }, { type: "noop" }];
    for (const change of changed) {
      const others = entries(1, BLOCK_ENTRIES).map((each) => (each.index === 77 ? { ...each, ...change } : each));
      const [other] = new AppliedChecksums().add(others);
      expect(other === undefined ? null : own.differs(other)).toBe(true);
    }
  });

  test("round-trip through the wire format", () => {
    const block = { through: 512, checksum: 0xfffffff1 };
    expect(decodePayload(encodeNote(3, { kind: "appliedBlock", block }))).toEqual({
      ok: true,
      kind: "appliedBlock",
      group: 3,
      block,
    });
  });
});

test("a leader reports once where a follower first diverges, and does not report followers that agree", () => {
  const names = ["a", "b", "c"];
  const cluster = new VirtualCluster(names);
  for (const name of names) cluster.start(name, new BytesDisk());
  const leader = cluster.untilLeader();
  cluster.write(leader, BLOCK_ENTRIES + 5);
  cluster.untilEqual();
  cluster.run(1000);
  const differences = (): unknown[] => (cluster.events.get(leader) ?? []).filter(({ type }) => type === "appliedDiffers");
  expect(differences()).toEqual([]);
  const hostProcess = cluster.nodes.get(leader)?.host.hostProcess as ProcessResources;
  const hello = { clusterId: new Uint8Array(16), name: "x", incarnation: 1n, boot: 1, founders: [], version: PROTOCOL_VERSION };
  for (const checksum of [1, 2])
    hostProcess.transportEvents.received(
      hello,
      "main",
      encodeNote(0, { kind: "appliedBlock", block: { through: BLOCK_ENTRIES, checksum } }),
    );
  // A block that the node has not fully applied is not compared.
  hostProcess.transportEvents.received(
    { ...hello, name: "y" },
    "main",
    encodeNote(0, { kind: "appliedBlock", block: { through: 2 * BLOCK_ENTRIES, checksum: 1 } }),
  );
  expect(differences()).toEqual([{ type: "appliedDiffers", name: "x", first: 1, last: BLOCK_ENTRIES }]);
});
