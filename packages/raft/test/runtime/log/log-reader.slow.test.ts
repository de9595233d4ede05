/**
 * Whatever the damage to a log, startup must return what was written or report a loss. The offline tools must agree with startup
 * on the verdict (intact, torn or damaged), the entries, the lost entries and the vote.
 */
import { expect, test } from "vitest";
import type { Index, LogItem, Term } from "../../../src/core/index.js";
import { worstOf } from "../../../src/runtime/log/finding.js";
import type { RecoveredGroup } from "../../../src/runtime/log/group-log.js";
import { openLog } from "../../../src/runtime/log/open-log.js";
import { LogDamage } from "../../../src/runtime/log/recovery.js";
import { type ScannedLog, scanLog } from "../../../src/runtime/offline/scan-log.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { runSync, STOPPED_CLOCK } from "../../sim/crash-points/run-sync.js";
import { damage, live } from "../offline/damaged-histories.js";
import type { BytesDisk } from "./bytes-disk.js";
import { type DamagedLog, damageOf, LOGS, type Log } from "./damaged-logs.js";
import { EMPTY, OWNER, SEGMENT_BYTES } from "./log-harness.js";

type Verdict = "whole" | "torn" | "damaged";

interface Started {
  readonly verdict: Verdict;
  /** Null if the log was refused. */
  readonly found: RecoveredGroup | null;
}

function start(disk: BytesDisk): Started {
  try {
    const opened = runSync(() => openLog({ disk, clock: STOPPED_CLOCK, owner: OWNER, segmentBytes: SEGMENT_BYTES }));
    const verdict = opened.damage.length > 0 ? "damaged" : opened.torn ? "torn" : "whole";
    return { verdict, found: opened.groups.get(0) ?? EMPTY };
  } catch (error) {
    expect(error).toBeInstanceOf(LogDamage);
    return { verdict: "damaged", found: null };
  }
}

const VERDICTS = { note: "whole", torn: "torn", doubtful: "damaged", damage: "damaged" } as const;

const named = (index: Index, term: Term, data: Uint8Array | null): string =>
  `${index}:${term} ${data === null ? "lost" : Buffer.from(data).toString("latin1")}`;

const ofStart = (item: LogItem): string => named(item.index, item.term, item.type === "lost" ? null : item.data);

/** Whether the scan has identified every entry, at least by its index and term. */
const knowsAll = ({ log, endIsLost }: ScannedLog): boolean =>
  log.unsure === null && !endIsLost && log.entries.length === log.last.index - log.start.index;

/** The two acceptable results: everything that was written, or everything but the last write. */
type Truth = readonly [RecoveredGroup, RecoveredGroup];

function truthOf({ disk, path, ends }: Log): Truth {
  const all = start(disk.copy()).found;
  const withoutLast = disk.copy();
  withoutLast.bytesOf(path).fill(0, ends.at(-2));
  const before = start(withoutLast).found;
  if (all === null || before === null) throw new Error("an undamaged log was refused");
  return [all, before];
}

const itemsOf = ({ entries, recovering }: RecoveredGroup): readonly LogItem[] => [...entries, ...(recovering?.remaining ?? [])];

/** Everything returned is correct, and only the last write may be dropped silently. */
function expectTrue(found: RecoveredGroup, verdict: Verdict, truth: Truth, name: string): void {
  const items = itemsOf(found);
  const isAll = found.recovering?.remaining !== null;
  const fits = truth.some((written) => {
    const was = itemsOf(written);
    return (
      found.hardState.currentTerm === written.hardState.currentTerm &&
      found.hardState.votedFor === written.hardState.votedFor &&
      (isAll
        ? found.start.index === written.start.index && items.length === was.length
        : found.start.index <= written.start.index) &&
      items.every((item, position) => {
        const { index, term } = was[position] ?? { index: 0, term: 0 };
        const isLost = verdict === "damaged" && item.type === "lost" && item.index === index && item.term === term;
        return isLost || ofStart(item) === ofStart(was[position] ?? item);
      })
    );
  });
  expect(fits, `${name}: ${items.map(({ index, term, type }) => `${index}:${term} ${type}`).join(", ")}`).toBe(true);
}

/** Compares the scan with startup, and returns their verdict. A null `truth` is not checked. */
function compare({ name, disk }: Pick<DamagedLog, "name" | "disk">, truth: Truth | null = null): Verdict | "refused" {
  const scanned = runSync(() => scanLog(disk, OWNER, () => true));
  // Startup runs second, because it changes the disk.
  const { verdict, found } = start(disk);
  expect(VERDICTS[worstOf(scanned.findings)], name).toBe(verdict);
  if (found === null) return "refused";
  if (truth !== null) expectTrue(found, verdict, truth, name);
  const { log } = scanned;
  const { currentTerm, votedFor } = found.hardState;
  expect(log.hardState, name).toMatchObject({ currentTerm, votedFor });
  expect(log.start, name).toEqual(found.start);
  // Startup discards a log in which a batch is lost without a trace, but the scan still shows an operator what remains.
  if (found.recovering?.remaining === null) return verdict;
  expect(
    log.entries.map(({ index, term, type, data }) => named(index, term, type === null ? null : data)),
    name,
  ).toEqual(itemsOf(found).map(ofStart));
  expect(knowsAll(scanned), name).toBe(true);
  return verdict;
}

/**
 * The allowed verdicts for each fault. A log is intact if the damaged data is obsolete, because a later segment repeats it or has
 * become the end of the log.
 */
const OUTCOMES: Readonly<Record<string, string>> = {
  none: "whole",
  D1: "torn whole",
  D2: "torn whole",
  D3: "damaged refused",
  D4: "damaged",
  D5: "damaged refused",
  D6: "damaged whole",
  D8: "damaged refused torn whole",
  D9: "damaged refused whole",
  D10: "damaged refused torn whole",
};

test.each(Object.keys(LOGS))("reading a log with a single fault: %s", (name) => {
  const log = LOGS[name]?.();
  if (log === undefined) throw new Error("there is no such log");
  const truth = truthOf(log);
  const faults = new Set<string>();
  for (const damaged of damageOf(log, 23, name === "three batches" ? 1 : 23)) {
    faults.add(damaged.fault);
    expect(OUTCOMES[damaged.fault]?.split(" "), damaged.name).toContain(compare(damaged, truth));
  }
  expect([...faults].sort()).toEqual(Object.keys(OUTCOMES).sort());
});

test("reading a log with several faults, after every kind of history", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= 300; seed += 1) {
    const chance = new SeededRandom(seed, 5);
    const { disk, ends } = live(chance);
    for (let count = chance.between(1, 3); count > 0; count -= 1) damage({ disk, ends }, chance);
    seen.add(compare({ name: `seed ${seed}`, disk }));
  }
  expect([...seen].sort()).toEqual(["damaged", "refused", "whole"]);
});
