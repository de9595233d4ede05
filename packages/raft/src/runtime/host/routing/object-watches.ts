/**
 * Holds the queries of watches on a shard until their own objects change. Waiting for the next index, as in any other group, would run
 * every watch of the shard again after each write.
 */
import type { Micros } from "../../../core/types.js";
import type { Group } from "../../group/group.js";

interface Held {
  readonly node: Group;
  /** A snapshot from the leader replaces it, without telling which objects have changed. */
  readonly machine: object;
  readonly expiresAt: Micros;
  /** `hasChanged` is false if the time is up. */
  readonly resume: (hasChanged: boolean) => void;
  readonly unwatch: () => void;
}

export class ObjectWatches {
  readonly #held = new Set<Held>();
  /** A query must not run while an entry is being applied. */
  readonly #changed = new Set<Held>();

  /** Returns a function that ends the wait, or null if the group is not a shard. */
  hold(node: Group, object: string, expiresAt: Micros, resume: Held["resume"]): (() => void) | null {
    const [shard, machine] = [node.executor?.shard, node.running?.runner.machine];
    if (shard === undefined || machine === undefined) return null;
    const held: Held = { node, machine, expiresAt, resume, unwatch: shard.watch(object, () => void this.#changed.add(held)) };
    this.#held.add(held);
    return () => this.#end(held);
  }

  /** Called after each turn of a group. */
  review(): void {
    if (this.#changed.size === 0) return;
    for (const held of [...this.#changed]) if (this.#end(held)) held.resume(true);
  }

  /** Called once per heartbeat interval. */
  tick(now: Micros): void {
    for (const held of this.#held) {
      const { node, machine, expiresAt } = held;
      if (node.hasStopped || node.running?.runner.machine !== machine) this.#changed.add(held);
      else if (now >= expiresAt && !this.#changed.has(held) && this.#end(held)) held.resume(false);
    }
    this.review();
  }

  #end(held: Held): boolean {
    held.unwatch();
    this.#changed.delete(held);
    return this.#held.delete(held);
  }
}
