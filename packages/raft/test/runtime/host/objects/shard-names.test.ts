/** Which shard holds an object, which names the group list accepts beside shards, and how their names are merged. */
import { describe, expect, test } from "vitest";
import { NO_CONFIGURATION } from "../../../../src/core/membership/configuration.js";
import { listNames, type NamePage } from "../../../../src/runtime/facade/object-list.js";
import {
  decodeOutcome,
  encodeBeginRemoval,
  encodeCreate,
  encodeFree,
  encodeProtocol,
  GroupList,
} from "../../../../src/runtime/host/list/group-list.js";
import { parseShardName, shardIndexOf } from "../../../../src/runtime/host/list/shards.js";
import { homeOf } from "../../../../src/runtime/host/objects/object-finder.js";

const NAMES = Array.from({ length: 16_000 }, (_, index) => `cart-${index}`);

describe("the index of a shard", () => {
  // Stored objects are found by this hash. If these numbers change, existing clusters lose their objects.
  test.each([
    ["a", 1021],
    ["ada", 629],
    ["acme", 542],
    ["cart-123456", 286],
    ["a/b", 898],
    ["Zoë 🛒", 794],
    ["x".repeat(250), 854],
  ])("never changes: %#", (name, index) => {
    expect([1024, 16, 2, 1].map((count) => shardIndexOf(name, count))).toEqual([index, index >> 6, index >> 9, 0]);
  });

  test.each([
    ["similar names", NAMES],
    ["long names that differ in the middle", NAMES.map((name) => `${"x".repeat(110)}${name}`.padEnd(240, "y"))],
  ])("is spread evenly for %s", (_what, names) => {
    const sizes = Array.from(Map.groupBy(names, (name) => shardIndexOf(name, 16)).values(), ({ length }) => length);
    expect(sizes.filter((size) => size > 880 && size < 1120)).toHaveLength(16);
  });

  test("has one spelling, and is below a valid count", () => {
    expect(parseShardName("/cart/15/16")).toEqual({ kind: "cart", index: 15, count: 16 });
    for (const name of ["/cart/16/16", "/cart/01/16", "/cart/0/3", "/cart/0/2048", "//0/1", "cart/0/1"])
      expect(parseShardName(name), name).toBeNull();
  });
});

describe("the group list", () => {
  const member = { id: "a#1", name: "a", address: "a:1" };
  const founding = { ...NO_CONFIGURATION, voters: [member.id], members: [member] };
  const ADA = { name: "cart/ada", kind: "cart" };

  function start() {
    let list = new GroupList();
    const run = (data: Uint8Array) =>
      decodeOutcome(list.apply([{ index: list.knownThrough + 1, term: 1, data }])[0] as Uint8Array);
    const create = (name: string, kind = "cart") => run(encodeCreate(name, founding, kind)).outcome;
    function reload(): void {
      const chunks = [...list.snapshot()];
      list = new GroupList();
      for (const chunk of chunks) list.restore(chunk);
    }
    return { run, create, reload, homeOfAda: () => homeOf(list, ADA) };
  }

  test("accepts no shard before it has recorded the protocol, because release 0.14.0 would reject the command", () => {
    const { run, create } = start();
    expect(create("/cart/0/2")).toBe("malformed");
    run(encodeProtocol(16));
    expect(create("/cart/0/2")).toBe("made");
  });

  test.each(["log", "snapshot"])("gives a kind with a shard in its %s no other count, and no new grouped object", (from) => {
    const { run, create, reload } = start();
    run(encodeProtocol(16));
    expect([create("cart/ada"), create("/cart/0/2")]).toEqual(["made", "made"]);
    const expectSharded = (): void => {
      if (from === "snapshot") reload();
      expect(["cart/ada", "cart/bob", "/cart/0/4"].map((name) => create(name))).toEqual(["exists", "sharded", "sharded"]);
    };
    expectSharded();
    expect([create("order/bob", "order"), create("/user/0/4", "user")]).toEqual(["made", "made"]);
    const { group } = run(encodeBeginRemoval("/cart/0/2"));
    expectSharded();
    run(encodeFree([group]));
    expect(create("/cart/0/4")).toBe("made");
  });

  test("keeps an object in its group until the removal has finished", () => {
    const { run, create, homeOfAda } = start();
    run(encodeProtocol(16));
    expect(homeOfAda()).toBeNull();
    for (const name of ["cart/ada", "/cart/0/1"]) create(name);
    expect(homeOfAda()).toBe("cart/ada");
    const { group } = run(encodeBeginRemoval("cart/ada"));
    expect(homeOfAda()).toBe("cart/ada");
    run(encodeFree([group]));
    expect(homeOfAda()).toBe("/cart/0/1");
  });
});

describe("a list of names", () => {
  const select = (names: readonly string[], { prefix = "", after = "", limit }: NamePage): string[] =>
    names.filter((name) => name.startsWith(prefix) && name > after).slice(0, limit);
  const shardOf = (names: readonly string[]) => (range: NamePage) => Promise.resolve(select(names, range));
  const sorted = NAMES.toSorted();
  const PAGES = [{}, { limit: 1 }, { limit: 9000 }, { prefix: "cart-1", after: "cart-15", limit: 700 }, { prefix: "z" }];

  test.each(PAGES)("is complete and sorted, however unevenly they are spread: %j", async (page) => {
    const placeOf = (index: number): number => (index % 50 === 0 ? 0 : index < 12_000 ? 1 : 2 + (index % 3));
    const [grouped = [], ...shards] = Map.groupBy(sorted, (_, index) => placeOf(index)).values();
    expect(await listNames(page, grouped.toReversed(), [...shards, []].map(shardOf))).toEqual(select(sorted, page));
  });

  test("has a name once if its group was removed, and its shard has it by now", async () => {
    expect(await listNames({}, ["ada", "bob"], [shardOf(["ada"])])).toEqual(["ada", "bob"]);
  });

  test("without a limit fails beyond a million, with the remedy", async () => {
    const endless = ({ after, limit }: Required<NamePage>) =>
      Promise.resolve(Array.from({ length: limit }, (_, index) => String(Math.max(1e7, Number(after)) + index + 1)));
    await expect(listNames({}, [], [endless])).rejects.toThrow("more than 1000000 objects to list: pass limit");
  });
});
