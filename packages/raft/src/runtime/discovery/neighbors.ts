/**
 * What a replica currently knows about the others: the latest discovery result, and the latest response from each address.
 * Nothing here is durable or authoritative. Discovery only says where to look.
 */
import type { MemberId, Micros } from "../../core/types.js";
import { type Clock, ProbeRefused, type Transport } from "../ports.js";
import type { BootstrapStep, StepResult } from "./bootstrap.js";
import { idOf, type ProbeResponse, type Report, requestCodec, responseCodec } from "./probe.js";

/** The maximum number of discovered addresses, and of further addresses that other replicas have mentioned. */
export const MAX_ADDRESSES = 256;

/** A response stays valid for this many sweep intervals, and a mentioned address for twice as long. */
const VALID_SWEEPS = 6;

/**
 * Each probe costs a TLS handshake on both sides. When many replicas start together and all probe each other, that load could keep
 * the leader from admitting them. A sweep therefore has a limited rate per election timeout, and a limited concurrency.
 */
const SWEEP_PROBES_PER_TIMEOUT = 4;
const MAX_SWEEP_PROBES_IN_FLIGHT = 4;
/** A slow probe suggests overload, so the next probe of that address is delayed by this many times its duration. */
const BACKOFF_FACTOR = 3;

/** An address must refuse connections for this many election timeouts to count as vacated, because a restart takes time too. */
const RESTART_TIMEOUTS = 5;

export type Lookup = (done: (error: Error | null, addresses: readonly string[] | null) => void) => void;

export interface NeighborsParts {
  readonly clock: Clock;
  readonly lookup: Lookup;
  readonly electionMicros: Micros;
  readonly ownReport: () => Report;
  readonly probe: NonNullable<Transport["probe"]>;
  /** Called after every lookup and every probe. */
  readonly changed: () => void;
}

/** The outcome of the latest probe of an address. */
interface Outcome {
  readonly at: Micros;
  readonly took: Micros;
  readonly result: Report | Failure;
  /** When the current series of refusals began. Null unless the connection was refused. */
  readonly refusedSince: Micros | null;
}

interface Failure {
  readonly failure: string;
  /** `foreign` if the replica there has another `clusterToken`. */
  readonly kind: "foreign" | "other";
}

const NO_STEP: BootstrapStep = { prepare: null, accept: null };

export class Neighbors {
  readonly #parts: NeighborsParts;
  /** The result of the latest successful lookup. */
  discovered: readonly string[] = [];
  /** Why `discovered` is not current, or null if it is. */
  lookupFailure: string | null = "the first lookup has not finished";
  /** When `discovered` was obtained. */
  discoveredAt = Number.NEGATIVE_INFINITY;
  hasLookedUp = false;
  #lookedUpAt = Number.NEGATIVE_INFINITY;
  #isLookingUp = false;
  readonly #outcomes = new Map<string, Outcome>();
  readonly #inFlight = new Set<string>();
  /** Addresses that replicas have given for themselves or their leader, with the time. Discovery may not list them yet. */
  readonly #mentioned = new Map<string, Micros>();

  constructor(parts: NeighborsParts) {
    this.#parts = parts;
  }

