/**
 * A channel to a remote cluster. It sends writes to the leader if it is known, and balances other calls over the responsive servers. Each call goes to one server; retries are handled
 * in calls.ts.
 */
import type { TlsCredentials } from "@quorate/raft/internal";
import type { Log } from "../../basics/log.js";
import { CallCode, CallError, type CallOptions, type Channel, RefusedCall, type StreamListener } from "../channel.js";
import type { Http2Call } from "./call.js";
import { type CallTarget, Endpoint, REDIALS_AFTER_REFUSAL } from "./endpoint.js";

export class RemoteChannel implements Channel {
  readonly #endpoints: readonly Endpoint[];
  #turn = Math.floor(Math.random() * 1000);
  #isClosed = false;

  constructor(endpoints: readonly Endpoint[]) {
    this.#endpoints = endpoints;
    for (const endpoint of endpoints) endpoint.onSuspected = () => this.#refreshAfter(endpoint);
  }

  /** The addresses must be normalized (see address.ts). */
  static to(addresses: readonly string[], credentials: TlsCredentials | null = null, log?: Log): RemoteChannel {
    return new RemoteChannel(addresses.map((address) => new Endpoint(address, { credentials, log })));
  }

  unary(path: string, request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const { timeoutMs, maxDurationMs = timeoutMs, signal, isStale = false, isWrite, token } = options;
    return new Promise((resolve, reject) => {
      let response: Uint8Array | null = null;
      const deadline = performance.now() + maxDurationMs;
      let heardAt = Number.NEGATIVE_INFINITY;
      const settle = (action: () => void): void => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", aborted);
        action();
      };
      const giveUp = (error: CallError, reason?: "silent"): void => {
        call.cancel(reason);
        settle(() => reject(error));
      };
      const aborted = (): void => giveUp(new CallError(CallCode.CANCELLED, "the call was aborted", call.hasLeft));
      const expired = (): void => {
        const silentAt = heardAt + timeoutMs;
        const leftMs = Math.min(silentAt, deadline) - performance.now();
        const message = `no response within ${Math.round(silentAt > deadline ? maxDurationMs : timeoutMs)} ms`;
        if (leftMs >= 1) timer = setTimeout(expired, leftMs);
        else giveUp(new CallError(CallCode.DEADLINE_EXCEEDED, message, call.hasLeft), "silent");
      };
      let timer = setTimeout(expired, timeoutMs);
      const call = new RoutedCall({
        heard: () => {
          heardAt = performance.now();
        },
        message: (bytes) => {
          response = bytes;
        },
        ended: (error) =>
          settle(() => {
            if (error !== null) reject(error);
            else if (response === null) reject(new CallError(CallCode.INTERNAL, "the server sent no response message"));
            else resolve(response);
          }),
      });
      call.sendLast(request);
      signal?.addEventListener("abort", aborted, { once: true });
      this.#route(call, { path, isStale, isBackground: false, isWrite, token });
    });
  }

  stream(path: string, listener: StreamListener, isBackground = false, token?: string): Http2Call {
    const call = new RoutedCall(listener);
    this.#route(call, { path, isStale: false, isBackground, token });
    return call;
  }

  close(): void {
    this.#isClosed = true;
    for (const endpoint of this.#endpoints) endpoint.close();
  }

  /**
   * A NAT or firewall that has forgotten one connection has probably forgotten them all, and trying each in turn would outlast a
   * call's timeout. The suspect is redialed only as a last resort, because its server may be the cause.
   */
  #refreshAfter(suspect: Endpoint): void {
    const others = this.#endpoints.filter((endpoint) => endpoint !== suspect && endpoint.isConnected);
    for (const endpoint of others.length > 0 ? others : [suspect]) endpoint.refresh();
  }

  #route(call: RoutedCall, target: CallTarget): void {
    const begin = (endpoint: Endpoint): void => call.begin((listener) => endpoint.open(target, listener));
    // Fast path: if the leader is known or all endpoints are healthy, route the call synchronously.
    const leader = target.isWrite === true ? this.#endpoints.find(({ isLeader }) => isLeader) : undefined;
    const endpoint = leader ?? (this.#endpoints.every(isHealthy) ? this.#next(isHealthy) : null);
    if (endpoint !== null) begin(endpoint);
    else this.#choose().then(begin, (error: CallError) => call.fail(error));
  }

  /** Picks an endpoint. Also dials the disconnected ones, so that later calls are balanced over all servers. */
  async #choose(redials = 0): Promise<Endpoint> {
    if (this.#isClosed) throw new CallError(CallCode.CANCELLED, "the store is closed", false);
    const skipsBackoff = redials > 0;
    const dialled = this.#endpoints.flatMap(
      (endpoint) => (endpoint.isConnected ? endpoint.dialing : endpoint.connect({ skipsBackoff })) ?? [],
    );
    for (const each of dialled) each.catch(() => undefined);
    // A server that failed recently may have recovered, for example after an election. Trying it is quicker than waiting for a dial.
    const ready = this.#next(isHealthy) ?? this.#next(isResponsive);
    if (ready !== null) return ready;
    await Promise.any(dialled).catch(() => undefined);
    const next = this.#next(isResponsive) ?? this.#next(({ isConnected }) => isConnected);
    if (next !== null) return next;
    const refusals = this.#endpoints.map(({ refusal }) => refusal);
    if (!refusals.includes(null)) {
      const confirmed = await Promise.all(this.#endpoints.map((endpoint) => endpoint.isRefusalConfirmed()));
      if (redials < REDIALS_AFTER_REFUSAL && confirmed.includes(false)) return this.#choose(redials + 1);
      throw new RefusedCall(CallCode.UNAUTHENTICATED, [...new Set(refusals)].join("; "));
    }
    const reasons = this.#endpoints.map(({ address, failure }) => `${address}: ${failure}`);
    throw new CallError(CallCode.UNAVAILABLE, `no server is reachable: ${reasons.join("; ")}`, false);
  }

  #next(isFit: (endpoint: Endpoint) => boolean): Endpoint | null {
    const fit = this.#endpoints.filter(isFit);
    if (fit.length === 0) return null;
    this.#turn += 1;
    return fit[this.#turn % fit.length] ?? null;
  }
}

