/** Writes one captured state to a snapshot file, at the pace that snapshot-policy.ts allows. */
import { errorMessage } from "../../../core/error-message.js";
import type { SnapshotMetadata } from "../../../core/output.js";
import type { SnapshotChunk } from "../machine/machine-runner.js";
import { guard } from "../machine/user-code.js";
import type { SnapshotParts, Snapshotter } from "./snapshot-context.js";
import { mayWait, turnMicros, type Writing, writesMore } from "./snapshot-policy.js";
import type { SnapshotWriting } from "./snapshot-store.js";

type Parts = Pick<SnapshotParts, "files" | "group" | "raft" | "runner">;
type Work = Pick<Snapshotter, "inTurn" | "isWriting" | "observe" | "throttle">;

type Finished = (error: Error | null, bytes: number) => void;

export class SnapshotWriter implements Writing {
  readonly previousBytes: number;
  readonly expectedBytes: number;
  writtenBytes = 0;
  verifiedBytes = 0;
  isUrgent = false;
  /** Callbacks for the end of this snapshot. */
  readonly waiting: ((error: Error | null) => void)[] = [];
  readonly file: SnapshotWriting;
  readonly #parts: Parts;
  readonly #work: Work;
  #chunks: Iterator<SnapshotChunk> | null;
  readonly #finished: Finished;
  /** The wait for the voters that go first. */
  #turn: "unknown" | { readonly share: number; readonly begin: () => void } | "begun" = "unknown";

  constructor(parts: Parts, work: Work, metadata: SnapshotMetadata, chunks: Iterator<SnapshotChunk>, finished: Finished) {
    const { snapshotBytes, bytes } = work.observe();
    this.previousBytes = snapshotBytes;
    this.expectedBytes = snapshotBytes + bytes;
    this.#parts = parts;
    this.#work = work;
    this.#chunks = chunks;
    this.#finished = finished;
    this.file = this.#parts.files.begin(metadata, (readBytes, next) => {
      this.verifiedBytes += readBytes;
      work.throttle.rest(next);
    });
  }

  /** Schedules the next chunks, after waiting for this node's turn if that is still to come. */
  proceed(): void {
    const work = this.#work;
    const { group, raft } = this.#parts;
    const micros = this.#turn === "unknown" ? turnMicros(this) : null;
    if (micros === null) return work.inTurn(() => this.#write());
    const begin = (): void => {
      this.#turn = "begun";
      this.proceed();
    };
    // A learner is in no quorum. Its rank is negative, so it does not wait.
    const rank = raft.configuration.voters.indexOf(raft.id);
    const share = rank / raft.configuration.voters.length;
    if (!mayWait(group.options, work.observe(), share)) return begin();
    const endWait = (): void => {
      timer.cancel();
      begin();
    };
    const timer = group.timers.after(rank * micros, endWait);
    this.#turn = { share, begin: endWait };
  }

  /** Ends the wait for this node's turn if the policy no longer allows it. */
  reviewTurn(): void {
    const turn = this.#turn;
    if (typeof turn === "object" && !mayWait(this.#parts.group.options, this.#work.observe(), turn.share)) turn.begin();
  }

  /** Writes the rest without waiting or pausing. */
  hurry(): void {
    this.isUrgent = true;
    this.reviewTurn();
    this.#work.throttle.hurry();
  }

  get holdsState(): boolean {
    return this.#chunks !== null;
  }

  /** Removes the file, and lets the state machine release what it captured, such as a database's read transaction. */
  abort(): void {
    this.file.abort();
    const chunks = this.#chunks;
    this.#chunks = null;
    try {
      chunks?.return?.();
    } catch (error) {
      this.#parts.group.warning(`the state machine failed to release an unfinished snapshot: ${errorMessage(error)}`);
    }
  }

  #write(): void {
    const chunks = this.#chunks;
    if (chunks === null) return;
    const { throttle } = this.#work;
    throttle.begin();
    for (let togetherBytes = 0; ;) {
      const next = guard("snapshot", () => chunks.next());
      if (next.done === true) {
        this.#chunks = null;
        return this.file.finish(this.#finished);
      }
      const { part, bytes } = next.value;
      this.writtenBytes += bytes.length;
      togetherBytes += bytes.length;
      const isLast = !writesMore(this.#parts.runner.bytesSinceSnapshot, this, togetherBytes);
      const added = (error: Error | null): void => {
        if (error !== null) this.#finished(error, 0);
        else if (isLast && this.#work.isWriting(this)) throttle.rest(() => this.proceed());
      };
      this.file.add(bytes, added, part);
      if (isLast) return;
    }
  }
}
