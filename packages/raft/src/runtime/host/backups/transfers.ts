/**
 * Moves backups between hosts. A *transfer* runs a job on another host, or on this one, and the two take turns to send a chunk. So each
 * side holds one chunk at a time, and a slow disk slows the other side down.
 *
 * All notes use the bulk connections, which deliver them in order, and none is sent twice, so a transfer does not use
 * `Exchange.ask`. The caller pings the job regularly. If the ping finds the job idle although the caller still waits, a note was
 * lost with its connection, and the transfer fails.
 */

import { invariant } from "../../../core/invariants.js";
import { EMPTY_BYTES, type MemberId, type Micros } from "../../../core/types.js";
import { decodeUtf8, encodeUtf8Lossy } from "../../../core/utf8.js";
import { memberName } from "../../member-id.js";
import { AbortableCall } from "../../process/abortable-call.js";
import type { Exchange } from "../../process/exchange.js";
import { perform, runTask, type Task } from "../../task.js";
import type { NoteOfKind, ResponseTo } from "../../wire/host-notes.js";
import { encodeNote } from "../../wire/payload.js";
import { electionTimeouts, isHostDown, ownIdOf, type Root } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";

export const CHUNK_BYTES = 256 * 1024;
const MAX_JOBS = 256;

type TransferRequest = NoteOfKind<"transferRequest">;
type TransferReply = ResponseTo<"transferRequest">;
export type TransferJob = TransferRequest["job"];

export interface JobContext {
  /** The number of the group. */
  readonly group: number;
  /** The caller's first chunk. */
  readonly first: Uint8Array;
  readonly from: MemberId;
  readonly run: AbortableCall;
  /** When the caller's latest chunk or ping has arrived. */
  heardAt(): Micros;
  /** Replies, and returns the caller's next chunk. */
  reply(data: Uint8Array): Task<Uint8Array>;
}

/** Its result is the last reply. */
export type Job = (context: JobContext) => Task<Uint8Array>;

export interface Transfer {
  /** Sends a chunk, and returns the reply. Calls must not overlap. */
  roundTrip(data?: Uint8Array): Task<{ readonly data: Uint8Array; readonly isLast: boolean }>;
  /** Cancels the job, unless it has ended. */
  close(): void;
}

interface Outgoing {
  readonly to: MemberId;
  request: TransferRequest;
  heardAt: Micros;
  /** Null unless the caller waits for a reply. */
  settle: ((error: Error | null, reply?: TransferReply) => void) | null;
}

interface RunningJob {
  readonly from: MemberId;
  request: TransferRequest;
  heardAt: Micros;
  readonly run: AbortableCall;
  /** Null unless the job waits for a chunk. */
  resume: ((error: null, data: Uint8Array) => void) | null;
  readonly whenEnded: (() => void)[];
}

export class Transfers {
  readonly #root: Root;
  readonly #exchange: Exchange;
  readonly #jobs: Readonly<Record<TransferJob, Job>>;
  /** By request ID. */
  readonly #outgoing = new Map<number, Outgoing>();
  /** By caller and request ID. */
  readonly #running = new Map<string, RunningJob>();
  /** The notes that a connection has not taken yet, oldest first. */
  readonly #unsent = new Map<MemberId, Uint8Array[]>();
  #nextPingAt: Micros = 0;
  #isClosed = false;

