/**
 * Crashes scripted workloads after every disk operation, and checks the disk images that the crash could leave. All durable data
 * must survive, no crash may be mistaken for corruption, and a crash during recovery must leave the same or an older safe state.
 * As a control, builds with seeded bugs must be caught.
 *
 * The test tries every operation, every unsynced sector (as the only one lost, and as the only one kept) and every prefix of the
 * directory changes. By default, it samples the offsets at which writes are torn, and the recoveries that are crashed too. With
 * CRASH_SEEDS (`npm run suite -- crash --seeds 5`), it runs longer workloads, tears the log, the identity and the snapshots at
 * every offset, and also kills the process after every operation. For complete nodes, which use the same files, the offsets are
 * still sampled.
 */
import { seedCount } from "@quorate/test-support";
import { describe, expect, test } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import {
  type CrashCase,
  type CrashPlan,
  type CrashReport,
  identityCase,
  logCase,
  memberCase,
  nodeCase,
  runCrashPoints,
  snapshotCase,
} from "./index.js";
import { answersBeforeItSyncs, doesNotSyncBatches, doesNotSyncFolder, namesBeforeItSyncs } from "./wrong-disks.js";

const seeds = Number(process.env["CRASH_SEEDS"] ?? 1);
const firstSeed = Number(process.env["CRASH_FIRST_SEED"] ?? 2);
const isLong = process.env["CRASH_SEEDS"] !== undefined;

/** The log, the identity and the snapshots alone. */
const FILES: CrashPlan = isLong
  ? { tears: Number.POSITIVE_INFINITY, secondCrashEvery: 29, secondTears: 4, killEvery: 1 }
  : { tears: seedCount(6), secondCrashEvery: 60, secondTears: 1, killEvery: 11 };
/** Whole nodes, which take longer to start. */
const NODES: CrashPlan = isLong
  ? { tears: 24, secondCrashEvery: 199, secondTears: 0, killEvery: 1 }
  : { tears: seedCount(2), secondCrashEvery: 500, secondTears: 0, killEvery: 29 };

/** Runs a case, prints how much was checked, and throws the first error. */
function expectNoError<Expected, Found>(of: CrashCase<Expected, Found>, how: CrashPlan): CrashReport {
  const report = runCrashPoints(of, how);
  const { name, operations, effects, images, secondCrashes, secondImages, complaint } = report;
  if (complaint !== null) throw new Error(complaint);
  console.log(
    `${name}: ${operations} operations, ${effects} effects, ${images} crashes; ${secondCrashes} recoveries crashed, ${secondImages} times`,
  );
  return report;
}

const eachSeed = (body: (seed: number) => void): void => {
  for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1) body(seed);
};

describe("after a crash at any disk operation, whichever unsynced data survives,", () => {
  test("the log has everything that it reported as durable", NO_TIMEOUT, () => {
    eachSeed((seed) => {
      const log = logCase({ seed, operations: isLong ? 1500 : 700 });
      const report = expectNoError(log, FILES);
      for (const [shape, count] of log.shapes) expect(count, shape).toBeGreaterThan(0);
      expect(report.effects).toBeGreaterThan(200);
      expect(report.secondCrashes).toBeGreaterThan(20);
      const removals = log.recording.effects.filter((effect) => effect.kind === "remove" && effect.path.endsWith(".segment"));
      expect(removals.length).toBeGreaterThan(5);
      const renames = log.recording.effects.filter((effect) => effect.kind === "rename" && effect.from.endsWith(".segment.tmp"));
      expect(renames.length).toBeGreaterThan(5);
    });
  });

  test("the identity is the newest that was written, or a newer one", NO_TIMEOUT, () => {
    const report = expectNoError(identityCase({ operations: 300 }), { ...FILES, tears: Number.POSITIVE_INFINITY, killEvery: 1 });
    expect(report.effects).toBeGreaterThan(200);
  });

  test("the snapshots are complete, and the two newest are there", NO_TIMEOUT, () => {
    eachSeed((seed) => {
      const report = expectNoError(snapshotCase({ seed, operations: isLong ? 2000 : 800 }), FILES);
      expect(report.effects).toBeGreaterThan(200);
    });
  });

  test("a single node honours terms, votes, entries and acknowledgements", NO_TIMEOUT, () => {
    eachSeed((seed) => {
      const node = nodeCase({ seed, operations: isLong ? 900 : 500 });
      const report = expectNoError(node, NODES);
      expect(report.effects).toBeGreaterThan(200);
      const { effects } = node.recording;
      const named = (suffix: string): number =>
        effects.filter((effect) => effect.kind === "rename" && effect.to.endsWith(suffix)).length;
      expect(named(".segment")).toBeGreaterThan(3);
      expect(named(".snapshot")).toBeGreaterThan(3);
    });
  });

  test("a member honours everything that it has sent, even if it installed a snapshot", NO_TIMEOUT, () => {
    eachSeed((seed) => {
      for (const slowLog of isLong ? [1, 4, 12] : [2]) {
        const member = memberCase({ seed, operations: isLong ? 800 : 450, slowLog });
        const report = expectNoError(member, NODES);
        expect(report.effects).toBeGreaterThan(200);
        expect(member.happened.get("snapshotInstalled")).toBeGreaterThan(0);
        expect(member.happened.get("logTruncated")).toBeGreaterThan(0);
        expect(member.happened.get("killed while installing")).toBeGreaterThan(0);
      }
    });
  });
});

