/** The server's side of locks when the member is cut off, and when calls are given up at a bad moment. */
import { setImmediate as turn } from "node:timers/promises";
import { expect, test } from "vitest";
import { CandidateQueue } from "../../src/api/locks/queue.js";
import { decodeTxnRequest, isReadOnly, isSerializable } from "../../src/protocol/index.js";
import { decodeResult, encodeCommand, encodeResponseWithHeader, WatchHub } from "../../src/store/index.js";
import { GrpcCode, GrpcError } from "../../src/transport/grpc/status.js";
import { bytes, OPEN, TestStore } from "../store/harness.js";

const ORIGIN = { clusterId: 1n, memberId: 2n, raftTerm: 3 };

class Member {
  readonly hub = new WatchHub(() => void turn().then(() => this.hub.step()));
  readonly store = new TestStore({ observer: this.hub });
  isCutOff = false;
  /** Transactions that delete are executed after it. */
  beforeDeletions: Promise<void> = Promise.resolve();
  readonly queue = new CandidateQueue((_method, request) => this.txn(request), this.hub);

  constructor() {
    for (const lease of [1n, 2n]) this.store.grant(lease);
  }

  get candidates(): string {
    return this.store.list({ key: "lock/", rangeEnd: OPEN });
  }

  lock(lease: bigint, signal = new AbortController().signal): Promise<{ readonly revision: number }> {
    return this.queue.win({ name: bytes("lock"), lease, value: bytes("") }, signal);
  }

  private async txn(command: Uint8Array): Promise<Uint8Array> {
    const request = decodeTxnRequest(command);
    if (this.isCutOff && !isSerializable(request)) throw new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: no leader");
    if (isReadOnly(request)) {
      const answer = this.store.machine.answerTxn(request, ORIGIN);
      return "code" in answer ? expect.unreachable(answer.message) : answer;
    }
    if (request.success[0]?.kind === "deleteRange") await this.beforeDeletions;
    const result = decodeResult(this.store.command(encodeCommand("txn", command)));
    return result.ok ? encodeResponseWithHeader(ORIGIN, result) : expect.unreachable(result.fault.message);
  }
}

async function longReads(): Promise<void> {
  for (let count = 0; count < 20; count += 1) await turn();
}

test("a member that is cut off gives nobody a lock: the lease of who waits may have ended", async () => {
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

test("a call that is given up takes nothing from the next one of the same lease", async () => {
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
