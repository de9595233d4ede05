/** The server's lock queue when the member is partitioned, and when calls are canceled at critical moments. */

import { setImmediate as turn } from "node:timers/promises";
import { RaftError } from "@quorate/raft/runtime";
import { expect, onTestFinished, test, vi } from "vitest";
import { TOO_MANY_REQUESTS } from "../../src/api/errors.js";
import { Contenders } from "../../src/api/locks/contenders.js";
import { MemberSession, type OpenSession } from "../../src/api/locks/member-session.js";
import { CandidateQueue, type QueueHost, type Won } from "../../src/api/locks/queue.js";
import { electionRoutes } from "../../src/api/locks/routes.js";
import { onBehalfOf } from "../../src/api/pipeline/inner-call.js";
import { Election } from "../../src/protocol/gen/election_pb.js";
import { LeaseLeasesResponseSchema } from "../../src/protocol/gen/lease_pb.js";
import { decodeRangeRequest, decodeTxnRequest, isReadOnly, isSerializable } from "../../src/protocol/index.js";
import { encode } from "../../src/protocol/rpc.js";
import { SESSION_ENDED } from "../../src/protocol/status-texts.js";
import { decodeResult, encodeCommand, encodeResponseWithHeader, WatchHub } from "../../src/store/index.js";
import { inOneGo } from "../../src/store/steps.js";
import { type CallInSession, IN_PROCESS } from "../../src/transport/context.js";
import type { Method } from "../../src/transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../src/transport/grpc/status.js";
import { encodeRangeResponse } from "../protocol/encoders.js";
import { bytes, OPEN, readRange, TestStore } from "../store/harness.js";

const ORIGIN = { clusterId: 1n, memberId: 2n, raftTerm: 3 };
const CONTEXT = { path: "", caller: IN_PROCESS, metadata: {}, timeoutMs: null };

const TIMED_OUT = new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: request timed out");

class Member {
  readonly hub = new WatchHub(() => void turn().then(() => this.hub.step()));
  readonly store = new TestStore({ observer: this.hub });
  isCutOff = false;
  /** Transactions that delete are executed after it. */
  beforeDeletions: Promise<void> = Promise.resolve();
  attemptedDeletions = 0;
  /** Runs between a read-only transaction and its response. */
  afterRead = (): void => undefined;
  beforeLeases = (): void => undefined;
  /** What happens to the next writes of candidates. They fail with an unknown outcome. */
  readonly faults: ("executed" | "lost")[] = [];
  /** The recorded results of each session, by sequence number. */
  readonly sessions = new Map<number, Map<number, Uint8Array>>();
  private lastSession = 0;
  readonly routes = new Map<string, Method>([
    ["/etcdserverpb.KV/Txn", { kind: "unary", handle: (request, { session }) => this.txnOnce(request, session) }],
    ["/etcdserverpb.KV/Range", { kind: "unary", handle: async (request) => this.range(request) }],
    ["/etcdserverpb.Lease/LeaseLeases", { kind: "unary", handle: async () => this.leases() }],
  ]);
  readonly host = this.newHost();
  readonly queue = new CandidateQueue(onBehalfOf(CONTEXT, this.routes), this.host);

  constructor() {
    for (const lease of [1n, 2n, 3n]) this.store.grant(lease);
  }

  get candidates(): string {
    return this.store.list({ key: "lock/", rangeEnd: OPEN });
  }

  lock(lease: bigint, signal = new AbortController().signal): Promise<Won> {
    return this.queue.win({ name: bytes("lock"), lease, value: bytes("") }, signal);
  }

  /** Calls through a member that has the same store, but knows nothing of the other calls. */
  lockElsewhere(lease: bigint, signal = new AbortController().signal): Promise<Won> {
    const queue = new CandidateQueue(onBehalfOf(CONTEXT, this.routes), this.newHost());
    return queue.win({ name: bytes("lock"), lease, value: bytes("") }, signal);
  }

  private newHost(): QueueHost {
    const session = new MemberSession(async () => {
      this.sessions.set(++this.lastSession, new Map());
      return { id: this.lastSession, maxRequests: 4 };
    });
    return { hub: this.hub, session, contenders: new Contenders() };
  }

