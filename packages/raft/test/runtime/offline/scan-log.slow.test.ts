/** The offline log scan lists a log's entries and reports the lost ones. log/log-reader.slow.test.ts compares it with startup. */
import { describe, expect, test } from "vitest";
import { worstOf } from "../../../src/runtime/log/finding.js";
import { segmentPath } from "../../../src/runtime/log/segment.js";
import { type ScannedLog, scanLog } from "../../../src/runtime/offline/scan-log.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { BytesDisk, flip } from "../log/bytes-disk.js";
import { entry, OWNER, open, state, threeBatches } from "../log/log-harness.js";

const scan = (disk: BytesDisk): ScannedLog => runSync(() => scanLog(disk, OWNER, () => true));

const indexes = ({ log }: ScannedLog): string =>
  log.entries.map(({ index, term, type }) => `${index}:${term}${type === null ? "?" : ""}`).join(" ");

describe("an intact log", () => {
  test("yields all entries, the hard state and the bounds, across many restarts and segments", () => {
    const disk = new BytesDisk();
    for (let life = 0; life < 6; life += 1) {
      const log = open(disk);
      for (let batch = 0; batch < 5; batch += 1) {
        const index = life * 5 + batch + 1;
        log.append(state(life + 1, "a#0", index - 1), [entry(index, life + 1, new Uint8Array(9000).fill(batch))]);
      }
    }
    const scanned = scan(disk);
    expect(worstOf(scanned.findings)).toBe("note");
    const opened = open(disk);
    expect(scanned.log.hardState).toEqual(opened.found.hardState);
    expect(scanned.log.entries.map(({ index, term, data }) => ({ index, term, type: "command", data }))).toEqual(
      opened.found.entries,
    );
    expect(scanned.segments.length).toBeGreaterThan(6);
  });

  test("reflects replaced entries and a log reset", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    log.append(state(1), [entry(1, 1), entry(2, 1), entry(3, 1)]);
    log.append(state(2, "b#1", 1), [entry(2, 2)]);
    expect(indexes(scan(disk))).toBe("1:1 2:2");
    log.append(state(3), [], { position: { index: 9, term: 3 }, keepSuffix: false });
    log.append(state(3), [entry(10, 3), entry(11, 3)]);
    log.append(state(3), [], { position: { index: 10, term: 3 }, keepSuffix: true });
    const scanned = scan(disk);
    expect([indexes(scanned), scanned.log.start, scanned.log.last]).toEqual([
      "11:3",
      { index: 10, term: 3 },
      { index: 11, term: 3 },
    ]);
    expect(worstOf(scanned.findings)).toBe("note");
  });
});

