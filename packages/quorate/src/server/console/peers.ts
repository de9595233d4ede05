/**
 * Keeps the other members' latest reports. They are requested only while a console is open, and at the same rate however many
 * consoles are open.
 */
import { hostname, networkInterfaces } from "node:os";
import { setTimeout } from "node:timers/promises";
import { parseAddress } from "@quorate/raft/internal";
import { PeerProbe } from "../metrics/peer-probe.js";
import type { ReportClient } from "./report-client.js";
import { HISTORY_SECONDS, SampleHistory } from "./samples.js";
import type { MemberReport, Sample } from "./wire.js";

export interface Peer {
  readonly id: string;
  readonly name: string;
  readonly address: string;
  readonly clientUrl: string | null;
}

export interface Observation {
  /** The current report, or the reason why there is none. */
  readonly report: MemberReport | string;
  /** The time since the member's last report, or null if it has never sent one. */
  readonly reportAgeMs: number | null;
  readonly roundTripMs: number | null;
  readonly samples: readonly Sample[];
}

interface Tracked {
  readonly history: SampleHistory;
  report: MemberReport | string;
  reportedAt: number | null;
  askedAt: number;
  asking: Promise<void> | null;
}

const MIN_INTERVAL_MS = 700;
/** A slow member must not delay the page. Its report is used for the next request instead. */
const WAIT_MS = 300;
/** An older report no longer shows that the member is up. */
const FRESH_MS = 3000;
/** Consecutive requests overlap, so that no sample is missed. */
const OVERLAP_SECONDS = 2;

export class Peers {
  readonly #client: ReportClient;
  readonly #tracked = new Map<string, Tracked>();
  readonly #roundTrips = new Map<string, { readonly ms: number; readonly at: number }>();
  readonly #probe = new PeerProbe((id, seconds) => {
    if (this.#tracked.has(id)) this.#roundTrips.set(id, { ms: Math.round(seconds * 100_000) / 100, at: performance.now() });
  });

  constructor(client: ReportClient) {
    this.#client = client;
  }

  /** Returns an observation of each peer, by ID. The reports are shared between callers, who must all have the root role. */
  async observe(peers: readonly Peer[], seconds: number, token: string | null): Promise<Map<string, Observation>> {
    for (const id of this.#tracked.keys()) {
      if (peers.some((peer) => peer.id === id)) continue;
      this.#tracked.delete(id);
      this.#roundTrips.delete(id);
    }
    const refreshed = peers.map((peer) => [peer.id, this.#refresh(peer, token)] as const);
    const responses = Promise.all(refreshed.map(([, { asking }]) => asking ?? Promise.resolve()));
    await Promise.race([responses, setTimeout(WAIT_MS, undefined, { ref: false })]);
    return new Map(refreshed.map(([id, tracked]) => [id, this.#observationOf(id, tracked, seconds)]));
  }

  #observationOf(id: string, { report, reportedAt, history }: Tracked, seconds: number): Observation {
    const now = performance.now();
    const reportAgeMs = reportedAt === null ? null : Math.round(now - reportedAt);
    const isStale = typeof report !== "string" && (reportAgeMs ?? 0) > FRESH_MS;
    const roundTrip = this.#roundTrips.get(id);
    return {
      report: isStale ? "it has not responded yet" : report,
      reportAgeMs,
      roundTripMs: roundTrip !== undefined && now - roundTrip.at < FRESH_MS ? roundTrip.ms : null,
      samples: history.latest(seconds),
    };
  }

  #refresh(peer: Peer, token: string | null): Tracked {
    const tracked = this.#tracked.getOrInsert(peer.id, {
      history: new SampleHistory(),
      report: "it has not responded yet",
      reportedAt: null,
      askedAt: Number.NEGATIVE_INFINITY,
      asking: null,
    });
    if (tracked.asking !== null || performance.now() - tracked.askedAt < MIN_INTERVAL_MS) return tracked;
    tracked.askedAt = performance.now();
    tracked.asking = this.#ask(peer, tracked, token).finally(() => {
      tracked.asking = null;
    });
    return tracked;
  }

  async #ask({ id, address, clientUrl }: Peer, tracked: Tracked, token: string | null): Promise<void> {
    const missed = tracked.reportedAt === null ? HISTORY_SECONDS : Math.ceil((performance.now() - tracked.reportedAt) / 1000);
    const report =
      clientUrl === null
        ? "it has not published a client URL"
        : token !== null && leadsElsewhere(clientUrl, address)
          ? `it advertises ${clientUrl}, which leads to this machine instead: set its --advertise-client`
          : await this.#client.fetch(clientUrl, Math.min(HISTORY_SECONDS, missed + OVERLAP_SECONDS), token);
    // After the request, whose handling would otherwise count as network latency.
    this.#probe.probe(id, address);
    // Members on different machines may all advertise a loopback URL.
    tracked.report = typeof report === "string" || report.id === id ? report : `another member responds at ${clientUrl}`;
    if (typeof tracked.report === "string") return;
    tracked.reportedAt = performance.now();
    const skew = Math.round((Date.now() - tracked.report.nowMs) / 1000);
    for (const sample of tracked.report.samples) tracked.history.add({ ...sample, time: sample.time + skew });
  }
}

const LOCAL_HOST = /^(\w+:\/\/)?(localhost|127(\.\d+){3}|0\.0\.0\.0|\[::1?\])(:|\/|$)/i;

/** A member on another machine that advertises a loopback URL. Any local program could listen there and collect tokens. */
export function leadsElsewhere(clientUrl: string, peerAddress: string): boolean {
  if (!LOCAL_HOST.test(clientUrl) || LOCAL_HOST.test(peerAddress)) return false;
  const host = parseAddress(peerAddress)?.host;
  return host !== hostname() && !Object.values(networkInterfaces()).some((each) => each?.some(({ address }) => address === host));
}
