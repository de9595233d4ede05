/** The outcomes that a session reports for its commands. An outcome is definite exactly when the client can know it. */
import { describe, expect, test } from "vitest";
import { ByteWriter } from "../../../../src/core/bytes.js";
import type { Entry, ProposeRequest } from "../../../../src/core/index.js";
import { ClientSession, openClientSession } from "../../../../src/runtime/group/sessions/client-session.js";
import { createNodeApi, type ProposeResult, type RaftError, type RaftNodeOptions } from "../../../../src/runtime/index.js";
import { BytesDisk } from "../../log/bytes-disk.js";
import { type ListMachine, NodeHarness } from "../../node-harness.js";

type Options = Partial<RaftNodeOptions<ListMachine>>;

/** A follower of b, whose messages the test supplies. */
class Follower {
  readonly harness: NodeHarness;
  readonly outcomes: string[] = [];
  /** The leader's log. */
  readonly #log: Entry[] = [{ index: 1, term: 1, type: "noop", data: new Uint8Array(0) }];
  #ledFor = 0;

  constructor(options: Options = {}) {
    this.harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], options);
    this.harness.found();
    this.#replicate(0);
  }

  /** The requests that the node has forwarded since the last call. */
  takeForwarded(): readonly ProposeRequest[] {
    this.harness.clock.run();
    return this.harness.said("ProposeRequest") as readonly ProposeRequest[];
  }

  /** The leader appends and commits the requests, and responds with their indexes, unless that response is lost. */
  commitOnLeader(requests: readonly ProposeRequest[], { respond = true, afterMs = 0 } = {}): void {
    this.#ledFor += afterMs * 1000;
    for (const { requestId, commands, entryType } of requests) {
      const from = this.#log.length;
      for (const command of commands) {
        const data = new ByteWriter();
        if (entryType === "session") data.u64(this.#ledFor);
        data.raw(command);
        this.#log.push({ index: this.#log.length + 1, term: 1, type: entryType, data: data.finish() });
      }
      if (respond)
        this.harness.tell("b", {
          type: "ProposeResponse",
          term: 1,
          requestId,
          firstIndex: from + 1,
          entryTerm: 1,
          refusal: null,
        });
      this.#replicate(from);
    }
  }

  /** The leader responds to requests until no more arrive. */
  serveAll(): void {
    for (let requests = this.takeForwarded(); requests.length > 0; requests = this.takeForwarded()) this.commitOnLeader(requests);
  }

  #replicate(from: number): void {
    this.harness.hears("b", {
      type: "AppendEntries",
      term: 1,
      prevLogIndex: from,
      prevLogTerm: from === 0 ? 0 : 1,
      entries: this.#log.slice(from),
      leaderCommit: this.#log.length,
      leases: false,
    });
  }

  /** Advances the time, while the leader keeps sending heartbeats. */
  advance(millis: number): void {
    for (let passed = 0; passed < millis; passed += 100) {
      this.harness.clock.advance(100);
      this.harness.hears("b", { type: "Heartbeat", term: 1, leaderCommit: this.#log.length, readRound: 0, leases: false });
    }
  }

  openSession(options: Parameters<typeof openClientSession>[1] = {}): ClientSession<ListMachine> {
    const opened: (ClientSession<ListMachine> | RaftError | null)[] = [];
    openClientSession(this.harness.host, { keepAlive: false, ...options }, (error, session) => opened.push(session ?? error));
    this.serveAll();
    const [session] = opened;
    if (!(session instanceof ClientSession)) throw session ?? new Error("the session did not open");
    return session;
  }

  propose(session: ClientSession<ListMachine>, value: number, timeoutMs = 5000): ((code: "aborted") => void) | null {
    return session.propose(Uint8Array.of(value), timeoutMs, (error, result) =>
      this.outcomes.push(
        error === null ? `${value}: ${result?.result[0]} at ${result?.index}` : `${value}: ${error.code}, ${error.outcome}`,
      ),
    );
  }
}

describe("a command in a session", () => {
  test("is retried if its response is lost, executes once, and returns the first result", () => {
    const follower = new Follower();
    const session = follower.openSession();
    follower.propose(session, 7);
    const first = follower.takeForwarded();
    follower.commitOnLeader(first, { respond: false });
    expect(follower.harness.values).toEqual([7]);
    expect(follower.outcomes).toEqual([]);
    follower.advance(2100);
    const again = follower.takeForwarded();
    expect(again.map(({ commands }) => commands)).toEqual(first.map(({ commands }) => commands));
    expect(again[0]?.requestId).not.toBe(first[0]?.requestId);
    follower.commitOnLeader(again);
    expect(follower.harness.values).toEqual([7]);
    expect(follower.outcomes).toEqual(["7: 1 at 3"]);
    expect(follower.harness.host.status().sessions).toMatchObject({ open: 1, answeredAgain: 1, answeredAcrossTerms: 0 });
  });

  test("that times out is unknown if any node may have it, and not executed otherwise", () => {
    const follower = new Follower();
    const session = follower.openSession();
    follower.propose(session, 7, 1000);
    follower.takeForwarded();
    follower.advance(1100);
    expect(follower.outcomes).toEqual(["7: timeout, unknown"]);
    const leaderless = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
    const reported: string[] = [];
    openClientSession(leaderless.host, { timeoutMs: 300 }, (error) => reported.push(`${error?.code}, ${error?.outcome}`));
    leaderless.clock.advance(400);
    expect(reported).toEqual(["timeout, not-executed"]);
  });

  test("keeps its unknown outcome if a later attempt is rejected", () => {
    const follower = new Follower();
    const session = follower.openSession();
    follower.propose(session, 7, 4000);
    follower.commitOnLeader(follower.takeForwarded(), { respond: false });
    follower.advance(2100);
    // The retry is refused as not executed, but the first attempt was executed.
    const [again] = follower.takeForwarded();
    if (again === undefined) throw new Error("the command was not retried");
    follower.harness.hears("b", {
      type: "ProposeResponse",
      term: 1,
      requestId: again.requestId,
      firstIndex: 0,
      entryTerm: 0,
      refusal: "overloaded",
    });
    expect(follower.outcomes).toEqual([]);
    follower.advance(2000);
    expect(follower.outcomes).toEqual([expect.stringMatching(/^7: \w+, unknown$/)]);
  });

  test("keeps its unknown outcome if a later attempt is shed", () => {
    const follower = new Follower();
    const { proposals } = follower.harness.host;
    follower.propose(follower.openSession(), 7);
    follower.commitOnLeader(follower.takeForwarded(), { respond: false });
    // Without a leader, the next attempt stays in the queue.
    follower.harness.clock.advance(3000);
    proposals.shed([...proposals.waiting]);
    expect(follower.harness.values).toEqual([7]);
    expect(follower.outcomes).toEqual(["7: timeout, unknown"]);
  });

  test("is not forwarded in one request with a plain command", () => {
    const follower = new Follower();
    const session = follower.openSession();
    follower.harness.propose(6, follower.outcomes);
    follower.propose(session, 7);
    follower.serveAll();
    expect(follower.harness.values).toEqual([6, 7]);
    expect(follower.outcomes).toEqual(["done 3", "7: 2 at 4"]);
  });

  test("fails at once with overloaded if no earlier attempt is in doubt", () => {
    const follower = new Follower();
    const session = follower.openSession();
    follower.propose(session, 7);
    const [request] = follower.takeForwarded();
    follower.harness.hears("b", {
      type: "ProposeResponse",
      term: 1,
      requestId: request?.requestId ?? 0,
      firstIndex: 0,
      entryTerm: 0,
      refusal: "overloaded",
    });
    expect(follower.outcomes).toEqual(["7: overloaded, not-executed"]);
  });

  test("carries the lowest pending sequence number, and is rejected beyond maxSessionRequests", () => {
    const follower = new Follower({ maxSessionRequests: 2 });
    const session = follower.openSession();
    follower.propose(session, 1);
    follower.propose(session, 2);
    follower.propose(session, 3);
    expect(follower.outcomes).toEqual(["3: overloaded, not-executed"]);
    follower.serveAll();
    expect(follower.outcomes.slice(1)).toEqual(["1: 1 at 3", "2: 2 at 4"]);
    const stored = follower.harness.host.running?.runner.sessions.sessions.get(session.id);
    expect([stored?.executed.size, stored?.lowestWaiting]).toEqual([2, 1]);
    follower.propose(session, 4);
    follower.serveAll();
    expect(session.nextSequence).toBe(4);
    expect([stored?.executed.size, stored?.lowestWaiting]).toEqual([1, 3]);
  });

  test("that its caller aborts has an unknown outcome, and is no longer pending", () => {
    const follower = new Follower({ maxSessionRequests: 1 });
    const session = follower.openSession();
    const abort = follower.propose(session, 1);
    follower.takeForwarded();
    abort?.("aborted");
    expect(follower.outcomes).toEqual(["1: aborted, unknown"]);
    follower.propose(session, 2);
    follower.serveAll();
    expect(follower.outcomes.slice(1)).toEqual(["2: 1 at 3"]);
  });

  test("is settled when its node closes, even between two attempts", () => {
    const follower = new Follower();
    const session = follower.openSession();
    const listeners = follower.harness.host.whenStopped.size;
    follower.propose(session, 7);
    const [request] = follower.takeForwarded();
    follower.harness.hears("b", {
      type: "ProposeResponse",
      term: 1,
      requestId: request?.requestId ?? 0,
      firstIndex: 2,
      entryTerm: 1,
      refusal: null,
    });
    // To this node, a snapshot seems to cover the command's index, so it retries after a delay.
    expect(follower.outcomes).toEqual([]);
    expect(follower.harness.host.whenStopped.size).toBe(listeners + 1);
    follower.harness.close();
    expect(follower.outcomes).toEqual(["7: closed, unknown"]);
    expect(follower.harness.host.whenStopped.size).toBe(listeners);
  });

  test("that is too large is rejected before it gets a sequence number", () => {
    const follower = new Follower({ maxEntryBytes: 10 });
    const session = follower.openSession();
    const reported: string[] = [];
    session.propose(new Uint8Array(11), undefined, (error) => reported.push(`${error?.code}`));
    expect(reported).toEqual(["tooLarge"]);
    expect(session.nextSequence).toBe(1);
    session.propose(new Uint8Array(10), undefined, (error) => reported.push(`${error?.code ?? "done"}`));
    follower.serveAll();
    expect(reported).toEqual(["tooLarge", "done"]);
  });

  test("that its node rejects at once does not use up a sequence number", () => {
    const follower = new Follower({ maxPendingProposals: 1 });
    const session = follower.openSession();
    follower.propose(session, 1);
    follower.propose(session, 2);
    expect(follower.outcomes).toEqual(["2: overloaded, not-executed"]);
    expect(session.nextSequence).toBe(2);
    follower.serveAll();
    follower.propose(session, 3);
    follower.serveAll();
    expect(follower.outcomes.slice(1)).toEqual(["1: 1 at 3", "3: 2 at 4"]);
    expect(session.nextSequence).toBe(3);
  });

  test("whose result was too large to keep is reported as executed", () => {
    const follower = new Follower({ maxSessionResultBytes: 0 });
    const session = follower.openSession();
    follower.propose(session, 7);
    follower.commitOnLeader(follower.takeForwarded(), { respond: false });
    follower.advance(2100);
    follower.serveAll();
    expect(follower.outcomes).toEqual(["7: resultUnavailable, executed"]);
    expect(follower.harness.values).toEqual([7]);
  });
});

test("mutating a result does not change the session's cached copy", () => {
  const follower = new Follower();
  const session = follower.openSession();
  const results: (readonly number[])[] = [];
  const propose = (on: ClientSession<ListMachine>): void => {
    on.propose(Uint8Array.of(7), undefined, (_error, response) => {
      results.push([...(response?.result ?? [])]);
      response?.result.fill(99);
    });
    follower.serveAll();
  };
  propose(session);
  propose(follower.openSession({ resume: { id: session.id, nextSequence: 1 } }));
  propose(follower.openSession({ resume: { id: session.id, nextSequence: 1 } }));
  expect(results).toEqual([[1], [1], [1]]);
});

describe("a session", () => {
  test("that has expired fails every command, and is never reopened automatically", () => {
    const follower = new Follower();
    const session = follower.openSession({ expireAfterMs: 500 });
    follower.propose(session, 1);
    follower.commitOnLeader(follower.takeForwarded(), { afterMs: 501 });
    expect(follower.outcomes).toEqual(["1: sessionExpired, not-executed"]);
    follower.propose(session, 2);
    expect(follower.outcomes[1]).toBe("2: sessionExpired, not-executed");
    expect(follower.takeForwarded()).toEqual([]);
    expect(follower.harness.values).toEqual([]);
    expect(follower.harness.host.status().sessions).toMatchObject({ open: 0, expired: 1 });
  });

  test("that expires between two attempts of a command leaves its outcome unknown", () => {
    const follower = new Follower();
    const session = follower.openSession({ expireAfterMs: 500 });
    follower.propose(session, 1);
    follower.commitOnLeader(follower.takeForwarded(), { respond: false });
    follower.advance(2100);
    follower.commitOnLeader(follower.takeForwarded(), { afterMs: 2100 });
    expect(follower.outcomes).toEqual(["1: sessionExpired, unknown"]);
    expect(follower.harness.values).toEqual([1]);
  });

  test("sends keep-alives while idle, and stops when it or its node is closed", () => {
    const follower = new Follower();
    const session = follower.openSession({ expireAfterMs: 2000, keepAlive: true });
    follower.advance(3000);
    const alive = follower.takeForwarded().length;
    expect(alive).toBeGreaterThanOrEqual(2);
    session.close(undefined, () => undefined);
    follower.serveAll();
    expect(follower.harness.host.status().sessions.open).toBe(0);
    follower.advance(3000);
    expect(follower.takeForwarded()).toEqual([]);
    const { clock } = follower.harness;
    const before = clock.timers;
    follower.openSession({ expireAfterMs: 2000, keepAlive: true });
    expect(clock.timers).toBe(before + 1);
    follower.harness.close();
    expect(clock.timers).toBe(0);
  });

  test("keeps itself alive whatever its expiry time", () => {
    const weekMs = 604_800_000;
    const harness = new NodeHarness(new BytesDisk(), ["a"], { heartbeatIntervalMs: 60_000, electionTimeoutMs: 600_000 });
    harness.lead();
    const sessions: (ClientSession<ListMachine> | null)[] = [];
    openClientSession(harness.host, { expireAfterMs: weekMs }, (_error, session) => sessions.push(session));
    harness.clock.run();
    harness.clock.advance(2 * weekMs);
    const reported: string[] = [];
    sessions[0]?.propose(Uint8Array.of(1), undefined, (error) => reported.push(error?.code ?? "done"));
    harness.clock.run();
    expect(reported).toEqual(["done"]);
  });

  test("is rejected at the session limit", () => {
    const follower = new Follower({ maxSessions: 1 });
    const session = follower.openSession();
    expect(() => follower.openSession()).toThrow(expect.objectContaining({ code: "overloaded", outcome: "not-executed" }));
    session.close(undefined, (error) => follower.outcomes.push(`closed ${error?.code}`));
    follower.serveAll();
    expect(follower.outcomes).toEqual(["closed undefined"]);
    follower.openSession();
  });

  test("can be resumed after a client restart, and deduplicates the same commands in the same order", () => {
    const follower = new Follower();
    const session = follower.openSession();
    follower.propose(session, 1);
    follower.serveAll();
    const from = session.nextSequence;
    follower.propose(session, 2);
    follower.propose(session, 3);
    follower.commitOnLeader(follower.takeForwarded(), { respond: false });
    // The client's process exits here, and another resumes from its saved state.
    const { outcomes } = follower;
    const resumed = follower.openSession({ resume: { id: session.id, nextSequence: from } });
    expect(resumed.id).toBe(session.id);
    expect(resumed.expireAfter).toBe(session.expireAfter);
    outcomes.length = 0;
    for (const value of [2, 3, 4]) follower.propose(resumed, value);
    follower.serveAll();
    expect(outcomes).toEqual(["2: 2 at 4", "3: 3 at 5", "4: 4 at 9"]);
    expect(follower.harness.values).toEqual([1, 2, 3, 4]);
  });

  test("that expires after a client restart reports unknown for commands that the earlier client may have sent", () => {
    const follower = new Follower({ maxSessionRequests: 2 });
    const session = follower.openSession({ expireAfterMs: 500 });
    const from = session.nextSequence;
    follower.propose(session, 1);
    follower.commitOnLeader(follower.takeForwarded(), { respond: false });
    const resumed = follower.openSession({ resume: { id: session.id, nextSequence: from } });
    follower.outcomes.length = 0;
    follower.propose(resumed, 1);
    follower.commitOnLeader(follower.takeForwarded(), { afterMs: 501 });
    follower.propose(resumed, 2);
    expect(follower.outcomes).toEqual(["1: sessionExpired, unknown", "2: sessionExpired, unknown"]);
    expect(follower.harness.values).toEqual([1]);
    const error = { code: "sessionExpired", outcome: "unknown" };
    expect(() => follower.openSession({ resume: { id: session.id, nextSequence: from } })).toThrow(
      expect.objectContaining(error),
    );
  });

  test("reports definite outcomes again for sequence numbers that no earlier client can have used", () => {
    const follower = new Follower({ maxSessionRequests: 2, maxPendingProposals: 1 });
    const session = follower.openSession({ expireAfterMs: 500 });
    const resumed = follower.openSession({ resume: { id: session.id, nextSequence: 1 } });
    follower.propose(resumed, 1);
    // A refused command uses up no sequence number, but the previous client may have sent it under that number.
    follower.propose(resumed, 2);
    expect(follower.outcomes).toEqual(["2: overloaded, unknown"]);
    expect(resumed.nextSequence).toBe(2);
    follower.serveAll();
    follower.propose(resumed, 2);
    follower.serveAll();
    // The first client had at most two commands in flight.
    follower.propose(resumed, 3);
    follower.commitOnLeader(follower.takeForwarded(), { afterMs: 501 });
    expect(follower.outcomes.slice(1)).toEqual(["1: 1 at 4", "2: 2 at 5", "3: sessionExpired, not-executed"]);
  });

  test("that is resumed at too old a sequence number reports that the results are gone", () => {
    const follower = new Follower();
    const session = follower.openSession();
    for (const value of [1, 2]) {
      follower.propose(session, value);
      follower.serveAll();
    }
    const resumed = follower.openSession({ resume: { id: session.id, nextSequence: 1 } });
    follower.propose(resumed, 1);
    follower.serveAll();
    expect(follower.outcomes.at(-1)).toBe("1: resultUnavailable, unknown");
    expect(follower.harness.values).toEqual([1, 2]);
  });

  test("cannot be resumed if it does not exist", () => {
    const follower = new Follower();
    const error = { code: "sessionExpired", outcome: "unknown" };
    expect(() => follower.openSession({ resume: { id: 99, nextSequence: 1 } })).toThrow(expect.objectContaining(error));
  });
});

test("sessions work through a node's promise API, and survive its restart", async () => {
  const disk = new BytesDisk();
  const run = async <T>(harness: NodeHarness, promise: Promise<T>): Promise<T> => {
    for (let turn = 0; turn < 20; turn += 1) {
      harness.clock.run();
      await Promise.resolve();
    }
    return promise;
  };
  const options = { snapshotLogEntries: 4, trailingEntries: 0 };
  const first = new NodeHarness(disk, ["a"], options);
  first.lead();
  const api = createNodeApi(first.host);
  const session = await run(first, api.openSession());
  const results: ProposeResult[] = [];
  for (const value of [5, 6, 7, 8]) results.push(await run(first, session.propose(Uint8Array.of(value))));
  expect(results.map(({ result, index }) => [result[0], index])).toEqual([
    [1, 3],
    [2, 4],
    [3, 5],
    [4, 6],
  ]);
  expect(session).toMatchObject({ id: 2, nextSequence: 5, expireAfterMs: 60_000 });
  first.close();
  const second = new NodeHarness(disk, ["a"], options);
  second.lead();
  expect(second.host.running?.raft.snapshot.lastIncludedIndex).toBeGreaterThan(0);
  const again = await run(second, createNodeApi(second.host).openSession({ resume: { id: session.id, nextSequence: 4 } }));
  const repeated = await run(second, again.propose(Uint8Array.of(8)));
  expect(repeated.result[0]).toBe(4);
  expect(repeated.index).toBe(6);
  expect(second.values).toEqual([5, 6, 7, 8]);
  await run(second, again.keepAlive());
  await run(second, again.close());
  const failure = await run(second, again.propose(Uint8Array.of(9))).catch((error: RaftError) => error.code);
  expect(failure).toBe("sessionExpired");
  const stopped = { aborted: true, addEventListener: () => undefined, removeEventListener: () => undefined };
  const refused = await createNodeApi(second.host)
    .openSession({ signal: stopped })
    .catch((error: RaftError) => error.code);
  expect(refused).toBe("aborted");
});
