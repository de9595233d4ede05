/** Merges the cluster's groups with the objects in its shards, which are too many to hold in memory. */
import type { ListedGroup, SocketMethods } from "@quorate/raft/internal";

const PAGE_SIZE = 10_000;

/** An object in a shard has that shard's voters. */
export type Listed = ListedGroup & { readonly shard?: string };

type ListObjects = (
  kind: string,
  page: { readonly prefix: string; readonly after: string; readonly limit: number },
) => Promise<SocketMethods["listObjects"]>;

/** Yields everything whose name starts with `prefix`, sorted by name, in pages that are not empty. `groups` must be sorted. */
export async function* pagesOf(
  groups: readonly ListedGroup[],
  prefix: string,
  listObjects: ListObjects,
  limit = PAGE_SIZE,
): AsyncGenerator<readonly Listed[], void> {
  const shards = new Map(
    groups.filter(({ name, kind }) => kind !== null && name.startsWith("/")).map((each) => [each.name, each]),
  );
  const folders = [...new Set(shards.values().map(({ kind }) => `${kind}/`))].sort();
  const remaining = groups.filter(({ name }) => name.startsWith(prefix)).reverse();
  let page: Listed[] = [];
  for (const folder of folders.filter((each) => each.startsWith(prefix) || prefix.startsWith(each))) {
    const kind = folder.slice(0, -1);
    for (let after: string | null = ""; after !== null;) {
      const { objects, next } = await listObjects(kind, { prefix: prefix.slice(folder.length), after, limit });
      for (const { name, shard } of objects) {
        while ((remaining.at(-1)?.name ?? name) < name) page.push(remaining.pop() as ListedGroup);
        page.push({ name, kind, voters: shards.get(shard)?.voters ?? null, removing: false, shard });
      }
      after = next;
      // Short lists stay in one page, so that all their columns line up.
      if (page.length < limit) continue;
      yield page;
      page = [];
    }
  }
  page = page.concat(remaining.reverse());
  if (page.length > 0) yield page;
}