  private async txnOnce(command: Uint8Array, session: CallInSession | undefined): Promise<Uint8Array> {
    if (session === undefined) return await this.txn(command);
    const results = this.sessions.get(session.id);
    if (results === undefined) throw new GrpcError(GrpcCode.ABORTED, SESSION_ENDED);
    const fault = decodeTxnRequest(command).success.length > 0 ? this.faults.shift() : undefined;
    if (fault === "lost") throw TIMED_OUT;
    const result = results.get(session.sequence) ?? (await this.txn(command));
    results.set(session.sequence, result);
    if (fault === "executed") throw TIMED_OUT;
    return result;
  }

  private range(message: Uint8Array): Uint8Array {
    const request = decodeRangeRequest(message);
    if (this.isCutOff && !request.serializable) throw new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: no leader");
    const result = readRange(this.store.machine, request);
    if (!result.ok) return expect.unreachable(result.fault.message);
    return encodeRangeResponse(result.response, { ...ORIGIN, revision: result.revision });
  }

  private leases(): Uint8Array {
    this.beforeLeases();
    const leases = Array.from(this.store.machine.leases.all(), ({ id }) => ({ ID: id }));
    return encode(LeaseLeasesResponseSchema, { leases });
  }

  private async txn(command: Uint8Array): Promise<Uint8Array> {
    const request = decodeTxnRequest(command);
    if (this.isCutOff && !isSerializable(request)) throw new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: no leader");
    if (isReadOnly(request)) {
      const answer = inOneGo(this.store.machine.txnResponseInSteps(request, ORIGIN));
      this.afterRead();
      return "code" in answer ? expect.unreachable(answer.message) : answer;
    }
    if (request.success[0]?.kind === "deleteRange") {
      this.attemptedDeletions += 1;
      await this.beforeDeletions;
    }
    const result = decodeResult(this.store.command(encodeCommand("txn", command)));
    return result.ok ? encodeResponseWithHeader(ORIGIN, result) : expect.unreachable(result.fault.message);
  }
}

async function longReads(): Promise<void> {
  for (let count = 0; count < 20; count += 1) await turn();
}

test.each(["fails", "is delayed"])("a waiter behind a detached key checks its own key again if a lookup %s", async (fault) => {
  const member = new Member();
  await member.lock(1n);
  member.store.put({ key: "lock/1" });
  const waiting = member.lock(2n);
  await longReads();
  member.beforeLeases = () => {
    member.beforeLeases = () => undefined;
    for (const lease of [1n, 2n]) member.store.revoke(lease);
    if (fault === "fails") throw new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: no leader");
  };
  await expect(waiting).rejects.toThrow("session is expired");
});

test("a partitioned member grants no lock, because the waiter's lease may have expired", async () => {
  const member = new Member();
  await member.lock(1n);
  const waiting = member.lock(2n);
  await longReads();
  // The last that it hears.
  member.store.revoke(1n);
  member.isCutOff = true;
  await longReads();
  member.store.revoke(2n);
  member.isCutOff = false;
  await expect(waiting).rejects.toThrow("mutex: session is expired");
});

test("cleaning up a canceled call does not affect the next call with the same lease", async () => {
  const member = new Member();
  await member.lock(1n);
  const givenUp = new AbortController();
  const first = member.lock(2n, givenUp.signal);
  await longReads();
  let continueSending = (): void => undefined;
  member.beforeDeletions = new Promise((resolve) => {
    continueSending = resolve;
  });
  givenUp.abort();
  await expect(first).rejects.toThrow("context canceled");
  const second = member.lock(2n);
  await longReads();
  member.store.revoke(1n);
  await second;
  continueSending();
  await longReads();
  expect(member.candidates).toMatch(/^lock\/2=/);
});

test("a canceled waiter is withdrawn although an overloaded member sheds the first attempt", async () => {
  const member = new Member();
  await member.lock(1n);
  let shed = (): void => undefined;
  member.beforeDeletions = new Promise((_resolve, reject) => {
    shed = () => reject(TOO_MANY_REQUESTS);
  });
  await expect(member.lock(2n, AbortSignal.abort())).rejects.toThrow("context canceled");
  await longReads();
  shed();
  member.beforeDeletions = Promise.resolve();
  expect(member.candidates).toContain("lock/2");
  await expect.poll(() => member.candidates, { timeout: 4000 }).not.toContain("lock/2");
});

/** The state of a call once the member has nothing left to do. */
async function stateOf(call: Promise<Won>): Promise<string> {
  const settled = call.then(
    () => "holds",
    (error: Error) => error.message,
  );
  return Promise.race([settled, longReads().then(() => "waits")]);
}