/** What the crash points find in a build with a bug. */
function firstError<Expected, Found>(of: CrashCase<Expected, Found>): string {
  const { complaint, images } = runCrashPoints(of, { tears: 2, secondCrashEvery: 100, secondTears: 0, killEvery: 100 });
  return complaint ?? `nothing was found in ${images} crashes`;
}

describe("the crash tests catch a build that", () => {
  const log = (wrap: Parameters<typeof logCase>[0]["wrap"] & {}): string =>
    firstError(logCase({ seed: 1, operations: 300, wrap }));
  const snapshots = (wrap: Parameters<typeof logCase>[0]["wrap"] & {}): string =>
    firstError(snapshotCase({ seed: 1, operations: 200, wrap }));

  test("does not sync the batches of the log", () => {
    expect(log(doesNotSyncBatches)).toMatch(/^the log, seed 1: a crash after effect \d+ .*batch \d+ was reported durable/);
    expect(firstError(nodeCase({ seed: 1, operations: 200, wrap: doesNotSyncBatches }))).toMatch(/durable|acknowledged/);
    expect(firstError(memberCase({ seed: 1, operations: 250, wrap: doesNotSyncBatches }))).toMatch(
      /restarts|acknowledged|voted|has lost its bootstrap record/,
    );
  });

  test("reports a batch as durable before it is synced", () => {
    expect(log(answersBeforeItSyncs)).toMatch(
      /^the log, seed 1: a crash after effect \d+ .*(was reported durable|it fails to open)/,
    );
    expect(firstError(memberCase({ seed: 1, operations: 250, wrap: answersBeforeItSyncs }))).toMatch(
      /^a member of three, seed 1: a crash after/,
    );
  });

  test("renames a segment before its content is synced", () => {
    expect(log(namesBeforeItSyncs("log"))).toMatch(/\(rename of log\/prepared\.tmp .*it fails to open: .* is damaged/);
  });

  test("does not sync the log's directory", () => {
    expect(log(doesNotSyncFolder("log"))).toMatch(/no directory changes: .*was reported durable/);
    expect(firstError(nodeCase({ seed: 1, operations: 200, wrap: doesNotSyncFolder("log") }))).toMatch(
      /its log is missing|was durable/,
    );
  });

  test("renames the identity before its content is synced", () => {
    expect(firstError(identityCase({ operations: 60, wrap: namesBeforeItSyncs("") }))).toMatch(/is damaged in both copies/);
  });

  test("does not sync the identity's directory", () => {
    expect(firstError(identityCase({ operations: 60, wrap: doesNotSyncFolder("") }))).toMatch(/boot -1, but expected 0 to/);
    expect(firstError(nodeCase({ seed: 1, operations: 200, wrap: doesNotSyncFolder("") }))).toMatch(
      /holds a log but no identity/,
    );
  });

  test("renames a snapshot before its content is synced", () => {
    expect(snapshots(namesBeforeItSyncs("snapshots"))).toMatch(/a crash alone was reported as damage/);
  });

  test("does not sync the snapshot directory", () => {
    expect(snapshots(doesNotSyncFolder("snapshots"))).toMatch(/the snapshot at \d+ was reported complete, but is missing/);
  });
});
