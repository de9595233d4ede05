/** How `quorate group list` pages through the objects of shards. */
import { expect, test } from "vitest";
import { pagesOf } from "../../src/cli/group/pages.js";

const group = (name: string, kind: string | null) => ({ name, kind, voters: [name], removing: false });
// "a-b/" sorts before "a/", although "a" sorts before "a-b".
const GROUPS = [group("/a-b/0/1", "a-b"), group("/a/0/1", "a"), group("a/3", "a"), group("a/5x", null), group("z", null)];
const NAMES = Array.from("123456789");

function list(prefix: string) {
  const requests: string[] = [];
  const pages = pagesOf(
    GROUPS,
    prefix,
    async (kind, page) => {
      requests.push(kind);
      const names = NAMES.filter((name) => name.startsWith(page.prefix) && name > page.after).slice(0, page.limit);
      const objects = names.map((name) => ({ name: `${kind}/${name}`, shard: `/${kind}/0/1` }));
      return { objects: objects.filter(({ name }) => name !== "a/3"), next: names[page.limit - 1] ?? null };
    },
    3,
  );
  return { pages, requests };
}

test.each(["", "a", "a/", "a/5", "a-", "/", "z", "y"])("each name with the prefix %j appears once, in order", async (prefix) => {
  const all = new Set([...GROUPS.map(({ name }) => name), ...NAMES.flatMap((name) => [`a/${name}`, `a-b/${name}`])]);
  const pages = await Array.fromAsync(list(prefix).pages);
  expect(pages.flat().map(({ name }) => name)).toEqual([...all].filter((name) => name.startsWith(prefix)).sort());
  expect(pages.filter(({ length }) => length === 0)).toEqual([]);
});

test("a page is requested only when the reader wants it, and its objects have their shard's voters", async () => {
  const { pages, requests } = list("a/");
  const { value } = await pages.next();
  expect(value?.[0]).toEqual({ name: "a/1", kind: "a", voters: ["/a/0/1"], removing: false, shard: "/a/0/1" });
  expect(requests).toHaveLength(2);
});
