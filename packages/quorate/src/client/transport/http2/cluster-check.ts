/** Learns the cluster ID of each connection, and applies the decisions of cluster-pin.ts. */
import type { Log } from "../../basics/log.js";
import { admits, advance, describeConflict, GATHER_MS, isInDoubt, isPending, UNPINNED, type View } from "../cluster-pin.js";
import type { ClientConnection } from "./connection.js";
import type { Endpoint } from "./endpoint.js";
import { type LogInAt, Probe } from "./probe.js";

/** The pause between two rounds of Status requests doubles within these bounds. */
const MIN_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1000;
/** After this many connections in a row have ended with their first request, a call must be able to be that request. */
const MAX_SPENT = 2;

/** The client's credentials. */
export interface CheckLogin {
  readonly logInAt: LogInAt;
  /** Makes the next call log in again. */
  readonly expire: () => void;
}

export class ClusterCheck {
  /** Why new calls must be refused, or null. */
  conflict: string | null = null;
  /** Whether a response is due that may admit an endpoint. */
  isPending = false;
  login: CheckLogin | null = null;

  readonly #endpoints: readonly Endpoint[];
  readonly #log: Log;
  readonly #probes = new WeakMap<ClientConnection, Probe>();
  readonly #admitted = new WeakSet<ClientConnection>();
  readonly #spent = new Map<Endpoint, number>();
  #state = UNPINNED;
  /** The token of the latest call. Null before the first call, because only that brings a token to ask with. */
  #token: string | undefined | null = null;
  #pauseMs = MIN_PAUSE_MS;
  #roundTimer: NodeJS.Timeout | undefined;
  #gatherTimer: NodeJS.Timeout | undefined;
  #waiters: (() => void)[] = [];
  /** Keeps the process alive while a call waits, because the probes do not. */
  #holdTimer: NodeJS.Timeout | undefined;
  /** A cluster has been pinned, or a conflict has prevented that. */
  #isPastFirstChoice = false;
  #isClosed = false;

  constructor(endpoints: readonly Endpoint[], log: Log) {
    this.#endpoints = endpoints;
    this.#log = log;
    for (const endpoint of endpoints) endpoint.onDialed = () => this.update();
  }

  /** The latest decision. A connection that is newer than that decision is not admitted. */
  admits({ connection }: Endpoint): boolean {
    return connection !== null && this.#admitted.has(connection);
  }

