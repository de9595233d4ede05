/** A store, its watch hub, and watchers that record their events. */
import { decodeWatchResponse } from "../../../src/protocol/index.js";
import { type EventBatch, type Interest, rangeOf, type Watcher, WatchHub, type WatchListener } from "../../../src/store/index.js";
import { bytes, TestStore, text } from "../harness.js";

/** `PUT a=1@2 was 0@1`, `DELETE a@3` */
const wordsOf = (batch: EventBatch): { revision: number; line: string }[] =>
  batch.chunks.flatMap((chunk) =>
    decodeWatchResponse(chunk).events.map(({ type, kv, prevKv }) => {
      const was = prevKv === null ? "" : ` was ${text(prevKv.value)}@${prevKv.modRevision}`;
      const line = type === 0 ? `PUT ${text(kv.key)}=${text(kv.value)}` : `DELETE ${text(kv.key)}`;
      return { revision: kv.modRevision, line: `${line}@${kv.modRevision}${was}` };
    }),
  );

export class Recorder implements WatchListener {
  readonly seen: string[] = [];
  readonly batches: string[][] = [];
  revision = 0;
  takes = true;
  lost: number | null = null;
  tooLargeAt: number | null = null;

  events(batch: EventBatch): boolean {
    if (!this.takes) return false;
    const events = wordsOf(batch);
    // Whole revisions: none is in two batches.
    const misplaced = events.filter(({ revision }) => revision <= this.revision || revision > batch.revision);
    if (events.length === 0 || misplaced.length > 0) throw new Error(`a batch that ends at ${batch.revision} is wrong`);
    this.revision = batch.revision;
    for (const { line } of events) this.seen.push(line);
    this.batches.push(events.map((each) => each.line));
    return true;
  }
  compacted(revision: number): void {
    this.lost = revision;
  }
  tooLarge(revision: number): void {
    this.tooLargeAt = revision;
  }
}

const interest = (low: string, end = "", more: Partial<Interest> = {}): Interest => {
  const range = rangeOf(bytes(low), bytes(end));
  if (range === null) throw new Error("an empty range");
  return { ...range, puts: true, deletes: true, previous: false, ...more };
};

export class World {
  woken = 0;
  readonly hub: WatchHub;
  store: TestStore;

  constructor(limits: ConstructorParameters<typeof WatchHub>[1] = {}) {
    this.hub = new WatchHub(() => {
      this.woken += 1;
    }, limits);
    this.store = new TestStore({ observer: this.hub });
    // Changes nothing; from now on the hub knows the store.
    this.store.delete({ key: "a" });
  }

  watch(low: string, end = "", start = 0, more: Partial<Interest> = {}): Recorder & { watcher: Watcher } {
    const recorder = new Recorder();
    return Object.assign(recorder, { watcher: this.hub.add(interest(low, end, more), start, recorder) });
  }

  settle(): void {
    for (let steps = 0; this.hub.step(); steps += 1) if (steps > 10_000) throw new Error("the hub never comes to rest");
  }
}