  /** Starts a lookup, unless the latest one is younger than `maxAge`. */
  lookUp(maxAge: Micros): void {
    const { clock, lookup, changed } = this.#parts;
    if (this.#isLookingUp || clock.now() - this.#lookedUpAt < maxAge) return;
    this.#isLookingUp = true;
    this.#lookedUpAt = clock.now();
    lookup((error, addresses) => {
      this.#isLookingUp = false;
      this.hasLookedUp = true;
      const found = [...new Set(addresses)].sort();
      const excess =
        found.length > MAX_ADDRESSES ? `it returned ${found.length} addresses, and the limit is ${MAX_ADDRESSES}` : null;
      this.lookupFailure = error?.message ?? excess;
      if (this.lookupFailure === null) Object.assign(this, { discovered: found, discoveredAt: clock.now() });
      changed();
    });
  }

  /** Every address that is worth probing. */
  get addresses(): readonly string[] {
    this.#expire();
    return [...new Set([...this.discovered, ...this.#mentioned.keys()])];
  }

  /** The current reports of the replicas with compatible settings, by the address at which they responded. */
  get reports(): ReadonlyMap<string, Report> {
    this.#expire();
    return new Map([...this.#outcomes].flatMap(([address, { result }]) => ("failure" in result ? [] : [[address, result]])));
  }

  /** Why there is no current report from this address. */
  failureAt(address: string): string {
    const result = this.#outcomes.get(address)?.result;
    return result !== undefined && "failure" in result ? result.failure : "no response yet";
  }

  /** How the latest probe of this address ended, or null if there is no current outcome. */
  outcomeAt(address: string): "report" | Failure["kind"] | null {
    const result = this.#outcomes.get(address)?.result;
    if (result === undefined) return null;
    return "failure" in result ? result.kind : "report";
  }

  /** The discovered addresses that have not responded, and may therefore belong to replicas of this cluster. */
  get silent(): readonly string[] {
    const { reports } = this;
    return this.discovered.filter((address) => !reports.has(address) && this.outcomeAt(address) !== "foreign");
  }

  /**
   * Returns a discovered address at which a member may still be running although it claims to have moved, or null if there is
   * none. Silence proves nothing, because the member may be partitioned.
   */
  occupiedAddress(id: MemberId, from: string, to: string): string | null {
    const { discovered } = this;
    // If discovery lists replicas under other names than they announce, any listed address can be the old one.
    const suspects = discovered.includes(from) ? [from] : discovered.includes(to) ? [] : discovered;
    const isVacated = (address: string): boolean => {
      const { result, at = 0, refusedSince = null } = this.#outcomes.get(address) ?? {};
      if (refusedSince !== null) return at - refusedSince >= RESTART_TIMEOUTS * this.#parts.electionMicros;
      if (result === undefined) return false;
      return "failure" in result ? result.kind === "foreign" : idOf(result) !== id || result.address === to;
    };
    this.#expire();
    return suspects.find((address) => !isVacated(address)) ?? null;
  }

  mention(address: string): void {
    if (this.#mentioned.has(address) || this.#mentioned.size < MAX_ADDRESSES)
      this.#mentioned.set(address, this.#parts.clock.now());
  }

  /** Probes those of the addresses that are due, starting with the one whose outcome is oldest. */
  sweep(addresses = this.addresses): void {
    const probedAt = (address: string): Micros => this.#outcomes.get(address)?.at ?? -1;
    for (const address of addresses.toSorted((one, other) => probedAt(one) - probedAt(other))) {
      if (this.#inFlight.size >= MAX_SWEEP_PROBES_IN_FLIGHT) return;
      this.refresh(address, this.#sweepInterval);
    }
  }

  get #sweepInterval(): Micros {
    return this.#parts.electionMicros * Math.max(1 / 2, this.discovered.length / SWEEP_PROBES_PER_TIMEOUT);
  }

  /** Probes an address, unless a probe is in flight or the latest outcome is recent. A `maxAge` of 0 disables the backoff. */
  refresh(address: string, maxAge: Micros, responded?: (response: ProbeResponse) => void): void {
    const { at = Number.NEGATIVE_INFINITY, took = 0 } = this.#outcomes.get(address) ?? {};
    const dueAt = maxAge === 0 ? at : at + Math.max(maxAge, BACKOFF_FACTOR * took);
    if (this.#inFlight.has(address) || this.#parts.clock.now() < dueAt) return;
    this.#inFlight.add(address);
    this.ask(address, NO_STEP, (response) => {
      this.#inFlight.delete(address);
      if (response !== null && response !== "foreign") responded?.(response);
    });
  }

  /** Sends one probe. */
  ask(address: string, step: BootstrapStep, done: (response: StepResult) => void): void {
    const { clock, ownReport, probe, changed } = this.#parts;
    const from = ownReport();
    const sentAt = clock.now();
    probe(address, requestCodec.encode({ from, ...step }), (error, bytes) => {
      const response = bytes === null ? null : responseCodec.decode(bytes);
      const result = resultOf(error, response, from);
      const at = clock.now();
      const refusedSince = error instanceof ProbeRefused ? (this.#outcomes.get(address)?.refusedSince ?? at) : null;
      this.#outcomes.set(address, { at, took: at - sentAt, result, refusedSince });
      if ("failure" in result) {
        done(result.kind === "foreign" ? "foreign" : null);
      } else {
        this.#follow(address, result);
        done(response);
      }
      changed();
    });
  }

  /** A replica's own address is mentioned only if it differs, because an address that renews itself would never expire. */
  #follow(probed: string, { address, leader }: Report): void {
    if (address !== probed) this.mention(address);
    if (leader !== null) this.mention(leader);
  }

  #expire(): void {
    const valid = VALID_SWEEPS * this.#sweepInterval;
    const now = this.#parts.clock.now();
    for (const [address, { at, took }] of this.#outcomes)
      if (now - at > valid + 2 * BACKOFF_FACTOR * took) this.#outcomes.delete(address);
    for (const [address, at] of this.#mentioned) if (now - at > 2 * valid) this.#mentioned.delete(address);
  }
}

function resultOf(error: Error | null, response: ProbeResponse | null, own: Report): Report | Failure {
  if (error !== null) return { failure: error.message, kind: "other" };
  if (response === null) return { failure: "its response is malformed", kind: "other" };
  const { settings, details } = response.from;
  if (settings === own.settings) return response.from;
  if (details === undefined) return { failure: "it has a different cluster token or different lease settings", kind: "other" };
  // With the same token, the replica is a misconfigured one of this cluster, and may hold its data.
  if (details.token === own.details?.token)
    return {
      failure: "it has different lease settings (leases, or the election timeout if leases are enabled)",
      kind: "other",
    };
  return { failure: "it has a different cluster token", kind: "foreign" };
}