test("a waiter keeps waiting for the holder when the waiter before it cancels", async () => {
  const member = new Member();
  await member.lock(1n);
  const stop = new AbortController();
  const [second, third] = [member.lock(2n, stop.signal), member.lock(3n)];
  await longReads();
  stop.abort();
  expect([await stateOf(second), await stateOf(third)]).toEqual(["context canceled", "waits"]);
  member.store.revoke(1n);
  expect(await stateOf(third)).toBe("holds");
});

test("a holder whose key was rewritten without its lease still blocks the lock", async () => {
  const member = new Member();
  await member.lock(1n);
  member.store.put({ key: "lock/1" });
  const stop = new AbortController();
  expect(await stateOf(member.lock(2n, stop.signal))).toBe("waits");
  stop.abort();
});

test("a canceled call does not release the lock of an earlier call with the same lease", async () => {
  const member = new Member();
  await member.lock(1n);
  expect(await stateOf(member.lock(1n, AbortSignal.abort()))).toBe("context canceled");
  await longReads();
  expect(member.candidates).toMatch(/^lock\/1=/);
});

/** Delays all cleanups until the returned function is called. */
function holdDeletions(member: Member): () => Promise<void> {
  let resume = (): void => undefined;
  member.beforeDeletions = new Promise((resolve) => {
    resume = resolve;
  });
  return () => {
    resume();
    return longReads();
  };
}

/** Starts a call, and returns a function that cancels it. */
async function started(call: (signal: AbortSignal) => Promise<Won>): Promise<() => Promise<void>> {
  const stop = new AbortController();
  const result = call(stop.signal);
  expect(await stateOf(result)).toBe("waits");
  return async () => {
    stop.abort();
    await expect(result).rejects.toThrow("context canceled");
    await longReads();
  };
}

test.each(["lock", "lockElsewhere"] as const)("a retry that takes over a waiting key also cleans it up (%s)", async (retry) => {
  const member = new Member();
  await member.lock(1n);
  const resume = holdDeletions(member);
  await (await started((signal) => member.lock(2n, signal)))();
  const cancel = await started((signal) => member[retry](2n, signal));
  const taken = member.candidates;
  await resume();
  expect(member.candidates).toBe(taken);
  await cancel();
  expect(member.candidates).not.toContain("lock/2");
});

test("calls that have all failed on one member leave no key, even if its turn has come", async () => {
  const member = new Member();
  await member.lock(1n);
  const resume = holdDeletions(member);
  for (let attempt = 0; attempt < 3; attempt += 1) await (await started((signal) => member.lock(2n, signal)))();
  member.store.revoke(1n);
  await resume();
  expect(member.candidates).not.toContain("lock/");
});

test("a delayed cleanup does not release the lock that an earlier call has been granted since", async () => {
  const member = new Member();
  await member.lock(1n);
  const first = member.lock(2n);
  await longReads();
  const cancel = await started((signal) => member.lockElsewhere(2n, signal));
  // The cleanup has found the predecessor, and has yet to delete the key.
  let resume = longReads;
  member.afterRead = () => {
    if (member.attemptedDeletions === 0) return;
    member.afterRead = () => undefined;
    resume = holdDeletions(member);
  };
  await cancel();
  expect(member.attemptedDeletions).toBe(2);
  member.store.revoke(1n);
  await first;
  await resume();
  expect(member.candidates).toMatch(/^lock\/2=/);
});

test.each(["lock", "lockElsewhere"] as const)("a call keeps waiting if a later one with its lease fails (%s)", async (later) => {
  const member = new Member();
  await member.lock(1n);
  const first = member.lock(2n);
  await longReads();
  await (await started((signal) => member[later](2n, signal)))();
  expect(await stateOf(first)).toBe("waits");
  member.store.revoke(1n);
  expect(await stateOf(first)).toBe("holds");
  expect(member.candidates).toMatch(/^lock\/2=/);
});

test("a delayed cleanup does not take the place of a call that has come since", async () => {
  const member = new Member();
  await member.lock(1n);
  const resume = holdDeletions(member);
  await (await started((signal) => member.lock(2n, signal)))();
  const retry = member.lockElsewhere(2n);
  await longReads();
  const behind = member.lock(3n);
  await resume();
  member.store.revoke(1n);
  expect([await stateOf(retry), await stateOf(behind)]).toEqual(["holds", "waits"]);
});

