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
import { runSync, STOPPED_CLOCK } from "../../../src/sim/crash-points/run-sync.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { damage, live } from "../offline/damaged-histories.js";
import type { BytesDisk } from "./bytes-disk.js";
import { type DamagedLog, damageOf, LOGS, type Log } from "./damaged-logs.js";
import { EMPTY, OWNER, SEGMENT_BYTES } from "./log-harness.js";

type Verdict = "whole" | "torn" | "damaged";

interface Started {
  readonly verdict: Verdict;
  /** Null: it was refused. */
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

/** Nothing that it gives back is false, and what it leaves out without a word was the last write. */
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

/** Compares both, and says what they say. `truth` null: it is not looked at. */
function compare({ name, disk }: Pick<DamagedLog, "name" | "disk">, truth: Truth | null = null): Verdict | "refused" {
  const scanned = runSync(() => scanLog(disk, OWNER, () => true));
  // Afterwards: a start changes the disk.
  const { verdict, found } = start(disk);
  expect(VERDICTS[worstOf(scanned.findings)], name).toBe(verdict);
  if (found === null) return "refused";
  if (truth !== null) expectTrue(found, verdict, truth, name);
  const { log } = scanned;
  const { currentTerm, votedFor } = found.hardState;
  expect(log.hardState, name).toMatchObject({ currentTerm, votedFor });
  expect(log.start, name).toEqual(found.start);
  // A start believes nothing of a log where a batch is gone, name and all; a person may want to see what is there.
  if (found.recovering?.remaining === null) return verdict;
  expect(
    log.entries.map(({ index, term, type, data }) => named(index, term, type === null ? null : data)),
    name,
  ).toEqual(itemsOf(found).map(ofStart));
  expect(knowsAll(scanned), name).toBe(true);
  return verdict;
}

/**
 * What each fault may come to. Whole: the damage is where nothing counts any more, because a later segment repeats it, or has become the
 * end of the log.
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
