/**
 * Hashes and checks passwords in worker threads. One hash takes about as long as the interval between heartbeats, so it must not
 * run on the event loop. Client addresses take turns, so a burst of logins from one address does not lock out the others.
 */

import { existsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { Worker } from "node:worker_threads";
import { startWorker } from "@quorate/raft/internal";
import type { CallContext } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { SERVER_STOPPED, TOO_MANY_REQUESTS } from "../errors.js";
import { deadlineOf } from "../store-access.js";
import type { PasswordJob } from "./password-worker.js";

/** bcrypt ignores the rest of a password. */
export const MAX_PASSWORD_BYTES = 72;
export const MAX_WAITING_PER_ADDRESS = 256;
const MAX_WAITING = 4096;
const MAX_THREADS = 4;
/** An idle thread takes about 10 MB. */
const IDLE_MS = 30_000;

export function isBcryptHash(bytes: Uint8Array): boolean {
  return /^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$/.test(Buffer.from(bytes).toString("latin1"));
}

interface Waiting {
  readonly job: PasswordJob;
  readonly deadline: number;
  readonly resolve: (result: string | boolean) => void;
  readonly reject: (error: unknown) => void;
}

export class Passwords {
  readonly #cost: number;
  readonly #maxThreads: number;
  /** By client address, in the order of their turns. */
  readonly #queues = new Map<string | null, Waiting[]>();
  /** The job that each thread is running, or the timer that stops it if it is idle. */
  readonly #threads = new Map<Worker, Waiting | NodeJS.Timeout>();
  #waiting = 0;
  #isStopped = false;

  constructor(cost: number, threadLimit = MAX_THREADS) {
    this.#cost = cost;
    // One core is left for the event loop.
    this.#maxThreads = Math.max(1, Math.min(MAX_THREADS, threadLimit, availableParallelism() - 1));
  }

  async hash(password: string, context: CallContext): Promise<Uint8Array> {
    const bytes = Buffer.byteLength(password);
    if (bytes > MAX_PASSWORD_BYTES)
      throw new GrpcError(
        GrpcCode.INVALID_ARGUMENT,
        `quorate: the password has ${bytes} bytes, but bcrypt allows at most ${MAX_PASSWORD_BYTES}: choose a shorter one`,
      );
    return Buffer.from(String(await this.#run({ password, cost: this.#cost }, context)));
  }

  /** An empty hash matches nothing, but takes as long, so that the response time does not reveal whether a user exists. */
  async matches(password: string, hash: Uint8Array, context: CallContext): Promise<boolean> {
    // A copy, because a slice would keep a long password in memory while it waits.
    const start = Buffer.from(password.slice(0, MAX_PASSWORD_BYTES + 1)).toString();
    const job = hash.length === 0 ? { cost: this.#cost } : { hash: Buffer.from(hash).toString("latin1") };
    return (await this.#run({ password: start, ...job }, context)) === true;
  }

  stop(): void {
    this.#isStopped = true;
    for (const waiting of [...this.#queues.values()].flat()) waiting.reject(SERVER_STOPPED);
    this.#queues.clear();
    for (const worker of this.#threads.keys()) this.#discard(worker, SERVER_STOPPED);
  }

  #run(job: PasswordJob, context: CallContext): Promise<string | boolean> {
    const { address } = context.caller;
    const queue = this.#queues.get(address) ?? [];
    if (this.#isStopped) throw SERVER_STOPPED;
    if (queue.length >= MAX_WAITING_PER_ADDRESS || this.#waiting >= MAX_WAITING) throw TOO_MANY_REQUESTS;
    return new Promise((resolve, reject) => {
      queue.push({ job, deadline: deadlineOf(context), resolve, reject });
      this.#queues.set(address, queue);
      this.#waiting += 1;
      this.#dispatch();
    });
  }

  #dispatch(): void {
    while (this.#queues.size > 0) {
      const idle = [...this.#threads].find(([, state]) => !("job" in state));
      if (idle === undefined && this.#threads.size >= this.#maxThreads) return;
      const waiting = this.#takeNext();
      try {
        if (performance.now() > waiting.deadline) throw new GrpcError(GrpcCode.DEADLINE_EXCEEDED, "context deadline exceeded");
        const worker = idle?.[0] ?? this.#spawn();
        clearTimeout(idle?.[1] as NodeJS.Timeout | undefined);
        this.#threads.set(worker, waiting);
        worker.ref();
        worker.postMessage(waiting.job);
      } catch (error) {
        waiting.reject(error);
      }
    }
  }

  #takeNext(): Waiting {
    const [address, queue] = this.#queues.entries().next().value as [string | null, Waiting[]];
    const waiting = queue.shift() as Waiting;
    this.#queues.delete(address);
    if (queue.length > 0) this.#queues.set(address, queue);
    this.#waiting -= 1;
    return waiting;
  }

  #spawn(): Worker {
    checkWorkerFile();
    const worker = startWorker(
      "environment",
      (inherited) => new Worker(new URL("./password-worker.js", import.meta.url), { ...inherited }),
    );
    worker.on("message", (result: string | boolean) => {
      const state = this.#threads.get(worker);
      if (state === undefined || !("job" in state)) return;
      state.resolve(result);
      worker.unref();
      this.#threads.set(worker, setTimeout(() => this.#discard(worker, null), IDLE_MS).unref());
      this.#dispatch();
    });
    worker.on("error", (error) => this.#discard(worker, error));
    return worker;
  }

  #discard(worker: Worker, error: unknown): void {
    const state = this.#threads.get(worker);
    this.#threads.delete(worker);
    if (state !== undefined && "job" in state) state.reject(error);
    else clearTimeout(state);
    void worker.terminate();
    this.#dispatch();
  }
}

function checkWorkerFile(): void {
  // A CommonJS bundle has no `import.meta.url`.
  const here: string | undefined = import.meta.url;
  if (here?.startsWith("file:") === true && existsSync(new URL("./password-worker.js", import.meta.url))) return;
  throw new GrpcError(
    GrpcCode.FAILED_PRECONDITION,
    'quorate: passwords need the file password-worker.js, which this server lacks: if it is bundled, mark "quorate" as external',
  );
}
