/**
 * A channel to a remote cluster. It sends writes to the leader if it is known, and balances other calls over the responsive servers. Each call goes to one server; retries are handled
 * in calls.ts. With several endpoints, it uses only those of one cluster (cluster-pin.ts).
 */
import type { TlsCredentials } from "@quorate/raft/internal";
import { Auth } from "../../../protocol/gen/auth_pb.js";
import { pathOf } from "../../../protocol/rpc.js";
import { type Log, PROCESS_LOG } from "../../basics/log.js";
import { CallCode, CallError, type CallOptions, type Channel, RefusedCall, type StreamListener } from "../channel.js";
import type { Http2Call } from "./call.js";
import { type CheckLogin, ClusterCheck } from "./cluster-check.js";
import { type CallTarget, Endpoint, REDIALS_AFTER_REFUSAL } from "./endpoint.js";

const AUTHENTICATE = pathOf(Auth.method.authenticate);

export class RemoteChannel implements Channel {
  readonly #endpoints: readonly Endpoint[];
  /** Null if there is only one endpoint. */
  readonly #check: ClusterCheck | null;
  #turn = Math.floor(Math.random() * 1000);
  #isClosed = false;

  constructor(endpoints: readonly Endpoint[], log = PROCESS_LOG) {
    this.#endpoints = endpoints;
    this.#check = endpoints.length > 1 ? new ClusterCheck(endpoints, log) : null;
    for (const endpoint of endpoints) endpoint.onSuspected = () => this.#refreshAfter(endpoint);
  }

  /** The addresses must be normalized (see address.ts). */
  static to(addresses: readonly string[], credentials: TlsCredentials | null = null, log?: Log): RemoteChannel {
    return new RemoteChannel(
      addresses.map((address) => new Endpoint(address, { credentials, log })),
      log,
    );
  }

  get conflict(): string | null {
    return this.#check?.conflict ?? null;
  }

  /** Lets the channel log in to a server that rejects the calls' token, in order to learn its cluster ID. */
  setLogin(login: CheckLogin): void {
    if (this.#check !== null) this.#check.login = login;
  }

  unary(path: string, request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const { timeoutMs, maxDurationMs = timeoutMs, signal, isStale = false, isWrite, hasPriority, token } = options;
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
      this.#route(call, { path, isStale, isBackground: false, isWrite, hasPriority, token });
    });
  }

  stream(path: string, listener: StreamListener, isBackground = false, token?: string): Http2Call {
    const call = new RoutedCall(listener);
    this.#route(call, { path, isStale: false, isBackground, token });
    return call;
  }

  close(): void {
    this.#isClosed = true;
    this.#check?.close();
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
    const begin = (endpoint: Endpoint): void =>
      call.begin((listener) => {
        // The connection or the decision may have changed since the endpoint was chosen.
        if (!this.#mayUse(endpoint, target)) throw this.#unreachable();
        return endpoint.open(target, listener);
      });
    if (target.path !== AUTHENTICATE) this.#check?.use(target.token);
    // Fast path: if the leader is known or all endpoints are healthy, route the call synchronously.
    const leader = target.isWrite === true ? this.#endpoints.find((each) => each.isLeader && this.#admits(each)) : undefined;
    const endpoint =
      leader ?? (this.#endpoints.every((each) => each.isHealthy && this.#admits(each)) ? this.#next(isHealthy) : null);
    // A client that only writes needs no other connection, but must still notice a second cluster.
    if (leader !== undefined)
      for (const each of this.#endpoints) if (!each.isConnected && each.dialing === null) each.connect()?.catch(() => undefined);
    if (endpoint !== null) begin(endpoint);
    else this.#choose(call, target).then(begin, (error: CallError) => call.fail(error));
  }

  #admits(endpoint: Endpoint): boolean {
    return this.#check?.admits(endpoint) ?? true;
  }

  /** A login cannot wait for the check, which needs its token. */
  #mayUse(endpoint: Endpoint, { path }: CallTarget): boolean {
    return this.#admits(endpoint) || (path === AUTHENTICATE && !this.#endpoints.some((each) => this.#admits(each)));
  }

  /** Picks an endpoint. Also dials the disconnected ones, so that later calls are balanced over all servers. */
  async #choose(call: RoutedCall, target: CallTarget, redials = 0): Promise<Endpoint> {
    if (this.#isClosed) throw new CallError(CallCode.CANCELLED, "the store is closed", false);
    const skipsBackoff = redials > 0;
    const dialed = this.#endpoints.flatMap(
      (endpoint) => (endpoint.isConnected ? endpoint.dialing : endpoint.connect({ skipsBackoff })) ?? [],
    );
    for (const each of dialed) each.catch(() => undefined);
    const pick = (isFit: (endpoint: Endpoint) => boolean): Endpoint | null =>
      this.#next((endpoint) => isFit(endpoint) && this.#mayUse(endpoint, target));
    // Only an update notices that the last connection to a cluster has been lost.
    const check = target.path === AUTHENTICATE ? null : this.#check;
    if (!this.#endpoints.some((each) => this.#admits(each))) check?.update();
    // A load balancer may have chosen a member of another cluster. No call ever fails there, so nothing else would redial.
    if (check?.isPending === false && check.conflict === null)
      for (const each of this.#endpoints) if (!this.#admits(each)) each.passOver();
    // A server that failed recently may have recovered, for example after an election. Trying it is quicker than waiting for a dial.
    const ready = pick(isHealthy) ?? pick(isResponsive);
    if (ready !== null) return ready;
    if (check?.isPending !== true) await Promise.any(dialed).catch(() => undefined);
    while (check?.isPending === true && !call.isOver && !this.#endpoints.some((each) => each.isResponsive && this.#admits(each)))
      await check.changed(target.isBackground);
    const next = pick(isResponsive) ?? pick(({ isConnected }) => isConnected);
    if (next !== null) return next;
    const refusals = this.#endpoints.map(({ refusal }) => refusal);
    if (!refusals.includes(null)) {
      const confirmed = await Promise.all(this.#endpoints.map((endpoint) => endpoint.isRefusalConfirmed()));
      if (redials < REDIALS_AFTER_REFUSAL && confirmed.includes(false)) return this.#choose(call, target, redials + 1);
      throw new RefusedCall(CallCode.UNAUTHENTICATED, [...new Set(refusals)].join("; "));
    }
    throw this.#unreachable();
  }

  #unreachable(): CallError {
    const reasonOf = (endpoint: Endpoint): string =>
      endpoint.isConnected && this.#check !== null ? this.#check.objection(endpoint) : endpoint.failure;
    const reasons = this.#endpoints.map((endpoint) => `${endpoint.address}: ${reasonOf(endpoint)}`);
    return new CallError(CallCode.UNAVAILABLE, this.conflict ?? `no server is reachable: ${reasons.join("; ")}`, false);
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

  get isOver(): boolean {
    return this.#isOver;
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
    // Opening a stream runs async hooks, so a pause check may have cancelled the call, and told its caller that it was never sent.
    if (this.isOver) this.#call.cancel();
    else for (const action of this.#waiting.splice(0)) action(this.#call);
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
