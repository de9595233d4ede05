/**
 * A *shard* is a group that holds the objects of one kind whose names hash to it. Its name is `/KIND/INDEX/COUNT`. Shards are never
 * split or merged, so neither the hash nor the count of a kind may ever change.
 */
import { encodeUtf8Lossy } from "../../../core/utf8.js";
import { isShardCount } from "../../api/object-kinds.js";
import { crc32c } from "../../crc32c.js";
import { mixed } from "../../mix.js";

export interface ShardName {
  readonly kind: string;
  readonly index: number;
  readonly count: number;
}

const SHARD_NAME = /^\/([^/]+)\/(0|[1-9]\d*)\/([1-9]\d*)$/;

/** No kind is empty, so the name of an object's own group never starts with a slash. */
export function isShard({ name, kind }: { readonly name: string | null; readonly kind?: string | null | undefined }): boolean {
  return kind != null && name?.startsWith("/") === true;
}

export function shardName({ kind, index, count }: ShardName): string {
  return `/${kind}/${index}/${count}`;
}

/** Returns null for any other name. */
export function parseShardName(name: string): ShardName | null {
  const [, kind, index, count] = SHARD_NAME.exec(name) ?? [];
  const shard = { kind: kind ?? "", index: Number(index), count: Number(count) };
  return isShardCount(shard.count) && shard.index < shard.count ? shard : null;
}

/** `object` is the name without the kind. */
export function shardIndexOf(object: string, count: number): number {
  return Math.floor(((mixed(crc32c(encodeUtf8Lossy(object)), 0) >>> 0) * count) / 2 ** 32);
}
