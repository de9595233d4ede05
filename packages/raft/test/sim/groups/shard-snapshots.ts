/** Checks that the replicas of a shard write the same snapshot of the same state, whatever each has packed. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { Shard } from "../../../src/machine/shards/shard.js";
import type { HostView } from "../../../src/runtime/host/common/host-view.js";

export class ShardSnapshots {
  /** Whether two replicas with different numbers of unpacked objects have been compared. */
  hasComparedPackings = false;
  /** By group and stamp. Each entry gives the state a new stamp. */
  readonly #first = new Map<string, { readonly digest: string; readonly host: string; readonly unpacked: number }>();
  readonly #checkedAt = new WeakMap<Shard, number>();

  check({ census, root }: Pick<HostView, "census" | "root">): void {
    for (const { running, number, name } of census.shards) {
      const shard = running?.runner.isDropped === false ? running.runner.machine : null;
      if (!(shard instanceof Shard) || this.#checkedAt.get(shard) === shard.header.stamp) continue;
      this.#checkedAt.set(shard, shard.header.stamp);
      const hash = createHash("sha1");
      for (const chunk of shard.snapshot()) hash.update(`${chunk.length}:`).update(chunk);
      const own = { digest: hash.digest("hex"), host: root.options.id, unpacked: shard.objects.unpacked.size };
      const first = this.#first.getOrInsert(`${number} ${shard.header.stamp}`, own);
      assert(own.digest === first.digest, `${own.host} and ${first.host} write different snapshots of ${name}`);
      this.hasComparedPackings ||= own.unpacked !== first.unpacked;
    }
  }
}