describe("the scan reports what is lost, and continues after it", () => {
  const { disk, path, ends } = threeBatches();
  const [, first = 0] = ends;
  const at = (text: string): number => Buffer.from(disk.bytesOf(path)).indexOf(text);

  test("an entry with corrupt content is identified by its index and term, and later entries are kept", () => {
    const copy = disk.copy();
    flip(copy.bytesOf(path), at("entry 2 of term 1"), 1);
    const { findings, ...scanned } = scan(copy);
    expect(findings).toHaveLength(1);
    expect(findings[0]).toMatchObject({ degree: "damage", lost: [{ index: 2, term: 1 }] });
    expect(findings[0]?.what).toMatch(/^its content cannot be read; .*it was synced: this is corruption, not a torn/);
    expect(indexes({ ...scanned, findings })).toBe("1:1 2:1? 3:1 4:2 5:2");
    expect(scanned.log.hardState).toEqual(state(2, "b#1", 2));
    expect(scanned.endIsLost).toBe(false);
  });

  test("a destroyed batch is reported as a gap", () => {
    const copy = disk.copy();
    copy.bytesOf(path).fill(0xee, first, ends[2]);
    const scanned = scan(copy);
    expect(scanned.findings.map(({ what }) => what)).toEqual([
      expect.stringMatching(/^its header cannot be read; .*so it was synced/),
      "entry 3 is missing",
      "entries 1 to 2 may have been overwritten by records that cannot be read",
    ]);
    expect(indexes(scanned)).toBe("1:1 2:1 4:2 5:2");
  });

  test("corruption at the end loses nothing else, because the last batch lists its entries", () => {
    const copy = disk.copy();
    flip(copy.bytesOf(path), at("entry 4 of term 2"), 1);
    const scanned = scan(copy);
    expect(scanned.findings).toMatchObject([{ degree: "doubtful", lost: [{ index: 4, term: 2 }] }]);
    expect(scanned.endIsLost).toBe(false);
    expect(indexes(scanned)).toBe("1:1 2:1 3:1 4:2? 5:2");
  });

  test("a batch's commit index may refer to unreadable replacements of earlier entries", () => {
    const log = new BytesDisk();
    const opened = open(log);
    opened.append(state(1), [entry(1, 1), entry(2, 1)]);
    opened.append(state(2, "b#1", 2), [entry(2, 2)]);
    opened.append(state(2, "b#1", 2), [entry(3, 2)]);
    const bytes = log.bytesOf(segmentPath(1));
    // Only the first record of the second batch remains.
    const second = Buffer.from(bytes).indexOf("entry 2 of term 2") - 64;
    bytes.fill(0xee, second, second + 64);
    bytes.fill(0xee, 12288, 12288 + 64);
    const scanned = scan(log);
    expect([indexes(scanned), scanned.log.unsure]).toEqual(["1:1 2:1 3:2", { first: 1, last: 2 }]);
  });

  test("an entry that was already lost is not read as empty when its batch is corrupted again", () => {
    const copy = disk.copy();
    flip(copy.bytesOf(path), at("entry 2 of term 1"), 1);
    // Rewrites the log, with a record of what is lost.
    open(copy);
    const anew = copy.bytesOf(segmentPath(3));
    flip(anew, Buffer.from(anew).indexOf("entry 3 of term 1"), 1);
    expect(indexes(scan(copy))).toBe("1:1 2:1? 3:1? 4:2 5:2");
  });

  test("if neither end of the last batch is readable, more entries may be lost", () => {
    const copy = disk.copy();
    copy.bytesOf(path).fill(0xee, ends[2], ends[3]);
    expect([scan(copy).endIsLost, indexes(scan(copy))]).toEqual([true, "1:1 2:1 3:1"]);
  });

  test("two corrupt regions are both reported", () => {
    const copy = disk.copy();
    flip(copy.bytesOf(path), at("entry 1 of term 1"), 1);
    flip(copy.bytesOf(path), at("entry 3 of term 1"), 1);
    expect(scan(copy).findings.map(({ lost }) => lost)).toEqual([[{ index: 1, term: 1 }], [{ index: 3, term: 1 }]]);
    // The same holds if the last batch is damaged too.
    flip(copy.bytesOf(path), at("entry 4 of term 2"), 1);
    const scanned = scan(copy);
    expect(scanned.findings.map(({ lost }) => lost?.map(({ index }) => index))).toEqual([[1], [3], [4]]);
    expect([indexes(scanned), scanned.endIsLost]).toEqual(["1:1? 2:1 3:1? 4:2? 5:2", false]);
  });
});

test("a group that has no readable record may have lost its first entries in an unreadable batch", () => {
  const disk = new BytesDisk();
  const opened = open(disk);
  const bytes = disk.bytesOf(segmentPath(1));
  opened.append(state(1), [entry(1, 1)]);
  const before = bytes.slice();
  const other = opened.log.forGroup(7, { onDurable: () => undefined, onError: () => undefined });
  other.append({ ticket: 1, hardState: state(1), hardStateChanged: true, logStart: null, entries: [entry(1, 1)] });
  const changed = (byte: number, at: number): boolean => byte !== before[at];
  const [first, last] = [bytes.findIndex(changed), bytes.findLastIndex(changed)];
  opened.append(state(1), [entry(2, 1)]);
  expect(scan(disk).logOf(7).endIsLost).toBe(false);
  bytes.fill(0, first, last + 1);
  expect(scan(disk).logOf(7).endIsLost).toBe(true);
});
