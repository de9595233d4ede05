/**
 * Cluster records as the released builds store them. `cluster-records.json` has, for 0.1.0 (`first`) and 0.2.0 (`second`), a
 * log and the snapshot that the release wrote after applying it. Alarms, the announcement and the lease grant were
 * encoded by 0.2.0; 0.1.0 kept the records without interpreting them.
 */
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { alarmCommand, announcementCommand, decodeAttributes, KvMachine } from "../../src/store/index.js";

type Stored = Readonly<Record<"first" | "second", { readonly log: readonly string[]; readonly snapshot: string }>>;

const STORED = JSON.parse(readFileSync(new URL("cluster-records.json", import.meta.url), "utf8")) as Stored;
const fromBase64 = (text = ""): Uint8Array => new Uint8Array(Buffer.from(text, "base64"));

describe.each([
  { release: "first", featureVersion: 1 },
  { release: "second", featureVersion: 2 },
] as const)("the $release release", ({ release, featureVersion }) => {
  const snapshot = fromBase64(STORED[release].snapshot);
  const entries = STORED[release].log.map((command, position) => ({ index: position + 1, term: 1, data: fromBase64(command) }));

  it.each(["log", "snapshot"])("its %s gives typed records, and the same snapshot byte for byte", (source) => {
    const machine = new KvMachine();
    if (source === "log") machine.apply(entries);
    else machine.restore(snapshot, true);
    expect([...machine.members.values()].map(({ name }) => name)).toEqual(["a", "b"]);
    expect(machine.alarms).toEqual([
      { memberId: 0xbn, type: "NOSPACE" },
      { memberId: 0n, type: "CORRUPT" },
    ]);
    expect([...machine.announcements.values()]).toEqual([{ memberId: 0xbn, boot: 4, version: 2 }]);
    expect(machine.featureVersion).toBe(featureVersion);
    expect([...machine.snapshot()]).toEqual([snapshot]);
  });
});

it("alarms are encoded as in the second release", () => {
  const { log } = STORED.second;
  expect(alarmCommand({ memberId: 0xbn, type: "NOSPACE" }, true)).toEqual(fromBase64(log[3]));
  expect(alarmCommand({ memberId: 0n, type: "CORRUPT" }, true)).toEqual(fromBase64(log[4]));
  expect(alarmCommand({ memberId: 0xan, type: "NOSPACE" }, false)).toEqual(fromBase64(log[6]));
});

it("an announcement has the id and first URL that the second release looks for", () => {
  const released = decodeAttributes(fromBase64(STORED.second.log[2]), 1);
  const current = decodeAttributes(announcementCommand({ memberId: 0xbn, boot: 4, version: 3 }), 1);
  expect({ ...current, clientUrls: current.clientUrls.slice(0, 1) }).toEqual(released);
});
