/**
 * The objects of random-objects.ts, and their clients, which use the public API. A name that is never removed is compared with a model
 * (object-model.ts). A removal drops events, and so a part of that model's journal, so object-history.ts checks the other names.
 */
import assert from "node:assert/strict";
import { CommandError, defineMachine, RaftError, type RaftHost, Rejection, type StateMachine } from "../../../src/index.js";
import { type Appended, ObjectHistory } from "./object-history.js";
import { type Change, itemOfTimer, KEY_MS, type Later, ObjectModel, resultOf } from "./object-model.js";

/** These texts are only in the states and in the keys of the lists, so a purge must erase them once those are gone. */
export const SECRETS = { state: "secret state", key: "secret key" };
export const REMOVED_NAMES = ["x", "y"];
/** An object of this size cannot be packed. */
const LARGE = 70_000;

export const list = defineMachine({
  version: 1,
  limits: { keyMs: KEY_MS },
  initial: { items: [] as string[], secret: "", expiry: 0 },
  events: {} as { changed: Change },
  commands: {
    append(state, item: string, later: Later | null = null, isLarge = false): Appended {
      state.items.push(item);
      state.secret = SECRETS.state.padEnd(isLarge ? LARGE : 0);
      if (later?.command === "append") this.after(later.delayMs, "append", itemOfTimer(item));
      if (later?.command === "close") {
        this.cancelTimer(state.expiry);
        state.expiry = this.after(later.delayMs, "close", itemOfTimer(item));
      }
      const result = resultOf(state.items);
      this.emit("changed", { command: "append", item, later, at: Date.now(), result });
      return result;
    },
    close({ items }, item: string): Appended {
      this.emit("changed", { command: "close", item, later: null, at: Date.now(), result: resultOf(items) });
      this.destroy();
      return resultOf(items);
    },
    /** It rejects the initial state, so it must find an object that exists. */
    items({ items }): string[] {
      if (items.length === 0) throw new Rejection("empty");
      return items;
    },
  },
  queries: { all: ({ items }) => items },
});

export const inbox = defineMachine({
  version: 1,
  initial: [] as Change[],
  commands: { deliver: (changes, change: Change) => void changes.push(change) },
  queries: { all: (changes) => changes },
});

export type Host = RaftHost<StateMachine, { org: typeof list; team: typeof list; inbox: typeof inbox }>;
export type Kind = "org" | "team";

/** A kind's calls on one host. */
export interface Via {
  readonly host: string;
  readonly kind: Kind;
  readonly objects: Host["objects"][Kind];
}

export interface Command {
  readonly name: string;
  readonly item: string;
  readonly isKeyed?: boolean;
  readonly closes?: boolean;
  readonly later?: Later | null;
  readonly isLarge?: boolean;
}

export class ObjectClients {
  readonly reached = new Set<"unknown" | "recreated" | "listed" | "watched">();
  /** By full name. */
  readonly models = new Map<string, ObjectModel>();
  readonly history = new ObjectHistory();
  /** The watches that have not ended, with their results. */
  readonly watches = new Set<{ readonly via: Via; readonly name: string; readonly results: string[][] }>();
  readonly #note: (text: string) => void;

  constructor(note: (text: string) => void) {
    this.#note = note;
  }

  async send({ host, kind, objects }: Via, command: Command): Promise<void> {
    const { name, item, isKeyed = false, closes = false, later = null, isLarge = false } = command;
    const [{ history }, full] = [this, `${kind}/${name}`];
    const [model, span] = [this.#modelOf(full), history.begin()];
    if (model === null) history.use(full);
    model?.sent(span, item, isKeyed);
    const object = objects(name, isKeyed ? { key: `${SECRETS.key} ${item}` } : {});
    const result = await (closes ? object.close(item) : object.append(item, later, isLarge)).catch(asRefusal);
    this.#note(`${item} to ${full} on ${host}: ${result instanceof Error ? result.message : JSON.stringify(result)}`);
    if (result instanceof RaftError) {
      assert(result.reason !== "groupNotFound" || result.outcome !== "not-executed", `a command has not created ${full}`);
      if (result.outcome === "unknown") this.reached.add("unknown");
      if (isKeyed || result.outcome !== "not-executed") return;
      if (model === null) history.refused(full, item);
      model?.refused(item);
    } else if (model === null) {
      if (result.position === 1) this.reached.add("recreated");
      history.appended(full, span, item, result);
    } else model.acknowledged(history.end(span), item, result);
  }

  async read({ kind, objects }: Via, name: string, how: "all" | "items"): Promise<string[] | null> {
    const [{ history }, full] = [this, `${kind}/${name}`];
    const [model, span] = [this.#modelOf(full), history.begin()];
    const items = await objects(name)[how]().catch(nullIfMissing);
    if (model === null) history.read(full, span, items);
    model?.read(history.end(span), items);
    return items;
  }

  async watch(via: Via, name: string): Promise<void> {
    const [span, watch] = [this.history.begin(), { via, name, results: [] as string[][] }];
    this.watches.add(watch);
    try {
      for await (const items of via.objects.watch(name, "all"))
        if (watch.results.push(items) > 1) this.reached.add("watched");
        else this.#modelOf(`${via.kind}/${name}`)?.watched(this.history.end(span), watch.results);
    } finally {
      this.watches.delete(watch);
    }
  }

  /** Reads pages of `limit` names. */
  async list({ kind, objects }: Via, limit: number): Promise<void> {
    const [span, names] = [this.history.begin(), [] as string[]];
    for (let page: string[] | null = null; page === null || page.length === limit; names.push(...page))
      page = await objects.list({ after: names.at(-1) ?? "", limit });
    assert.deepEqual(names, [...new Set(names)].sort(), "a list is not sorted, or repeats a name");
    const listed = names.map((name) => `${kind}/${name}`);
    const others = listed.filter((name) => !this.models.has(name));
    this.history.listed(kind, span, others);
    this.history.end(span);
    for (const [name, model] of this.models) if (name.startsWith(`${kind}/`)) model.listed(span, listed.includes(name));
    this.reached.add("listed");
  }

  async remove({ host, kind, objects }: Via, name: string): Promise<void> {
    const [span, ended] = [this.history.begin(), this.history.beginRemoval(`${kind}/${name}`)];
    const error = await objects.remove(name).catch(asRefusal);
    this.#note(`the removal of ${kind}/${name} on ${host}: ${error?.message ?? "done"}`);
    ended(error?.outcome ?? "executed");
    if (error?.reason === "groupNotFound" && error.outcome === "not-executed") this.history.read(`${kind}/${name}`, span, null);
  }

  #modelOf(full: string): ObjectModel | null {
    const isRemoved = REMOVED_NAMES.some((name) => full.endsWith(`/${name}`));
    return isRemoved ? null : this.models.getOrInsertComputed(full, () => new ObjectModel(full));
  }
}

/** A command may fail only because it destroys its object before all hosts have been upgraded. */
function asRefusal(error: unknown): RaftError {
  if (error instanceof RaftError) return error;
  if (!(error instanceof CommandError) || !error.message.includes("this.destroy")) throw error;
  return new RaftError("outdated", error.message, { outcome: "not-executed", retry: "now" });
}

export function nullIfMissing(error: unknown): null {
  const isMissing = error instanceof RaftError && error.reason === "groupNotFound" && error.outcome === "not-executed";
  if (isMissing || error instanceof Rejection) return null;
  throw error;
}
