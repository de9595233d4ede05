/** An in-memory store behind a `Channel`, for tests on a fake clock. A test can delay responses and withhold watch events. */

import { setImmediate } from "node:timers/promises";
import { expect, vi } from "vitest";
import { Authority } from "../../src/api/auth/authority.js";
import { DEFAULT_AUTH_SETTINGS } from "../../src/api/auth/settings.js";
import type { Backend } from "../../src/api/backend.js";
import { API_VERSION } from "../../src/api/version.js";
import { WatchService } from "../../src/api/watch/watch-service.js";
import type { Log } from "../../src/client/basics/log.js";
import { Calls } from "../../src/client/calls/calls.js";
import { createJobContext, type JobContext } from "../../src/client/jobs/context.js";
import {
  CallCode,
  type Channel,
  type ClientStream,
  RefusedCall,
  type StreamListener,
} from "../../src/client/transport/channel.js";
import { Maintenance } from "../../src/protocol/gen/maintenance_pb.js";
import {
  decodeRangeRequest,
  decodeTxnRequest,
  isReadOnly,
  WireReader,
  WireWriter,
  writeHeader,
} from "../../src/protocol/index.js";
import { encode } from "../../src/protocol/rpc.js";
import { decodeResult, encodeCommand, encodeResponseWithHeader } from "../../src/store/index.js";
import { inOneGo } from "../../src/store/steps.js";
import { IN_PROCESS } from "../../src/transport/context.js";
import { encodeRangeResponse } from "../protocol/encoders.js";
import { readRange, TestStore } from "../store/harness.js";

const ORIGIN = { clusterId: 1n, memberId: 1n, raftTerm: 1 };
export const TTL_MS = 600_000;

export interface LeaseList {
  readonly memberId: bigint;
  readonly revision: number;
  readonly ids: readonly bigint[];
}

/** Long enough for every retry and poll, and far shorter than a lease. Batches are sent by a real `setImmediate`. */
export async function settle(ms = 3000): Promise<void> {
  for (let step = 0; step < 30; step += 1) {
    await setImmediate();
    await vi.advanceTimersByTimeAsync(ms / 30);
  }
}

/** Has `value` or `error` once the promise has settled, so that no test has to await a promise that a bug leaves pending. */
export interface Tracked<T> {
  value?: T;
  error?: unknown;
}

export async function track<T>(promise: Promise<T>): Promise<Tracked<T>> {
  const tracked: Tracked<T> = {};
  promise.then(
    (value) => Object.assign(tracked, { value }),
    (error: unknown) => Object.assign(tracked, { error }),
  );
  await settle();
  return tracked;
}

/** `Calls.pause` uses node:timers/promises, which fake timers do not replace. */
export function pauseOnFakeClock(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
    signal?.addEventListener("abort", () => resolve());
    if (signal?.aborted === true) resolve();
  });
}

class FakeClockCalls extends Calls {
  override pause = pauseOnFakeClock;
}

