/** The simulator's network, with the messages in flight made visible and droppable. */
import { LINK_MICROS, NAMES } from "../model/limits.js";
import type { Flight } from "./flights.js";
import {
  FAIR_WEATHER,
  firstAddress,
  type Message,
  type Note,
  nameAt,
  type Scheduler,
  SeededRandom,
  VirtualNetwork,
} from "./raft.js";

export type MessageFilter = (message: Message, from: string, to: string) => boolean;

export class Wires {
  readonly network: VirtualNetwork<Note>;
  /** In the order of sending. Some may have ended. */
  flights: Flight[] = [];
  /** The nodes on one side of the partition, or none. */
  partition: readonly string[] = [];
  /** Messages that match are lost. Scenarios use this to arrange a particular history. */
  loses: MessageFilter | null = null;
  /** The nodes whose machine has no power. */
  readonly unpowered = new Set<string>();
  readonly #scheduler: Scheduler;
  readonly #flightOf = new WeakMap<Note, Flight>();
  #heals: (() => void)[] = [];
  #nextId = 1;

  constructor(scheduler: Scheduler, seed: number) {
    this.#scheduler = scheduler;
    const weather = { ...FAIR_WEATHER, delayLow: 100, delayHigh: 500 };
    this.network = new VirtualNetwork<Note>({ scheduler, random: new SeededRandom(seed, 3), weather });
    this.network.onDeparted = (_from, to, note, arrival) => this.#departed(note, nameAt(to), arrival);
    // A refusal comes from the machine's operating system, and must reach the caller.
    this.network.isSilent = (from, to) => this.unpowered.has(nameAt(to)) || this.separates(nameAt(from), nameAt(to));
    this.network.shouldDrop = (note) => {
      const flight = this.#flightOf.get(note);
      return flight !== undefined && flight.endsAt < flight.arrivesAt;
    };
  }

  /** Sets the delay of every link. */
  setDelays(delayOf: (from: string, to: string) => number = () => LINK_MICROS): void {
    for (const from of NAMES) for (const to of NAMES) this.network.slow(firstAddress(from), firstAddress(to), delayOf(from, to));
  }

  /** Separates these nodes from all others, in place of any earlier partition. */
  setPartition(side: readonly string[]): void {
    const earlier = this.#heals;
    this.partition = side;
    this.#heals = NAMES.split("").flatMap((from) =>
      NAMES.split("")
        .filter((to) => this.separates(from, to))
        .map((to) => this.network.cut(firstAddress(from), firstAddress(to))),
    );
    for (const heal of earlier) heal();
    for (const flight of this.flights) if (this.separates(flight.from, flight.to)) this.#loseMidway(flight);
  }

  /** Returns the dropped message, or null if it is not in flight. */
  drop(id: number): Flight | null {
    const now = this.#scheduler.now();
    const flight = this.flights.find((each) => each.id === id && now < each.endsAt) ?? null;
    if (flight !== null) flight.endsAt = now;
    return flight;
  }

  /** The network loses whatever a crashed process had sent. */
  senderCrashed(name: string): void {
    for (const flight of this.flights) if (flight.from === name) this.drop(flight.id);
  }

  separates(from: string, to: string): boolean {
    return this.partition.includes(from) !== this.partition.includes(to);
  }

  #loseMidway(flight: Flight): void {
    const midway = Math.floor((flight.sentAt + flight.arrivesAt) / 2);
    flight.endsAt = Math.min(flight.endsAt, Math.max(midway, this.#scheduler.now()));
  }

  #departed(note: Note, to: string, arrivesAt: number): void {
    const { from, message } = note;
    const sentAt = this.#scheduler.now();
    const flight: Flight = { id: this.#nextId, from, to, message, sentAt, arrivesAt, endsAt: arrivesAt };
    this.#nextId += 1;
    if (this.separates(from, to) || this.loses?.(message, from, to) === true) this.#loseMidway(flight);
    this.#flightOf.set(note, flight);
    this.flights = this.flights.filter(({ endsAt }) => endsAt > sentAt);
    this.flights.push(flight);
  }
}
