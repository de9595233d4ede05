/** Runs one hook of `host.onReplica`. Each replica alternates strictly between the hook and its cleanup, even if they are async. */
import type { RaftNode } from "../api/node.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import type { GroupHost } from "../host/group-host.js";
import { contextsOf } from "../ports.js";
import { asError } from "../task.js";
import { SLICE_MICROS, type Timer, Timers } from "../timers.js";

export interface HookParts<Machine extends StateMachine> {
  readonly host: GroupHost<Machine>;
  /** The hook runs for the objects of this kind, or else for the groups without one. */
  readonly kind: string | undefined;
  readonly hook: (node: RaftNode<Machine>, name: string) => unknown;
  readonly apiOf: (group: Group<Machine>) => RaftNode<Machine>;
  readonly warn: (message: string) => void;
}

export class ReplicaHook<Machine extends StateMachine> {
  readonly #parts: HookParts<Machine>;
  /** What the hook has returned for each replica. */
  readonly #attached = new Map<Group<Machine>, unknown>();
  /** The calls that are due, by group name, because a name can be reused before the cleanup of its previous group has ended. */
  readonly #calls = new Map<string, Promise<void>>();
  /** The arrivals and departures that wait for a slice, oldest first. */
  readonly #changes: (readonly [Group<Machine>, isPresent: boolean])[] = [];
  readonly #nextSlice: Timer;
  #closed: Promise<void> | null = null;
  #onDrained: (() => void) | null = null;

  constructor(parts: HookParts<Machine>) {
    this.#parts = parts;
    this.#nextSlice = new Timers(parts.host.root.clock).create();
    const { census } = parts.host;
    census.onPresence.add(this.#changed);
    for (const group of census.present) this.#changed(group, true);
  }

  /** Resolves when every cleanup has ended. */
  close(): Promise<void> {
    this.#closed ??= new Promise((resolve) => {
      const { census } = this.#parts.host;
      census.onPresence.delete(this.#changed);
      for (const group of census.present) this.#changed(group, false);
      this.#onDrained = () => void Promise.all(this.#calls.values()).then(() => resolve());
      this.#schedule();
    });
    return this.#closed;
  }

  readonly #changed = (group: Group, isPresent: boolean): void => {
    if (group.kind !== this.#parts.kind) return;
    this.#changes.push([group as Group<Machine>, isPresent]);
    this.#schedule();
  };

  #schedule(): void {
    this.#nextSlice.nextTurnIfIdle(() => this.#runSlice());
  }

  #runSlice(): void {
    const { clock } = this.#parts.host.root;
    const end = clock.now() + SLICE_MICROS;
    for (let change = this.#changes.shift(); change !== undefined; change = this.#changes.shift()) {
      this.#enqueue(...change);
      if (clock.now() >= end) return this.#schedule();
    }
    this.#onDrained?.();
  }

  #enqueue(group: Group<Machine>, isPresent: boolean): void {
    const name = group.name ?? "";
    // Without a scope for each call, the next group's would see what this one sets with `enterWith`.
    const { detached } = contextsOf(this.#parts.host.root.clock);
    const run = (): Promise<void> => detached(() => (isPresent ? this.#attach(group, name) : this.#detach(group)));
    const what = isPresent ? "the hook of onReplica" : "the cleanup of an onReplica hook";
    const call: Promise<void> = (this.#calls.get(name)?.then(run) ?? run())
      .catch((error: unknown) => this.#parts.warn(`${what} failed for group ${JSON.stringify(name)}: ${asError(error).message}`))
      .then(() => {
        if (this.#calls.get(name) === call) this.#calls.delete(name);
      });
    this.#calls.set(name, call);
  }

  async #attach(group: Group<Machine>, name: string): Promise<void> {
    const { host, hook, apiOf } = this.#parts;
    if (this.#closed !== null || !host.census.present.has(group)) return;
    const result = await hook(apiOf(group), name);
    // An arrow function can return its node by accident, and disposing of that would stop the replica.
    if (result !== apiOf(group)) this.#attached.set(group, result);
  }

  async #detach(group: Group<Machine>): Promise<void> {
    const result = this.#attached.get(group) as Partial<AsyncDisposable & Disposable> | (() => unknown) | null | undefined;
    this.#attached.delete(group);
    const cleanUp: (() => unknown) | undefined =
      typeof result === "function" ? result : (result?.[Symbol.asyncDispose] ?? result?.[Symbol.dispose]);
    await cleanUp?.call(result);
  }
}