export class ScriptedCluster implements Channel {
  readonly #watch = new WatchService(() => ({ ...ORIGIN, term: 1 }) as unknown as Backend, new Authority(DEFAULT_AUTH_SETTINGS), {
    setImmediate: (callback) => void globalThis.setImmediate(callback),
  });
  readonly store = new TestStore({ observer: this.#watch.hub });
  readonly calls: Calls;
  readonly context: JobContext;
  /** Responses to LeaseLeases that precede the true ones. */
  readonly staleLeaseLists: LeaseList[] = [];
  /** Runs between the execution of a request and its response. `Txn` is a write, and `ReadTxn` a read-only transaction. */
  beforeResponse: (method: string) => unknown = () => undefined;
  /** Runs before a request is executed. If it throws, the request is not executed, but `execute` can do that later. */
  beforeRequest: (method: string, execute: () => unknown) => unknown = () => undefined;
  /** The methods of all requests and streams so far. */
  readonly requests: string[] = [];
  dropsWatchResponses = false;
  storageVersion = API_VERSION;
  readonly #watchListeners = new Set<StreamListener>();
  readonly #leases = new Set<bigint>();
  #lastLease = 0n;

  constructor(log?: Log) {
    this.calls = new FakeClockCalls(this, log);
    this.context = createJobContext(this.calls);
  }

  /** Lease IDs count from 1, so the first candidate for "lock" has the key "lock/1". */
  grant(): bigint {
    this.#lastLease += 1n;
    this.#leases.add(this.#lastLease);
    this.store.grant(this.#lastLease, TTL_MS / 1000);
    return this.#lastLease;
  }

  revoke(id: bigint): void {
    this.#leases.delete(id);
    this.store.revoke(id);
  }

  get leases(): bigint[] {
    return [...this.#leases];
  }

  get watchStreams(): number {
    return this.#watchListeners.size;
  }

  reconnectWatches(): void {
    this.dropsWatchResponses = false;
    for (const listener of this.#watchListeners) listener.ended(null);
  }

  async unary(path: string, request: Uint8Array): Promise<Uint8Array> {
    if (path.startsWith("/quoratepb.")) throw new RefusedCall(12, "unknown service");
    const name = path.slice(path.lastIndexOf("/") + 1);
    const method = name === "Txn" && isReadOnly(decodeTxnRequest(request)) ? "ReadTxn" : name;
    this.requests.push(method);
    this.beforeRequest(method, () => this.#execute(method, request));
    const response = this.#execute(method, request);
    await this.beforeResponse(method);
    return response;
  }

  /** Keep-alive requests get no response. */
  stream(path: string, listener: StreamListener): ClientStream {
    this.requests.push(path.slice(path.lastIndexOf("/") + 1));
    const ignore = (): void => undefined;
    const flow = { pause: ignore, resume: ignore };
    const method = this.#watch.routes().find((each) => each.path === path);
    if (method?.kind !== "stream") return { ...flow, send: ignore, cancel: ignore };
    this.#watchListeners.add(listener);
    const server = method.open({
      ...flow,
      context: { path, caller: IN_PROCESS, metadata: {}, timeoutMs: null },
      send: (reply) => {
        const message = reply instanceof Uint8Array ? reply : Buffer.concat(reply);
        if (!this.dropsWatchResponses) queueMicrotask(() => listener.message(message));
        return true;
      },
      end: ignore,
      fail: ignore,
    });
    const cancel = (): void => {
      this.#watchListeners.delete(listener);
      server.ended();
    };
    return { ...flow, send: (message) => server.message(message), cancel };
  }

  close(): void {}

  #execute(method: string, request: Uint8Array): Uint8Array {
    const { machine } = this.store;
    switch (method) {
      case "Txn": {
        const result = decodeResult(this.store.command(encodeCommand("txn", request)));
        if (!result.ok) throw new RefusedCall(CallCode.FAILED_PRECONDITION, result.fault.message);
        return encodeResponseWithHeader(ORIGIN, result);
      }
      case "ReadTxn": {
        const reply = inOneGo(machine.txnResponseInSteps(decodeTxnRequest(request), ORIGIN));
        return "code" in reply ? expect.unreachable(reply.message) : reply;
      }
      case "Range": {
        const result = readRange(machine, decodeRangeRequest(request));
        if (!result.ok) return expect.unreachable(result.fault.message);
        return encodeRangeResponse(result.response, { ...ORIGIN, revision: result.revision });
      }
      case "Status":
        return encode(Maintenance.method.status.output, { storageVersion: this.storageVersion });
      case "LeaseGrant":
        return this.#leaseResponse(this.grant());
      case "LeaseRevoke":
        this.revoke(leaseIdOf(request));
        return new Uint8Array(0);
      case "LeaseTimeToLive":
        return this.#leaseResponse(leaseIdOf(request));
      case "LeaseLeases":
        return encodeLeaseList(
          this.staleLeaseLists.shift() ?? { memberId: 1n, revision: machine.currentRevision, ids: [...this.#leases] },
        );
      default:
        throw new Error(`${method} is not implemented`);
    }
  }

  #leaseResponse(id: bigint): Uint8Array {
    const writer = new WireWriter();
    writer.int64ExactField(2, id);
    writer.int64Field(3, this.#leases.has(id) ? TTL_MS / 1000 : -1);
    return writer.finish();
  }
}

function leaseIdOf(request: Uint8Array): bigint {
  const reader = new WireReader(request);
  reader.tag();
  return reader.int64Exact();
}

function encodeLeaseList({ memberId, revision, ids }: LeaseList): Uint8Array {
  const writer = new WireWriter();
  writeHeader(writer, { ...ORIGIN, memberId, revision });
  for (const id of ids) {
    const status = writer.beginMessage(2);
    writer.int64ExactField(1, id);
    writer.endMessage(status);
  }
  return writer.finish();
}
