/**
 * The reference model must accept the core's behavior under random faults, and reject traces in which a single record was changed
 * to violate Raft. `REFERENCE_SEEDS=10000` runs more seeds, and `REFERENCE_FIRST_SEED` selects other ones.
 */
import { isSample } from "@quorate/test-support";
import { describe, expect, it } from "vitest";
import { drawPlan, type Plan } from "../../../src/sim/index.js";
import { Reference, TracedRaft, type TraceRecord } from "../../../src/sim/reference/index.js";
import { configurationOf } from "../../core/golden-cluster.js";
import { settle, snapshotAt } from "../../core/one-core.js";
import { NO_TIMEOUT } from "../no-timeout.js";
import type { Corruption } from "./corruption.js";
import { DISKS, SNAPSHOTS } from "./corruptions-disk.js";
import { ELECTIONS } from "./corruptions-elections.js";
import { COMMITMENT, REPLICATION } from "./corruptions-log.js";
import { READS } from "./corruptions-reads.js";
import { DISCARDS, REPAIR } from "./corruptions-repair.js";
import { MEMBERSHIP, oneByOne, rolledBack, throughJoint } from "./membership-traces.js";
import { around, check, damagingPlan, simulatedTrace, stormyPlan, type Trace, withMutedLeader } from "./traces.js";
import { View } from "./view.js";

const seeds = Number(process.env["REFERENCE_SEEDS"] ?? 10);
const firstSeed = Number(process.env["REFERENCE_FIRST_SEED"] ?? 1);

describe("the reference model and the core", () => {
  const faults = ["stop", "logTruncated", "snapshotInstalled", "logCompacted", "readConfirmed", "commitAdvanced"];
  it.each([
    ["all kinds of faults", (seed: number) => withMutedLeader(stormyPlan(seed)), faults],
    ["membership changes", (seed: number) => stormyPlan(seed, 2), [...faults, "configurationChanged"]],
    ["damaged logs", damagingPlan, ["recovered", "entriesRestored"]],
  ])(`agree over ${seeds} simulated clusters with %s`, NO_TIMEOUT, (_name, planOf, expected) => {
    const kinds = new Map<string, number>();
    for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1) {
      const trace = simulatedTrace(planOf(seed));
      const { refusal, position } = check(trace);
      if (refusal !== null) throw new Error(`seed ${seed}, record ${position}: ${refusal}\n${around(trace, position)}`);
      for (const { type } of trace) kinds.set(type, (kinds.get(type) ?? 0) + 1);
    }
    // Without these events, the test would prove nothing.
    for (const kind of expected) expect(kinds.get(kind), kind).toBeGreaterThan(seeds / 8);
  });
});

describe("the reference model's memory", () => {
  it("lets a leader rewrite its whole log without new timestamps, as a disk with many old segments requires", () => {
    const reference = new Reference();
    const refusals: (string | null)[] = [];
    const start = {
      id: "a",
      random: () => 0,
      hardState: { currentTerm: 0, votedFor: null, commitIndex: 0 },
      snapshot: snapshotAt(0, 0, configurationOf(["a"])),
      logStart: { index: 0, term: 0 },
      entries: [],
    };
    const raft = new TracedRaft({ ...start, now: 0 }, (record) => refusals.push(reference.accept(record)));
    const began = raft.take().deadline ?? 0;
    raft.advance(began);
    settle(raft);
    for (const after of [1000, 2000]) {
      raft.propose(began + after, [Uint8Array.of(1)], "session");
      settle(raft);
    }
    raft.rewriteLog(began + 3000, 0);
    expect(settle(raft).some(({ persist }) => persist?.entries.length === 3)).toBe(true);
    expect(refusals.filter((refusal) => refusal !== null)).toEqual([]);
  });

  it("holds only the entries and terms that some node still has", () => {
    const reference = new Reference();
    const view = new View();
    let max = 0;
    let terms = 0;
    const plan = drawPlan(3, { nodes: 3, standby: 0, stormMicros: 60_000_000, kinds: ["isolate", "transfer", "kill"] });
    const options = { ...plan.options, snapshotLogEntries: 10, trailingEntries: 0 };
    for (const record of simulatedTrace({ ...plan, options, stormEvents: 100_000 })) {
      expect(reference.accept(record)).toBeNull();
      view.follow(record);
      const nodes = [...view.nodes.values()];
      max = Math.max(max, ...nodes.map(({ last }) => last));
      // Truncated entries count too, because they may still be on some disk.
      expect(reference.remembered.entries).toBeLessThanOrEqual(max - Math.min(...nodes.map(({ logStart }) => logStart)));
      terms = Math.max(terms, ...nodes.map(({ term }) => term));
    }
    // Many entries came and went.
    expect(max).toBeGreaterThan(2 * reference.remembered.entries);
    expect(terms).toBeGreaterThan(2 * reference.remembered.terms);
  });
});

