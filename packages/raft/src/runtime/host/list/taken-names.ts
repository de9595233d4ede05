/** Indexes the groups that have a claim to their names: those that are listed, being removed or reserved. */
import { senderOf } from "../../api/event-keys.js";
import type { GroupName, GroupRecord } from "./group-record.js";
import { isShard, parseShardName, type ShardName } from "./shards.js";

export class TakenNames {
  readonly #bySender = new Map<number, readonly GroupRecord[]>();
  /** By kind. */
  readonly #shards = new Map<string, { readonly count: number; readonly groups: Set<number> }>();

  add(record: GroupRecord): void {
    const sender = senderOf(record.name);
    this.#bySender.set(sender, [...this.ofSender(sender).filter(({ group }) => group !== record.group), record]);
    if (!isShard(record)) return;
    const { kind, count } = parseShardName(record.name) as ShardName;
    this.#shards.getOrInsertComputed(kind, () => ({ count, groups: new Set() })).groups.add(record.group);
  }

  delete({ name, kind = "", group }: GroupRecord): void {
    const sender = senderOf(name);
    const others = this.ofSender(sender).filter((record) => record.group !== group);
    if (others.length === 0) this.#bySender.delete(sender);
    else this.#bySender.set(sender, others);
    const groups = this.#shards.get(kind)?.groups;
    if (groups?.delete(group) === true && groups.size === 0) this.#shards.delete(kind);
  }

  /** The groups whose events have keys with this sender (../../api/event-keys.ts). */
  ofSender(sender: number): readonly GroupRecord[] {
    return this.#bySender.get(sender) ?? [];
  }

  /** Undefined while the kind has no shard. */
  shardCountOf(kind: string): number | undefined {
    return this.#shards.get(kind)?.count;
  }

  /**
   * Whether a new name would give an object two places. All shards of a kind have one count. And while a kind has a shard, none of its
   * objects gets a group of its own, so a host that sees a shard has applied every such creation that can ever succeed.
   */
  conflictsWith(record: GroupName): boolean {
    const count = record.kind === undefined ? undefined : this.shardCountOf(record.kind);
    return count !== undefined && (!isShard(record) || parseShardName(record.name)?.count !== count);
  }
}
