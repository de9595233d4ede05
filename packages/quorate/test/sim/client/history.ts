/** What really happened in the cluster: every change of a key, as of the moment at which the first member applied it. */
import { decodeWatchResponse } from "../../../src/protocol/index.js";
import { type HistoryObserver, WatchHub } from "../../../src/store/index.js";
import type { World } from "./world.js";

export interface KeyEvent {
  readonly key: string;
  /** Null for a deletion. */
  readonly value: string | null;
  readonly revision: number;
  readonly createRevision: number;
  readonly hasLease: boolean;
  readonly epoch: number;
  readonly atMs: number;
}

const ALL_KEYS = { low: "\0", high: "\xff", puts: true, deletes: true, previous: false };

export class History implements HistoryObserver {
  /** The events of each epoch. A restore starts an epoch, which begins with the events that are in the backup. */
  readonly epochs: KeyEvent[][] = [[]];
  /** The latest event of each existing key. */
  readonly keys = new Map<string, KeyEvent>();
  /** Called for each event, before `keys` reflects it. */
  readonly listeners: ((event: KeyEvent) => void)[] = [];
  revision = 1;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  get epoch(): number {
    return this.epochs.length - 1;
  }

  get events(): KeyEvent[] {
    return this.epochs[this.epoch] ?? [];
  }

  /** The holders and waiters under a prefix, oldest first. */
  queue(prefix: string): KeyEvent[] {
    const isCandidate = ({ key, hasLease }: KeyEvent): boolean => hasLease && key.startsWith(prefix) && !key.includes("@");
    return [...this.keys.values()].filter(isCandidate).sort((a, b) => a.createRevision - b.createRevision);
  }

  changed(store: Parameters<HistoryObserver["changed"]>[0]): void {
    if (store.currentRevision <= this.revision) return;
    const hub = new WatchHub(() => undefined);
    const incomplete = (): void => this.#world.require(false, `the events after revision ${this.revision} cannot be read`);
    hub.changed(store);
    hub.add(ALL_KEYS, this.revision + 1, {
      events: ({ chunks }) => this.#add(chunks),
      compacted: incomplete,
      tooLarge: incomplete,
    });
    while (hub.step());
    this.revision = store.currentRevision;
  }

  /** Goes back to the revision of a backup, and continues at `revision`. */
  restore(backupRevision: number, revision: number): void {
    this.epochs.push(this.events.filter((event) => event.revision <= backupRevision));
    this.revision = revision;
    this.keys.clear();
    for (const event of this.events) this.#apply(event);
  }

  #add(chunks: readonly Uint8Array[]): boolean {
    for (const { type, kv } of chunks.flatMap((chunk) => decodeWatchResponse(chunk).events)) {
      const event: KeyEvent = {
        key: Buffer.from(kv.key).toString(),
        value: type === 0 ? Buffer.from(kv.value).toString() : null,
        revision: kv.modRevision,
        createRevision: kv.createRevision,
        hasLease: kv.lease !== 0n,
        epoch: this.epoch,
        atMs: this.#world.nowMs,
      };
      if (!/holders\/|@(history|totals|process)/.test(event.key))
        this.#world.note(`revision ${event.revision}: ${event.key} ${event.value ?? "is deleted"}`);
      for (const listener of this.listeners) listener(event);
      this.events.push(event);
      this.#apply(event);
    }
    return true;
  }

  #apply(event: KeyEvent): void {
    if (event.value === null) this.keys.delete(event.key);
    else this.keys.set(event.key, event);
  }
}
