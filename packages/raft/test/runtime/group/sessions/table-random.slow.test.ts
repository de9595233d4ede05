/**
 * The session table must depend only on the log. However the entries are batched, and wherever a node restores a snapshot, the
 * responses, the executed commands and the final table must be the same. The table must also stay within its limits.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { Entry } from "../../../../src/core/index.js";
import { MachineRunner } from "../../../../src/runtime/group/machine/machine-runner.js";
import type { SessionRequest } from "../../../../src/runtime/group/session-table/request.js";
import { EchoMachine, replyText, sessionEntry, tableLines, throughSnapshot } from "./table-script.js";

const SESSIONS = 3;
const REQUESTS = 4;
const BYTES = 9;

/** Session IDs are log indexes. The first two entries open sessions, and some later entries do too. */
const session = fc.constantFrom(1, 1, 1, 2, 2, 3, 5);
const request = fc.oneof(
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("open" as const), expireAfter: fc.integer({ min: 1, max: 60 }) }) },
  {
    weight: 12,
    arbitrary: fc.record({
      kind: fc.constant("command" as const),
      session,
      sequence: fc.constantFrom(0, 1, 1, 2, 2, 3, 4, 5, 6),
      back: fc.constantFrom(0, 1, 2, 3, 3, 3, 5),
      length: fc.integer({ min: 0, max: 5 }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom("keepAlive" as const, "close" as const), session }) },
);
const step = fc.record({
  request,
  passes: fc.integer({ min: 0, max: 3 }),
  newTerm: fc.nat(9),
  cut: fc.constantFrom("goOn", "goOn", "batch", "snapshot"),
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

const full = { maxSessions: SESSIONS, maxRequests: REQUESTS, maxResultBytes: BYTES };

function logOf(steps: readonly Step[]): Entry[] {
  let term = 1;
  let ledFor = 0;
  return steps.map(({ request: drawn, passes, newTerm }, index) => {
    const asked = index < 2 ? { kind: "open" as const, expireAfter: 20 + 20 * index } : drawn;
    if (newTerm === 0) {
      term += 1;
      ledFor = 0;
    }
    ledFor += passes;
    const made: SessionRequest =
      asked.kind === "open"
        ? { ...asked, ...full }
        : asked.kind === "command"
          ? {
              kind: "command",
              session: asked.session,
              sequence: asked.sequence,
              lowestWaiting: Math.max(0, asked.sequence - asked.back),
              command: new Uint8Array(asked.length).fill(97),
            }
          : asked;
    return sessionEntry(index + 1, term, ledFor, made);
  });
}

interface Outcome {
  readonly replies: readonly string[];
  readonly executed: readonly string[];
  readonly table: readonly string[];
}

function replay(log: readonly Entry[], cutAfter: (index: number) => Step["cut"]): Outcome {
  let host = new MachineRunner(new EchoMachine());
  const replies: string[] = [];
  let batch: Entry[] = [];
  for (const [index, entry] of log.entries()) {
    batch.push(entry);
    const cut = index === log.length - 1 ? "batch" : cutAfter(index);
    if (cut === "goOn") continue;
    host.apply(batch, (_index, _term, _result, reply) => replies.push(reply === undefined ? "none" : replyText(reply)));
    batch = [];
    const { sessions } = host.sessions;
    expect(sessions.size).toBeLessThanOrEqual(SESSIONS);
    for (const { executed, keptBytes, lowestWaiting } of sessions.values()) {
      expect(executed.size).toBeLessThanOrEqual(REQUESTS);
      expect(keptBytes).toBeLessThanOrEqual(BYTES);
      let kept = 0;
      for (const [sequence, { result }] of executed) {
        expect(sequence).toBeGreaterThanOrEqual(lowestWaiting);
        kept += result?.length ?? 0;
      }
      expect(keptBytes).toBe(kept);
    }
    if (cut === "snapshot") ({ host } = throughSnapshot(host));
  }
  return { replies, executed: host.machine.executed, table: tableLines(host) };
}

test("the session table does not depend on how the log is split into batches and snapshots", async () => {
  let repeated = 0;
  let expired = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 80 }), (steps) => {
      const log = logOf(steps);
      const one = replay(log, () => "batch");
      expect(replay(log, (index) => steps[index]?.cut ?? "goOn")).toEqual(one);
      expect(replay(log, () => "goOn")).toEqual(one);
      for (const [position, reply] of one.replies.entries()) {
        if (reply.includes("of index") && !reply.includes(`of index ${position + 1}/`)) repeated += 1;
        if (reply === "expired") expired += 1;
      }
    }),
    { numRuns: 300, seed: 7 },
  );
  // Logs in which nothing happens would prove nothing.
  expect(repeated).toBeGreaterThan(300);
  expect(expired).toBeGreaterThan(300);
});

/** The open sessions after each entry, each recomputed from the start of the log. */
function openBy(log: readonly Entry[], steps: readonly Step[]): readonly (readonly number[])[] {
  // The cluster time at an entry is its term's latest stamp, plus the last stamp of each earlier term.
  const times: number[] = [];
  let before = 0;
  let ledFor = 0;
  for (const [index, { passes, newTerm }] of steps.entries()) {
    if (newTerm === 0) {
      before = times[index - 1] ?? 0;
      ledFor = 0;
    }
    ledFor += passes;
    times.push(before + ledFor);
  }
  const open = new Map<number, { readonly expireAfter: number; usedAt: number }>();
  return log.map(({ index }, position) => {
    const now = times[position] ?? 0;
    for (const [id, { expireAfter, usedAt }] of open) if (now - usedAt > expireAfter) open.delete(id);
    const drawn = steps[position]?.request;
    const asked = position < 2 ? { kind: "open" as const, expireAfter: 20 + 20 * position } : drawn;
    if (asked?.kind === "open") {
      if (open.size < SESSIONS) open.set(index, { expireAfter: asked.expireAfter, usedAt: now });
    } else if (asked !== undefined) {
      const used = open.get(asked.session);
      if (used !== undefined) used.usedAt = now;
      if (asked.kind === "close") open.delete(asked.session);
    }
    return [...open.keys()];
  });
}

test("a session expires exactly at the first entry after its deadline, even across restores", async () => {
  let expired = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 80 }), (steps) => {
      const log = logOf(steps);
      let host = new MachineRunner(new EchoMachine());
      const expected = openBy(log, steps);
      for (const [position, entry] of log.entries()) {
        host.apply([entry], () => undefined);
        expect([...host.sessions.sessions.keys()], `after entry ${entry.index}`).toEqual(expected[position]);
        if (steps[position]?.cut !== "snapshot") continue;
        expired += host.sessions.counts.expired;
        ({ host } = throughSnapshot(host));
      }
    }),
    { numRuns: 300, seed: 11 },
  );
  expect(expired).toBeGreaterThan(300);
});