  /** Why a connected endpoint is not admitted. */
  objection({ connection }: Endpoint): string {
    const identity = connection === null ? undefined : this.#probes.get(connection)?.identity;
    if (identity?.is !== "member" || this.#state.pin === null) return "it has not reported its cluster ID yet";
    return `it belongs to cluster ${identity.id.toString(16)}, and this client uses cluster ${this.#state.pin.toString(16)}`;
  }

  /** Must be called for each call, before it is routed. */
  use(token: string | undefined): void {
    if (token === this.#token) return;
    this.#token = token;
    for (const { connection } of this.#endpoints) if (connection !== null) this.#probes.get(connection)?.tokenChanged(token);
    this.update();
  }

  /** Resolves after the next decision. */
  changed(isBackground: boolean): Promise<void> {
    if (!isBackground) this.#holdTimer ??= setInterval(() => undefined, MAX_PAUSE_MS);
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  close(): void {
    this.#isClosed = true;
    this.isPending = false;
    this.conflict = null;
    clearTimeout(this.#roundTimer);
    clearTimeout(this.#gatherTimer);
    this.#wake();
  }

  update(): void {
    if (this.#isClosed || this.#token === null) return;
    const probes = this.#endpoints.map((endpoint) => this.#probeOf(endpoint));
    // If no server has accepted the token, it has simply expired, and the next call will renew it for all connections.
    if (probes.some((probe) => probe?.identity.is === "member")) for (const probe of probes) if (probe?.needsLogin) probe.logIn();
    const views = this.#views();
    const all = [...views.values()];
    const before = this.#state;
    const state = advance(before, all, performance.now());
    this.#state = state;
    this.isPending = isPending(state, all);
    this.conflict = describeConflict(state);
    for (const [{ connection }, view] of views) {
      if (connection === null) continue;
      if (admits(state, all, view)) this.#admitted.add(connection);
      // Its watches and renewals must not stay with the other cluster.
      else if (this.#admitted.delete(connection) && view.is === "member" && state.pin !== null) connection.drain();
    }
    this.#isPastFirstChoice ||= state.isConflict || before.pin !== null;
    // The token may come from the other cluster, and etcd leaves a call with such a token waiting instead of rejecting it.
    if (state.pin !== before.pin && this.#isPastFirstChoice) this.login?.expire();
    this.#schedule(
      state.sides.size > 1 || all.some((view) => isInDoubt(state, view)),
      state.sides.size > before.sides.size || state.pin !== before.pin,
    );
    this.#wake();
    if (this.conflict !== null && !before.isConflict) this.#log.warn(`new calls are refused: ${this.conflict}`);
    if (before.pin !== null && state.pin !== before.pin) {
      const [from, to] = [before.pin.toString(16), state.pin?.toString(16)];
      this.#log.logger?.info(
        { from, to },
        `cluster ${from} is unreachable or has no leader, so this client now uses cluster ${to}`,
      );
    }
  }

  #probeOf(endpoint: Endpoint): Probe | undefined {
    const { connection } = endpoint;
    if (connection === null) return undefined;
    let probe = this.#probes.get(connection);
    if (probe !== undefined) return probe;
    const spent = this.#spent.get(endpoint) ?? 0;
    probe = new Probe(connection, this.login?.logInAt ?? null, () => {
      this.#spent.set(endpoint, connection.acceptsCalls ? 0 : spent + 1);
      this.update();
    });
    this.#probes.set(connection, probe);
    if (spent < MAX_SPENT) probe.ask(this.#token ?? undefined);
    else probe.identity = { is: "failed" };
    return probe;
  }

  #views(): Map<Endpoint, View> {
    const views = new Map<Endpoint, View>();
    for (const endpoint of this.#endpoints) {
      const { address } = endpoint;
      const identity = this.#probeOf(endpoint)?.identity;
      if (identity !== undefined) views.set(endpoint, { address, ...identity });
      else if (endpoint.dialing !== null) views.set(endpoint, { address, is: "dialing" });
    }
    return views;
  }

  #schedule(needsRound: boolean, isNews: boolean): void {
    clearTimeout(this.#gatherTimer);
    const { gatheringSince, at } = this.#state;
    if (gatheringSince !== null)
      this.#gatherTimer = setTimeout(() => this.update(), GATHER_MS - ((at - gatheringSince) % GATHER_MS)).unref();
    if (isNews || !needsRound) {
      clearTimeout(this.#roundTimer);
      this.#roundTimer = undefined;
      this.#pauseMs = MIN_PAUSE_MS;
    }
    if (needsRound) this.#roundTimer ??= setTimeout(() => this.#round(), this.#pauseMs).unref();
  }

  #round(): void {
    this.#roundTimer = undefined;
    this.#pauseMs = Math.min(2 * this.#pauseMs, MAX_PAUSE_MS);
    for (const [endpoint, view] of this.#views())
      if (isInDoubt(this.#state, view)) this.#probeOf(endpoint)?.ask(this.#token ?? undefined);
    // A cluster must not count as unreachable only because no call has dialed it. A dial keeps the process alive until it ends, so
    // the dials of different rounds must not overlap.
    if (this.#state.sides.size > 1 && this.#endpoints.every(({ dialing }) => dialing === null))
      for (const endpoint of this.#endpoints) endpoint.connect()?.catch(() => undefined);
    this.update();
  }

  #wake(): void {
    clearInterval(this.#holdTimer);
    this.#holdTimer = undefined;
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}
