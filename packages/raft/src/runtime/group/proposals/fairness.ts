/**
 * Lets light callers pass the limits on what is in flight, so that a small call need not wait for an import.
 *
 *   light: pending bytes ≤ min(8 KiB, 128 KiB / callers), and pending commands ≤ max(limit / 4, 8) / small callers
 *
 * For example, with a limit of 80 commands, and one small named caller beside the unnamed one, each is light with up to 10 commands.
 * While 20 commands that have passed in this way are in flight, only urgent callers can, who are light up to 128 KiB.
 * All other callers take turns (lanes.ts).
 */
import { URGENT_CALLER } from "../../api/node-call-options.js";
import type { Lanes } from "./lanes.js";
import { isUrgent, KEEP_ALIVE_CALLER, type Proposal } from "./proposal.js";

/** A number of commands, and their total size. */
export interface Held {
  readonly count: number;
  readonly bytes: number;
}

const LIGHT_BYTES = 8 * 1024;
const TOTAL_LIGHT_BYTES = 128 * 1024;
const MIN_LIGHT_COMMANDS = 8;

const bitLength = (bytes: number): number => 32 - Math.clz32(bytes);
const URGENT_CALLERS = [URGENT_CALLER, KEEP_ALIVE_CALLER];
const NOTHING: Held = { count: 0, bytes: 0 };

/** How many commands of light callers may be in flight beyond the limit. Urgent ones do not count. */
export function lightAllowance(commandLimit: number): number {
  return Math.max(commandLimit / 4, MIN_LIGHT_COMMANDS);
}

export class Fairness {
  readonly #waiting: Lanes;
  /** The pending commands of all callers, in any state. */
  count = 0;
  bytes = 0;
  /** The pending commands of each named caller, in any state. */
  readonly #callers = new Map<string, { count: number; bytes: number }>();
  /** The number of named callers that are not urgent, by the bit length of their pending bytes. */
  readonly #callersBySize = Array<number>(33).fill(0);
  #namedCount = 0;
  #namedBytes = 0;

  constructor(waiting: Lanes) {
    this.#waiting = waiting;
  }

  /** At most this share of the pending commands is served before the caller's last one, because callers take turns. */
  shareAhead(caller: string): number {
    return Math.min(1, (this.#countOf(caller) * (this.#callers.size + 1)) / this.count);
  }

  #countOf(caller: string): number {
    return caller === "" ? this.count - this.#namedCount : this.heldBy(caller).count;
  }

  /** The number and size of this caller's pending commands. */
  heldBy(caller: string): Held {
    return this.#callers.get(caller) ?? NOTHING;
  }

  /** Counts a command as pending. */
  hold(proposal: Proposal): void {
    this.#count(proposal, 1);
  }

  release(proposal: Proposal): void {
    this.#count(proposal, -1);
  }

  #count({ caller, command }: Proposal, by: 1 | -1): void {
    this.count += by;
    this.bytes += by * command.length;
    if (caller === "") return;
    this.#namedCount += by;
    this.#namedBytes += by * command.length;
    const held = this.#callers.get(caller);
    if (held === undefined) {
      this.#callers.set(caller, { count: 1, bytes: command.length });
      this.#countCaller(caller, command.length, 1);
      return;
    }
    this.#countCaller(caller, held.bytes, -1);
    held.count += by;
    held.bytes += by * command.length;
    if (held.count === 0) this.#callers.delete(caller);
    else this.#countCaller(caller, held.bytes, 1);
  }

  #countCaller(caller: string, bytes: number, by: 1 | -1): void {
    if (isUrgent(caller)) return;
    const size = bitLength(bytes);
    this.#callersBySize[size] = (this.#callersBySize[size] ?? 0) + by;
  }

  get #lightBytes(): number {
    return Math.min(LIGHT_BYTES, TOTAL_LIGHT_BYTES / (this.#callers.size + 1));
  }

  /** The named callers that may have few enough bytes to be light. */
  get #smallCallers(): number {
    let count = 0;
    for (let size = bitLength(this.#lightBytes); size >= 0; size -= 1) count += this.#callersBySize[size] ?? 0;
    return count;
  }

  /** Only small callers share the allowance, so that many heavy callers cannot close the bypass. */
  #lightCount(commandLimit: number): number {
    return lightAllowance(commandLimit) / (this.#smallCallers + 1);
  }

  #isLight(caller: string, commandLimit: number): boolean {
    const bytes = caller === "" ? this.bytes - this.#namedBytes : this.heldBy(caller).bytes;
    if (isUrgent(caller)) return bytes <= TOTAL_LIGHT_BYTES;
    return bytes <= this.#lightBytes && this.#countOf(caller) <= this.#lightCount(commandLimit);
  }

  /** Whether a light caller is waiting, given the limit on commands in flight. */
  hasLight(commandLimit: number): boolean {
    // This runs in every turn, so it must not visit thousands of callers of which none can be light.
    if (this.#smallCallers === 0 || this.#lightCount(commandLimit) < 1)
      return this.hasUrgent || (this.#waiting.has("") && this.#isLight("", commandLimit));
    return this.#waiting.hasCaller((caller) => this.#isLight(caller, commandLimit));
  }

  get hasUrgent(): boolean {
    return URGENT_CALLERS.some((caller) => this.#waiting.has(caller) && this.#isLight(caller, 0));
  }

  /** Like `Lanes.take`, but only from light callers, urgent ones first, and only of `entryType` if that is given. */
  takeLight(
    maxCount: number,
    maxBytes: number,
    entryType?: Proposal["entryType"],
    commandLimit = Number.POSITIVE_INFINITY,
    maxNonUrgent = maxCount,
  ): Proposal[] {
    let type = entryType;
    const accepts = (first: Proposal): boolean =>
      (type ?? first.entryType) === first.entryType && this.#isLight(first.caller, commandLimit);
    if (!this.hasUrgent) return this.#waiting.take(Math.min(maxCount, maxNonUrgent), maxBytes, accepts);
    const urgent = this.#waiting.take(maxCount, maxBytes, (first) => isUrgent(first.caller) && accepts(first));
    type ??= urgent[0]?.entryType;
    return urgent.concat(this.#waiting.take(Math.min(maxCount - urgent.length, maxNonUrgent), maxBytes, accepts));
  }
}