  constructor(root: Root, exchange: Exchange, jobs: Readonly<Record<TransferJob, Job>>) {
    this.#root = root;
    this.#exchange = exchange;
    this.#jobs = jobs;
    // The data is a view of a network buffer.
    exchange.on("transferRequest", (note, from) =>
      this.#requested(from, { ...note, data: EMPTY_BYTES }, new Uint8Array(note.data)),
    );
    exchange.on("transferReply", (note, from) => this.#replied(from, { ...note, data: new Uint8Array(note.data) }));
    root.whenStopped.add(() => this.close());
  }

  /** The job starts with the first round trip. */
  open(to: MemberId, job: TransferJob, subject: number, run: AbortableCall): Transfer {
    const root = this.#root;
    const requestId = this.#exchange.newRequestId();
    const request = { kind: "transferRequest", requestId, sequence: 0, job, subject, step: "chunk", data: EMPTY_BYTES } as const;
    const outgoing: Outgoing = { to, request, heardAt: 0, settle: null };
    const send = (data: Uint8Array, settle: NonNullable<Outgoing["settle"]>): void => {
      invariant(outgoing.settle === null, "a transfer has one chunk in flight", `group ${subject}`);
      const obstacle = this.#obstacleOf(to);
      if (obstacle !== null) return settle(new Error(obstacle));
      outgoing.request = { ...request, sequence: outgoing.request.sequence + 1 };
      Object.assign(outgoing, { heardAt: root.clock.now(), settle });
      this.#outgoing.set(requestId, outgoing);
      this.#send(to, { ...outgoing.request, data });
    };
    return {
      *roundTrip(data = EMPTY_BYTES) {
        const reply = yield* run.wait<TransferReply>((done) => send(data, done));
        return { data: reply.data, isLast: reply.status === "done" };
      },
      close: () => {
        if (this.#outgoing.delete(requestId)) this.#send(to, { ...outgoing.request, step: "cancel" });
      },
    };
  }

  #obstacleOf(host: MemberId): string | null {
    if (this.#isClosed) return "this host is closing";
    return isHostDown(this.#root, host) ? `${memberName(host)} is down: start it` : null;
  }

  #replied(from: MemberId, reply: TransferReply): void {
    const outgoing = this.#outgoing.get(reply.requestId);
    if (outgoing?.to !== from) return;
    outgoing.heardAt = this.#root.clock.now();
    if (reply.sequence !== outgoing.request.sequence || reply.status === "busy" || outgoing.settle === null) return;
    const { settle } = outgoing;
    outgoing.settle = null;
    if (reply.status === "done") this.#outgoing.delete(reply.requestId);
    settle(reply.status === "failed" ? new Error(`on ${memberName(from)}, ${decodeUtf8(reply.data)}`) : null, reply);
  }

  #requested(from: MemberId, request: TransferRequest, data: Uint8Array): void {
    const key = `${request.requestId} ${from}`;
    const job = this.#running.get(key);
    const fail = (reason: string): void => this.#reply(from, request, "failed", encodeUtf8Lossy(reason));
    if (job !== undefined) job.heardAt = this.#root.clock.now();
    if (request.step === "cancel") return job?.run.abort(new Error("the transfer was cancelled"));
    if (this.#isClosed || !this.#root.isUp) return fail("the host is not running");
    if (request.step === "ping" && job?.resume === null) return this.#reply(from, request, "busy", EMPTY_BYTES);
    if (request.step === "chunk" && request.sequence === 1 && job === undefined)
      return this.#running.size < MAX_JOBS
        ? this.#start(key, from, request, data)
        : fail(`${MAX_JOBS} transfers are in progress`);
    if (request.step === "ping" || job?.resume == null || request.sequence !== job.request.sequence + 1)
      return fail("the transfer was interrupted");
    const { resume } = job;
    Object.assign(job, { request, resume: null });
    resume(null, data);
  }

  #start(key: string, from: MemberId, request: TransferRequest, first: Uint8Array): void {
    const run = new AbortableCall(this.#root);
    const job: RunningJob = { from, request, heardAt: this.#root.clock.now(), run, resume: null, whenEnded: [] };
    this.#running.set(key, job);
    const reply = (data: Uint8Array): Task<Uint8Array> =>
      run.wait((resume) => {
        job.resume = resume;
        this.#reply(from, job.request, "more", data);
      });
    runTask(
      () => this.#jobs[request.job]({ group: request.subject, first, from, run, reply, heardAt: () => job.heardAt }),
      (error, last) => {
        this.#running.delete(key);
        this.#reply(from, job.request, last === null ? "failed" : "done", last ?? encodeUtf8Lossy(error?.message ?? ""));
        for (const ended of job.whenEnded) ended();
      },
    );
  }

  #reply(to: MemberId, { requestId, sequence }: TransferRequest, status: TransferReply["status"], data: Uint8Array): void {
    this.#send(to, { kind: "transferReply", requestId, sequence, status, data });
  }

  #send(to: MemberId, note: TransferRequest | TransferReply): void {
    const root = this.#root;
    if (to === ownIdOf(root)) return root.clock.setImmediate(() => this.#exchange.received(to, note));
    this.#unsent.getOrInsert(to, []).push(encodeNote(0, note));
    this.#sendWaiting(to);
  }

  #sendWaiting(to: MemberId): void {
    const { hostProcess, hasStopped } = this.#root;
    const notes = this.#unsent.get(to) ?? [];
    const connection = hasStopped ? null : hostProcess.peers.connectionTo(to, "bulk");
    while (connection !== null && notes[0] !== undefined && hostProcess.peers.send(connection, notes[0], "bulk")) notes.shift();
    // A note that is dropped counts as lost with its connection.
    if (notes.length === 0 || notes.length > MAX_JOBS || hostProcess.isDown(to)) this.#unsent.delete(to);
    if (connection !== null) hostProcess.flush();
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const root = this.#root;
    for (const to of this.#unsent.keys()) this.#sendWaiting(to);
    const now = root.clock.now();
    if (now < this.#nextPingAt) return;
    this.#nextPingAt = now + electionTimeouts(root, TIMEOUTS.transferPing);
    const silentSince = now - electionTimeouts(root, TIMEOUTS.transferSilence);
    const isLost = (host: MemberId, heardAt: Micros): boolean =>
      heardAt < (isHostDown(root, host) ? now - electionTimeouts(root, TIMEOUTS.transferHostDown) : silentSince);
    for (const { from, heardAt, run } of this.#running.values())
      if (isLost(from, heardAt)) run.abort(new Error("the transfer was interrupted"));
    for (const { to, heardAt, request, settle } of [...this.#outgoing.values()])
      if (settle !== null && isLost(to, heardAt)) settle(new Error(`${memberName(to)} has stopped responding: start it`));
      else this.#send(to, { ...request, step: "ping" });
  }

  /** Cancels the jobs that write the files of these groups, and returns once they have ended. */
  *endFills(isMeant: (group: number) => boolean): Task<void> {
    for (const { request, run, whenEnded } of this.#running.values())
      if (request.job.startsWith("fill") && isMeant(request.subject))
        yield* perform((done) => {
          whenEnded.push(() => done(null));
          run.abort(new Error("the restore was abandoned"));
        });
  }

  close(): void {
    this.#isClosed = true;
    for (const { run } of this.#running.values()) run.abort(new Error("the host is closing"));
    for (const { settle } of this.#outgoing.values()) settle?.(new Error("this host is closing"));
  }
}
