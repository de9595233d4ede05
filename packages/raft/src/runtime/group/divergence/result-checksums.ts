/**
 * Remembers a checksum of each recent command's result. They are kept in the same blocks as the checksums of the entries
 * (applied-checksums.ts), but are not combined. Members start from different snapshots, so only separate checksums let any two of
 * them compare all the commands that both have applied, and find the exact command at which they diverged.
 *
 * How a checksum is computed is part of the protocol.
 */

import type { Index } from "../../../core/types.js";
import { checksumsOf } from "../../api/checksums.js";
import type { CommittedEntry, Results } from "../../api/state-machine.js";
import { mixed, mixedBytes } from "../../mix.js";
import type { ResultRun } from "../../wire/notes.js";
import { BLOCK_ENTRIES, REMEMBERED_BLOCKS } from "./applied-checksums.js";

/** The checksum of an entry that ran no command, that this node has not applied, or that must not be compared. */
export const UNKNOWN = 0;
/**
 * The two lowest bits say where a checksum comes from. Checksums from different sources are not compared, so that a rolling deploy
 * can add `withChecksums` to a state machine.
 */
const SOURCE_MASK = 3;
const FROM_RESULT = 1;
const FROM_MACHINE = 2;
/** Leaves out the highest bit too, because the engine would box larger numbers. */
const HASH_MASK = 0x7ffffffc;

const EMPTY_BLOCK: readonly number[] = Array.from({ length: BLOCK_ENTRIES }, () => UNKNOWN);

export function areComparable(one: number, other: number): boolean {
  return one !== UNKNOWN && (one & SOURCE_MASK) === (other & SOURCE_MASK);
}

export class ResultChecksums {
  /** Keyed by the block's first index, in increasing order. Typed arrays would take several times as long to allocate. */
  readonly #blocks = new Map<Index, number[]>();
  /** The index of the last command that has a checksum. */
  last: Index = 0;

  /**
   * Adds the results of a batch. Checksums are retained at least from `logStart` on, because a member that restarts replays about
   * that much of the log.
   */
  add(commands: readonly CommittedEntry[], results: Results, logStart: Index): void {
    const given = checksumsOf(results);
    let block: number[] | null = null;
    let start = 0;
    for (let position = 0; position < commands.length; position += 1) {
      const checksum = given === null ? resultChecksum(results[position]) : machineChecksum(given[position]);
      if (checksum === UNKNOWN) continue;
      const { index } = commands[position] as CommittedEntry;
      if (block === null || index >= start + BLOCK_ENTRIES) {
        start = blockStart(index);
        block = this.#blocks.get(start) ?? this.#addBlock(start, logStart);
      }
      block[index - start] = checksum;
      this.last = index;
    }
  }

  #addBlock(start: Index, logStart: Index): number[] {
    for (const oldest of this.#blocks.keys()) {
      if (this.#blocks.size < REMEMBERED_BLOCKS || oldest + BLOCK_ENTRIES > logStart) break;
      this.#blocks.delete(oldest);
    }
    const block = EMPTY_BLOCK.slice();
    this.#blocks.set(start, block);
    return block;
  }

  at(index: Index): number {
    const start = blockStart(index);
    return this.#blocks.get(start)?.[index - start] ?? UNKNOWN;
  }

  /** The first checksums after `index`, up to the end of their block. Null if no later command has been applied. */
  runAfter(index: Index): ResultRun | null {
    if (index >= this.last) return null;
    const next = blockStart(index + 1);
    const start = this.#blocks.has(next) ? next : this.#blocks.keys().find((each) => each > next);
    const block = start === undefined ? undefined : this.#blocks.get(start);
    if (start === undefined || block === undefined) return null;
    const first = Math.max(start, index + 1);
    return { first, checksums: block.slice(first - start, this.last - start + 1) };
  }

  /** The first index at which another member's checksum contradicts this node's, or null if there is none. */
  firstDifference({ first, checksums }: ResultRun): Index | null {
    const start = blockStart(first);
    const block = this.#blocks.get(start);
    if (block === undefined) return null;
    for (let position = 0; position < checksums.length; position += 1) {
      const own = block[first - start + position] ?? UNKNOWN;
      const other = checksums[position] as number;
      if (own !== other && areComparable(own, other)) return first + position;
    }
    return null;
  }

  /** Forgets all checksums, because a snapshot has replaced the state that they describe. */
  clear(): void {
    this.#blocks.clear();
    this.last = 0;
  }
}

function blockStart(index: Index): Index {
  return index - ((index - 1) & (BLOCK_ENTRIES - 1));
}

function resultChecksum(result: Uint8Array | null | undefined): number {
  if (result === undefined || result === null || result.length === 0) return FROM_RESULT;
  return isV8Serialized(result) ? UNKNOWN : (mixedBytes(0, result) & HASH_MASK) | FROM_RESULT;
}

function machineChecksum(checksum: unknown): number {
  return typeof checksum === "number" ? (mixed(0, checksum) & HASH_MASK) | FROM_MACHINE : UNKNOWN;
}

/**
 * Recognizes the header of `v8.serialize`: a tag and the format version. Its bytes depend on how the engine happens to represent a
 * value, so equal results can differ between members.
 */
function isV8Serialized(result: Uint8Array): boolean {
  return result[0] === 0xff && (result[1] ?? 0) >= 13 && (result[1] ?? 0) < 32;
}
