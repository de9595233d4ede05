/**
 * Follows this process's attempts at a migration, so that the migration finishes or gives up.
 *
 * Commands wait during an attempt, and each new leader starts from the beginning. A migration that overloads its leader would
 * therefore stop writes forever. The count is kept in memory, so a restart tries again. Leadership transfers do not count,
 * nor do attempts that took less than 10 ms of work.
 */
import type { Raft } from "../../../core/raft.js";
import type { Micros, Term } from "../../../core/types.js";
import type { MigrationListener } from "../../api/executor.js";
import type { NodeEvent } from "../../api/node.js";
import type { Clock } from "../../ports.js";
import { SLICE_MICROS } from "../../timers.js";

const MAX_INTERRUPTIONS = 2;

interface Attempt {
  readonly version: number;
  readonly term: Term;
  readonly start: Micros;
  work: Micros;
  isTransferring: boolean;
}

export interface AttemptParts {
  readonly clock: Clock;
  readonly raft: Raft;
  stateVersion(): number;
  publish(event: NodeEvent): void;
}

export class MigrationAttempts implements MigrationListener {
  readonly #parts: AttemptParts;
  #current: Attempt | null = null;
  /** By version. */
  readonly #interruptions = new Map<number, number>();

  constructor(parts: AttemptParts) {
    this.#parts = parts;
  }

  /** The version to which this member is migrating the state. */
  get version(): number | undefined {
    return this.hasFinished ? undefined : this.#current?.version;
  }

  /** True until `review` has reported it. */
  get hasFinished(): boolean {
    return this.#current !== null && this.#parts.stateVersion() >= this.#current.version;
  }

  tryStart(version: number): boolean {
    const { clock, raft } = this.#parts;
    // The previous attempt is still open if a leadership transfer has stopped it, and has then failed.
    this.#end("interrupted");
    if (this.#interruptions.get(version) === MAX_INTERRUPTIONS) return false;
    this.#current = { version, term: raft.currentTerm, start: clock.now(), work: 0, isTransferring: false };
    this.#parts.publish({ type: "migrationStarted", version });
    return true;
  }

  failed(): void {
    this.#end("failed");
  }

  /** Each new leader would otherwise run it again, and lose its term in the same way. */
  overran(): void {
    if (this.#current !== null) this.#countInterruption(this.#current.version);
  }

  #countInterruption(version: number): void {
    this.#interruptions.set(version, (this.#interruptions.get(version) ?? 0) + 1);
  }

  /** The leader has turned to commands, because a member has left since an attempt was stopped. */
  postponed(): void {
    this.#end("interrupted");
  }

  worked(time: Micros): void {
    if (this.#current !== null) this.#current.work += time;
  }

  /** Ends the attempt if the state has its version, or if this member no longer leads. */
  review(): void {
    const attempt = this.#current;
    if (attempt === null) return;
    const { role, currentTerm, transferring } = this.#parts.raft;
    if (this.hasFinished) this.#end("finished");
    else if (role === "leader" && currentTerm === attempt.term) attempt.isTransferring = transferring;
    else {
      // An attempt that took less than a slice cannot have caused the election, and costs little to repeat.
      if (!attempt.isTransferring && attempt.work >= SLICE_MICROS) this.#countInterruption(attempt.version);
      this.#end("interrupted");
    }
  }

  #end(outcome: "finished" | "failed" | "interrupted"): void {
    if (this.#current === null) return;
    const { version, start } = this.#current;
    this.#current = null;
    this.#parts.publish({ type: "migrationEnded", version, outcome, ms: Math.round((this.#parts.clock.now() - start) / 1000) });
  }
}