test("a call does not queue again after its retry has held and released the lock", async () => {
  const member = new Member();
  await member.lock(1n);
  const forgotten = member.lock(2n);
  await longReads();
  member.store.put({ key: "lock/2", lease: 2n });
  await longReads();
  member.store.revoke(1n);
  member.store.delete({ key: "lock/2" });
  expect(await stateOf(forgotten)).toBe("mutex: session is expired");
});

test("a waiter whose key is deleted does not queue again", async () => {
  const member = new Member();
  await member.lock(1n);
  const evicted = member.lock(2n);
  await longReads();
  member.store.delete({ key: "lock/2" });
  expect(await stateOf(evicted)).toBe("mutex: session is expired");
});

test.each([1, 3])("%i writes with an unknown outcome leave no key", async (count) => {
  const member = new Member();
  member.faults.push(...Array<"executed">(count).fill("executed"));
  await Promise.all(Array.from({ length: count }, () => expect(member.lock(1n)).rejects.toThrow("timed out")));
  await longReads();
  expect(member.candidates).not.toContain("lock/");
});

test.each([
  ["executed", "before"],
  ["executed", "after"],
  ["lost", "before"],
  ["lost", "after"],
] as const)("a write that was %s does not release the lock that its lease got %s it", async (fault, when) => {
  const member = new Member();
  if (when === "before") await member.lockElsewhere(1n);
  const resume = holdDeletions(member);
  member.faults.push(fault);
  await expect(member.lock(1n)).rejects.toThrow("timed out");
  if (when === "after") await member.lockElsewhere(1n);
  await resume();
  expect(member.candidates).toMatch(/^lock\/1=/);
});

test("a member opens one new session when its session has ended, and serves calls beyond its window", async () => {
  const member = new Member();
  await member.lock(1n);
  member.sessions.clear();
  await Promise.all(Array.from({ length: 10 }, () => member.lock(1n)));
  expect(member.sessions.size).toBe(1);
});

function useFakeClock(): void {
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
}

test("a member that serves occasional calls occupies only one session", async () => {
  useFakeClock();
  const member = new Member();
  for (let count = 0; count < 3; count += 1) {
    await member.lock(1n);
    vi.advanceTimersByTime(120_000);
  }
  expect(member.sessions.size).toBe(1);
});

test("at the session limit, a member writes without a session, and asks again after a minute", async () => {
  useFakeClock();
  const full = new RaftError("overloaded", "64 sessions are already open", { outcome: "not-executed", retry: "now" });
  const open = vi.fn<OpenSession>().mockRejectedValueOnce(full).mockResolvedValue({ id: 5, maxRequests: 4 });
  const session = new MemberSession(open);
  expect([await session.take(), await session.take()]).toEqual([null, null]);
  vi.advanceTimersByTime(60_000);
  expect((await session.take())?.position.id).toBe(5);
});

test("a release between a waiter's read and its watch is not missed", async () => {
  const member = new Member();
  await member.lock(1n);
  member.afterRead = () => void member.store.revoke(1n);
  expect(await stateOf(member.lock(2n))).toBe("holds");
});

test("a former leader can neither proclaim nor resign for a later term with the same key", async () => {
  const member = new Member();
  const former = await member.lock(1n);
  await member.queue.withdraw(former);
  const { revision } = await member.lock(1n);
  await expect(member.queue.proclaim(former, bytes("stale"))).rejects.toThrow("election: not leader");
  await member.queue.withdraw(former);
  expect(member.candidates).toBe(`lock/1=@${revision}`);
});

/** The response of Election.Leader, as text. */
async function leaderOf(member: Member): Promise<string> {
  const call = onBehalfOf(CONTEXT, new Map(electionRoutes(member.routes, member.host).map((each) => [each.path, each])));
  const reply = await call(Election.method.leader, encode(Election.method.leader.input, { name: bytes("lock") }));
  return Buffer.concat([reply].flat()).toString("latin1");
}

test("the leader is the oldest candidate, not older data or a younger candidate", async () => {
  const member = new Member();
  member.store.put({ key: "lock/data" });
  await member.lock(2n);
  member.store.put({ key: "lock/1", lease: 1n });
  expect(await leaderOf(member)).toContain("lock/2");
});

test("a partitioned member does not report the leader from its local state", async () => {
  const member = new Member();
  await member.lock(1n);
  member.isCutOff = true;
  await expect(leaderOf(member)).rejects.toThrow("etcdserver: no leader");
});