const isHealthy = (endpoint: Endpoint): boolean => endpoint.isHealthy;
const isResponsive = (endpoint: Endpoint): boolean => endpoint.isResponsive;

/** A call that may still be waiting for a connection or a token. Its operations are queued until it begins. */
export class RoutedCall implements Http2Call {
  readonly #listener: StreamListener;
  #call: Http2Call | null = null;
  #waiting: ((call: Http2Call) => void)[] = [];
  #isOver = false;

  constructor(listener: StreamListener) {
    this.#listener = listener;
  }

  /** Whether the call may have reached a server. */
  get hasLeft(): boolean {
    return this.#call !== null;
  }

  begin(open: (listener: StreamListener) => Http2Call): void {
    if (this.#isOver) return;
    try {
      this.#call = open(this.#listener);
    } catch (error) {
      const lost = error instanceof CallError ? error : new CallError(CallCode.UNAVAILABLE, (error as Error).message, false);
      this.fail(lost);
      return;
    }
    for (const action of this.#waiting.splice(0)) action(this.#call);
  }

  fail(error: CallError): void {
    if (this.#isOver) return;
    this.#isOver = true;
    // Notify asynchronously, like any other call, so that the caller is never reentered.
    queueMicrotask(() => this.#listener.ended(error));
  }

  send(message: Uint8Array): void {
    this.#do((call) => call.send(message));
  }

  sendLast(message: Uint8Array): void {
    this.#do((call) => call.sendLast(message));
  }

  pause(): void {
    this.#do((call) => call.pause());
  }

  resume(): void {
    this.#do((call) => call.resume());
  }

  cancel(reason?: "silent"): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#call?.cancel(reason);
  }

  #do(action: (call: Http2Call) => void): void {
    if (this.#isOver) return;
    if (this.#call === null) this.#waiting.push(action);
    else action(this.#call);
  }
}
