/**
 * The nodes that a program has asked for in groups that this host has not opened, or has closed. Such a node has no core, state
 * machine or files. If the group arrives, the same node becomes its replica, with the calls, watches and handlers that wait for it.
 *
 * The nodes are held weakly, or a program that looks at every group would pay for all of them. The timer of a pending call keeps
 * its node alive, and `keep` does so for a program that waits in any other way. Nothing else can tell a node from a new one.
 */
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import { groupRemoved } from "../../group/outcomes.js";
import type { GroupRecord } from "../list/group-record.js";

/** `WeakRef` depends on the garbage collector, so the platform supplies it. Simulated hosts hold their nodes for good. */
export type HoldWeakly = <T extends object>(target: T) => { deref(): T | undefined };

export const holdStrongly: HoldWeakly = (target) => ({ deref: () => target });

export class ForeignNodes<Machine extends StateMachine> {
  readonly #newNode: (record: GroupRecord) => Group<Machine>;
  readonly #holdWeakly: HoldWeakly;
  readonly #nodes = new Map<number, { deref(): Group<Machine> | undefined }>();

  constructor(newNode: (record: GroupRecord) => Group<Machine>, holdWeakly: HoldWeakly) {
    this.#newNode = newNode;
    this.#holdWeakly = holdWeakly;
  }

  get numbers(): Iterable<number> {
    return this.#nodes.keys();
  }

  get all(): readonly Group<Machine>[] {
    return [...this.#nodes.values()].flatMap((held) => held.deref() ?? []);
  }

  /** Returns the node of a group, and creates one if there is none. */
  get(record: GroupRecord): Group<Machine> {
    const known = this.#usable(record.group);
    if (known !== undefined) return known;
    const node = this.#newNode(record);
    this.#nodes.set(record.group, this.#holdWeakly(node));
    return node;
  }

  /** Takes over the node of a replica that is being closed, which the program may still hold. */
  adopt(node: Group<Machine>): void {
    this.#nodes.set(node.number, node.isKept ? holdStrongly(node) : this.#holdWeakly(node));
  }

  /** Holds a node strongly from now on. */
  keep(node: Group): void {
    const known = this.#usable(node.number);
    if (known === node) this.#nodes.set(node.number, holdStrongly(known));
  }

  /** Hands over the node of a group that is about to be opened, or was removed. */
  take(group: number): Group<Machine> | undefined {
    const node = this.#usable(group);
    this.#nodes.delete(group);
    return node;
  }

  /** Fails the calls and watches of a group that was removed. */
  end(group: number): void {
    const node = this.take(group);
    node?.discard(groupRemoved(node.name ?? ""));
    node?.close(() => undefined);
  }

  /** A node that the program has closed held nothing, so it does not keep the group from arriving. */
  #usable(group: number): Group<Machine> | undefined {
    const node = this.#nodes.get(group)?.deref();
    return node?.hasStopped === false ? node : undefined;
  }
}