describe("the reference model and scripted membership changes", () => {
  it.each([0, 3])("agree after %d lost elections", (lost) => {
    for (const { records } of [throughJoint(lost), rolledBack(lost), oneByOne(lost)]) {
      const { refusal, position } = check(records);
      expect(refusal, around(records, position)).toBeNull();
    }
  });
});

// ---- Corruptions ----

/** Two positions per trace, so that no single trace supplies all of them. */
const MAX_SITES = 2;
const TRACES = isSample() ? 1 : 3;

const MAX_RUNS = 200;

/** Simulates a run only when a corruption applies nowhere in the earlier runs. */
function lazyTraces(planOf: (seed: number) => Plan): Iterable<Trace> {
  const traces: Trace[] = [];
  return {
    *[Symbol.iterator]() {
      for (let index = 0; index < MAX_RUNS; index += 1) {
        const trace = traces[index] ?? simulatedTrace(planOf(5000 + index));
        traces[index] = trace;
        yield trace;
      }
    },
  };
}

const worlds = lazyTraces(stormyPlan);
const damaged = lazyTraces(damagingPlan);
const byHand: readonly Trace[] = [0, 1, 5]
  .flatMap((lost) => [throughJoint(lost), rolledBack(lost), oneByOne(lost)])
  .map(({ records }) => records);

/** The trace with the corruption at each of a few places. */
function* corrupted(
  { change }: Corruption,
  trace: Trace,
): Generator<{ readonly records: readonly TraceRecord[]; readonly at: number }> {
  const view = new View();
  let sites = 0;
  for (const [at, record] of trace.entries()) {
    const instead = change(record, { trace, at, view, node: view.node(record.node) });
    if (instead !== null) {
      yield { records: [...trace.slice(0, at), ...instead, ...trace.slice(at + 1)], at };
      sites += 1;
      if (sites === MAX_SITES) return;
    }
    view.follow(record);
  }
}

function expectRefused(corruption: Corruption, traces: Iterable<Trace>, enough: number): void {
  let tried = 0;
  for (const trace of traces) {
    let found = false;
    for (const { records, at } of corrupted(corruption, trace)) {
      found = true;
      const { refusal, position } = check(records);
      if (refusal === null) throw new Error(`accepted, with the corruption at ${at}:\n${around(records, at)}`);
      expect(corruption.rules, `${refusal}\n${around(records, position)}`).toContain(refusal.slice(0, refusal.indexOf(":")));
    }
    if (found) tried += 1;
    if (tried === enough) return;
  }
  throw new Error(`only ${tried} traces have a place for it`);
}

describe.each([
  ["elections", ELECTIONS, worlds, TRACES],
  ["replication", REPLICATION, worlds, TRACES],
  ["commitment and application", COMMITMENT, worlds, TRACES],
  ["disks and restarts", DISKS, worlds, TRACES],
  ["snapshots", SNAPSHOTS, worlds, TRACES],
  ["reads", READS, worlds, TRACES],
  ["membership", MEMBERSHIP, byHand, TRACES],
  ["lost entries and their repair", REPAIR, damaged, TRACES],
  ["lost entries and their repair", DISCARDS, damaged, 1],
])("the reference model rejects corrupted traces of %s:", (_name, corruptions, traces, enough) => {
  it.each(corruptions.map((corruption): [string, Corruption] => [corruption.name, corruption]))("%s", (_what, corruption) => {
    expectRefused(corruption, traces, enough);
  });
});
