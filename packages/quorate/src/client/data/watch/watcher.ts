/** The state of one watch: its position in the history, and the events buffered for its consumer. */
import type { ResponseHeader } from "../../../protocol/index.js";
import type { WatchEvent, WatchResponse } from "../../../protocol/watch-client.js";
import { StoreError } from "../../basics/errors.js";
import type { KeyRange } from "../keys.js";

/** A watcher whose consumer is this far behind receives nothing more until the consumer reads. */
const MAX_BUFFERED_BYTES = 4 * 1024 * 1024;
/** The approximate memory of an event's objects. */
const EVENT_OVERHEAD_BYTES = 300;

/** A watch starts after `revision`. `clusterId` is set if the revision came from a server's response. */
export interface WatchStart {
  readonly revision: number;
  readonly clusterId?: bigint;
}

export class Watcher {
  readonly range: KeyRange;
  /** The first revision that has not been received completely. A new stream resumes here. */
  nextRevision: number;
  /** The highest revision that the cluster is known to have reached. */
  clusterRevision: number;
  /** The buffer has been full at least once. */
  hasOverflowed = false;
  /** How often a server has rejected the watcher for its token or permissions since it was last created. */
  rejections = 0;
  /** 0 until the first response. */
  #clusterId: bigint;
  /** Events of `nextRevision` whose remaining fragments have not arrived. */
  #partial: WatchEvent[] = [];
  /** Events of complete revisions, ready for the consumer. */
  #buffered: WatchEvent[] = [];
  #bufferedBytes = 0;
  #end: { readonly error: Error | null } | null = null;
  #wake: (() => void) | null = null;

  constructor(range: KeyRange, { revision, clusterId = 0n }: WatchStart) {
    this.range = range;
    this.nextRevision = revision + 1;
    this.clusterRevision = clusterId === 0n ? 0 : revision;
    this.#clusterId = clusterId;
  }

  get isFull(): boolean {
    return this.#bufferedBytes >= MAX_BUFFERED_BYTES;
  }

  get isOver(): boolean {
    return this.#end !== null;
  }

  /** The server has created the watcher, and starts with the first event of `nextRevision`. */
  created(header: ResponseHeader): void {
    this.rejections = 0;
    this.#partial = [];
    this.#observe(header);
  }

  receive({ header, events, fragment }: WatchResponse): void {
    this.#observe(header);
    if (this.isOver) return;
    for (const event of events) {
      const { modRevision } = event.keyValue;
      if (modRevision > this.nextRevision) this.#complete(modRevision - 1);
      if (modRevision === this.nextRevision) this.#partial.push(event);
    }
    if (fragment) return;
    // The header of a response with events may be ahead of those events. Only a progress notification guarantees that everything
    // up to the header's revision has been sent.
    this.#complete(events.at(-1)?.keyValue.modRevision ?? header.revision);
  }

  /** Records that all events up to and including this revision have arrived. */
  #complete(revision: number): void {
    if (revision < this.nextRevision) return;
    this.nextRevision = revision + 1;
    if (this.#partial.length === 0) return;
    for (const event of this.#partial) {
      this.#buffered.push(event);
      this.#bufferedBytes += EVENT_OVERHEAD_BYTES + event.keyValue.key.length + event.keyValue.value.length;
    }
    this.#partial = [];
    if (this.isFull) this.hasOverflowed = true;
    this.#wake?.();
  }

  #observe({ clusterId, revision }: ResponseHeader): void {
    // etcd's gRPC proxy synthesizes headers that have no cluster ID.
    if (clusterId === 0n) return;
    if (this.#clusterId === 0n) this.#clusterId = clusterId;
    if (clusterId === this.#clusterId) this.clusterRevision = Math.max(this.clusterRevision, revision);
    else this.historyReplaced(`its ID changed from ${this.#clusterId.toString(16)} to ${clusterId.toString(16)}`);
  }

  /** Uses the code `compacted`, because the remedy is the same and programs already handle it. */
  historyReplaced(evidence: string): void {
    const message = `the cluster was restored or replaced (${evidence}), so this watch cannot continue. ${START_OVER}`;
    this.end(new StoreError("compacted", message, { retry: "now" }));
  }

  /** The server has canceled the watcher. */
  canceled({ compactRevision, cancelReason }: WatchResponse): void {
    if (compactRevision > 0) {
      const message = `the watch needs revision ${this.nextRevision}, but the history before revision ${compactRevision} was compacted. ${START_OVER}`;
      this.end(new StoreError("compacted", message, { retry: "now" }));
    } else this.end(new StoreError("refused", `the server rejected the watch: ${cancelReason || "no reason given"}`));
  }

  /** Ends the watch, with an error unless `error` is null. The consumer receives the buffered events before the error. */
  end(error: Error | null): void {
    this.#end ??= { error };
    this.#wake?.();
  }

  /** Resolves with all buffered events, which form whole revisions, or with null if the watch has ended. */
  async take(): Promise<readonly WatchEvent[] | null> {
    while (this.#buffered.length === 0 && this.#end === null) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#buffered.length === 0) {
      if (this.#end?.error) throw this.#end.error;
      return null;
    }
    const events = this.#buffered;
    this.#buffered = [];
    this.#bufferedBytes = 0;
    return events;
  }
}

const START_OVER = "Start a new watch without `after`, which begins with the current entries";
