/** Writes and watches, checked against the cluster's history: every write happens at most once, and no watch has a gap. */
import { abortedBy, type Change } from "../../../src/client/index.js";
import { type App, codeOf, describe, settle } from "./app.js";
import type { Cluster } from "./cluster.js";
import type { KeyEvent } from "./history.js";

const PREFIX = "data/";
/** An idle watch notices a silent connection only after several seconds, which the time to become healthy covers. */
const PROMPT_MS = 1000;

interface Watch {
  readonly app: App;
  readonly sinceMs: number;
  /** The revision up to which it has reported everything. Undefined during the initial listing. */
  position: number | undefined;
  /** The epochs whose history explains all that it has reported. */
  epochs: readonly KeyEvent[][];
  /** A watch that is resumed cannot tell that a restore has preceded it (docs/guides/keys.md). */
  readonly mayBeSilent: () => boolean;
}

export class Data {
  readonly #cluster: Cluster;
  /** The events of each write. Its value is unique. */
  readonly #writes = new Map<string, { readonly events: KeyEvent[]; isDenied: boolean }>();
  readonly #watches = new Set<Watch>();

  constructor(cluster: Cluster) {
    const { world, history } = cluster;
    this.#cluster = cluster;
    history.listeners.push((event) => {
      const write = this.#writes.get(event.value ?? "");
      if (write === undefined) return;
      world.require(!write.isDenied, `${event.value} was executed after its outcome was reported as not-executed`);
      world.require(!write.events.some(({ epoch }) => epoch === event.epoch), `${event.value} was executed twice`);
      write.events.push(event);
    });
  }

  async write(app: App): Promise<void> {
    const { world, store } = app;
    const value = `write-${this.#writes.size}`;
    const write = { events: [] as KeyEvent[], isDenied: false };
    this.#writes.set(value, write);
    const key = PREFIX + world.pick(["a", "b", "c"]);
    const signal = world.random.chance(100) ? app.abortAfter(1, 8) : undefined;
    const options = { signal, timeoutMs: world.pick([1000, 10_000]) };
    const inTransaction = async (): Promise<number> => {
      await store.transact(async (transaction) => {
        transaction.put(key, value);
        world.require((await transaction.get(key)) === value, `a transaction did not read its own ${value}`);
      }, options);
      return write.events[0]?.revision ?? 0;
    };
    const settled = await settle(this.#writes.size % 4 === 0 ? inTransaction() : store.put(key, value, options));
    const result = describe(settled);
    world.note(`${value} ${result}`);
    if ("result" in settled) {
      const isOwn = write.events.some(({ revision }) => revision === settled.result);
      return world.require(isOwn, `${value} ${result}, which is the revision of another write`);
    }
    write.isDenied = result.endsWith("not-executed");
    world.reach(write.isDenied ? "write not executed" : "write with unknown outcome");
    world.require(!write.isDenied || write.events.length === 0, `${value} ${result}, although it was executed`);
  }

  async delete(app: App): Promise<void> {
    await settle(app.store.delete(PREFIX + app.world.pick(["a", "b", "c"])));
  }

  /** Returns a task that watches for a while. It resumes where the last one ended, unless the history was lost. */
  watcher(app: App): () => Promise<void> {
    const { world, history } = app;
    let resume: { readonly after: number | undefined; readonly epoch: number } | null = null;
    let count = 0;
    return async () => {
      const { after, epoch } = resume?.epoch === history.epoch ? resume : { after: undefined, epoch: history.epoch };
      const mayBeSilent = (): boolean => after !== undefined && epoch !== history.epoch;
      const watch: Watch = { app, sinceMs: world.nowMs, position: after, epochs: history.epochs, mayBeSilent };
      this.#watches.add(watch);
      world.note(`watches after ${after}`);
      const settled = await settle(this.#follow(watch, ++count % 2 === 0));
      this.#watches.delete(watch);
      world.note(`the watch ${describe(settled)}`);
      const code = "error" in settled ? codeOf(settled.error) : "closed";
      resume = code === "compacted" ? null : { after: watch.position, epoch };
      const mayBeCompacted = this.#cluster.hasCompacted || history.epoch > 0;
      const isExpected = code === "aborted" || (code === "closed" && app.isClosing) || (code === "compacted" && mayBeCompacted);
      world.require(isExpected, `a watch ${describe(settled)}`);
      if (code === "compacted") world.reach("watch lost its history");
    };
  }

  /** Checks liveness: a watch in a healthy process keeps up. */
  audit(): void {
    const { world, history } = this.#cluster;
    const due = history.events.findLast(({ key, atMs }) => key.startsWith(PREFIX) && atMs < world.nowMs - PROMPT_MS);
    for (const { app, position, epochs, mayBeSilent, sinceMs } of this.#watches) {
      if (due?.epoch !== history.epoch || position === undefined || mayBeSilent()) continue;
      if (!app.hasBeenHealthyFor(PROMPT_MS) || world.nowMs < sinceMs + PROMPT_MS || app.isClosing) continue;
      const isCurrent = epochs.includes(history.events) && position >= due.revision;
      world.require(isCurrent, `a watch of ${app.process.name} is stuck at revision ${position}, before ${due.revision}`);
    }
  }

  /** `usesReturn`: the watch is ended by a call of `return` while it waits, instead of by its signal. */
  async #follow(watch: Watch, usesReturn: boolean): Promise<void> {
    const { app } = watch;
    const listed: string[] = [];
    const signal = app.abortAfter(3000, 30_000);
    const changes = app.store.watch({ prefix: PREFIX }, { after: watch.position, signal: usesReturn ? undefined : signal });
    if (usesReturn) signal.addEventListener("abort", () => void changes.return());
    for await (const change of changes) {
      app.world.require(!signal.aborted, "a watch reported a change after it was ended");
      app.world.note(`sees ${textOf(change)}`);
      const { position } = watch;
      if (position === undefined) listed.push(textOf(change));
      if (change.resumeAfter === undefined) continue;
      const { resumeAfter } = change;
      watch.epochs = watch.epochs.filter((events) =>
        position === undefined
          ? listingOf(events, resumeAfter) === listed.join()
          : textOf(events.find(({ key, revision }) => key.startsWith(PREFIX) && revision > position)) === textOf(change),
      );
      app.world.require(watch.epochs.length > 0, `a watch at revision ${position} reported ${textOf(change)}, which is not next`);
      watch.position = resumeAfter;
    }
    if (usesReturn && signal.aborted) throw abortedBy(signal.reason);
  }
}

function textOf(change: KeyEvent | Change<string> | undefined): string {
  return `${change?.key}=${change?.value ?? "deleted"}@${change?.revision}`;
}

function listingOf(events: readonly KeyEvent[], atRevision: number): string {
  const upTo = events.filter(({ key, revision }) => key.startsWith(PREFIX) && revision <= atRevision);
  const latest = new Map(upTo.map((event) => [event.key, event]));
  const existing = [...latest.values()].filter(({ value }) => value !== null);
  return existing.map(textOf).sort().join();
}
