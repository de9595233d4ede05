/** The network of a test cluster: its partitions, its one-way cuts, and how unreliable it is. */
import { checkOptionNames, invalid, shown } from "../runtime/api/given-options.js";
import { firstAddress } from "../sim/cluster.js";
import { FAIR_WEATHER, type VirtualNetwork } from "../sim/ports/virtual-network.js";
import type { NetworkOptions, SentMessage } from "./types.js";

/** A virtual connection attempt gives up after 500 ms, and takes a round trip. */
const MAX_DELAY_MS = 200;

export class TestNetwork {
  /** The sides of the partition. The nodes that are not listed form one more. */
  sides: readonly (readonly string[])[] = [];
  cuts: readonly (readonly [from: string, to: string])[] = [];
  maxDelayMs = 0;
  readonly #network: VirtualNetwork<SentMessage>;
  #healers: (() => void)[] = [];

  constructor(network: VirtualNetwork<SentMessage>) {
    this.#network = network;
    network.onIncident = (what, _from, _to, message) => {
      if (what === "lost" && message != null) markLost(message);
    };
  }

  set(options: NetworkOptions): void {
    checkOptionNames("setNetwork", options, ["loss", "delayMs", "reorder", "drop"]);
    const { loss = 0, reorder = 0, delayMs, drop } = options;
    if (drop !== undefined && typeof drop !== "function") throw invalid(`drop is ${shown(drop)}: pass a function`);
    const [low, high] = Array.isArray(delayMs) ? (delayMs as unknown[]) : [delayMs, delayMs];
    const delayLow = delayMs === undefined ? FAIR_WEATHER.delayLow : thousandths("delayMs", low, 0, MAX_DELAY_MS);
    const delayHigh = delayMs === undefined ? FAIR_WEATHER.delayHigh : thousandths("delayMs", high, Number(low), MAX_DELAY_MS);
    const [lossPerMille, reorderPerMille] = [thousandths("loss", loss, 0, 1), thousandths("reorder", reorder, 0, 1)];
    // Without any delay, nodes that keep responding to each other would keep time from passing.
    const delays = { delayLow: Math.max(delayLow, FAIR_WEATHER.delayLow), delayHigh: Math.max(delayHigh, FAIR_WEATHER.delayLow) };
    this.#network.setWeather({ ...FAIR_WEATHER, ...delays, lossPerMille, reorderPerMille });
    this.#network.shouldDrop = drop === undefined ? null : (message) => Boolean(drop(message)) && markLost(message);
    this.maxDelayMs = Math.ceil(delayHigh / 1000);
  }

  /** Whether messages pass in both directions, as replication requires. */
  connects(one: string, other: string): boolean {
    return this.#reaches(one, other) && this.#reaches(other, one);
  }

  #reaches(from: string, to: string): boolean {
    const isCut = this.cuts.some((cut) => cut[0] === from && cut[1] === to);
    return !isCut && this.sides.every((side) => side.includes(from) === side.includes(to));
  }

  /** Applies `sides` and `cuts`. The new cuts come first, so that a link that stays cut releases none of its messages. */
  update(ids: readonly string[]): void {
    const earlier = this.#healers;
    this.#healers = ids.flatMap((from) =>
      ids.filter((to) => !this.#reaches(from, to)).map((to) => this.#network.cut(firstAddress(from), firstAddress(to))),
    );
    for (const heal of earlier) heal();
  }

  describe(): string[] {
    return [
      ...this.sides.map((side) => `partitioned from the rest: ${side.join(", ")}`),
      ...this.cuts.map(([from, to]) => `cut from ${from} to ${to}`),
      ...(this.#network.shouldDrop === null ? [] : ["setNetwork drops the messages that match its predicate"]),
    ];
  }
}

function markLost(message: SentMessage): boolean {
  return Object.assign(message, { lost: true }).lost;
}

/** Rounds up, so that a small probability does not become 0. */
function thousandths(option: string, value: unknown, min: number, max: number): number {
  if (typeof value === "number" && value >= min && value <= max) return Math.ceil(value * 1000);
  throw invalid(`${option} is ${shown(value)}: it must be a number from ${min} to ${max}`);
}
