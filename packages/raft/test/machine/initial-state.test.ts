/** How `initial` is checked, copied and logged. */
import { deepStrictEqual } from "node:assert";
import { runInNewContext } from "node:vm";
import { describe, expect, onTestFinished, test } from "vitest";
import { CommandError, defineMachine } from "../../src/index.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { EncodedState } from "../../src/machine/versioned/encoded-state.js";
import { createTestCluster } from "../../src/testing.js";
import { LocalLeader } from "./local.js";

describe("a large initial", () => {
  const large = () => ({
    items: new Map<string, object>(Array.from({ length: 20_000 }, (_, n) => [`item${n}`, { n }])),
    limits: { since: new Date(5) },
  });
  const commands = { none() {} };

  test("passes through the codec only in slices, even in a migration", () => {
    let largest = 0;
    const decode: typeof defaultCodec.decode = (bytes) => {
      largest = Math.max(largest, bytes.length);
      return defaultCodec.decode(bytes);
    };
    const options = { codec: { ...defaultCodec, decode }, initial: large(), commands };
    const old = new LocalLeader(defineMachine({ version: 1, ...options })).settle();
    const next = new LocalLeader(defineMachine({ version: 2, migrations: { 2() {} }, ...options }));
    next.apply(old.log);
    expect(next.settle().executor.status().stateVersion).toBe(2);
    expect(largest).toBeLessThan(defaultCodec.encode(large()).length / 5);
  });

  test("is read and logged as it was when the machine was defined", () => {
    const initial = large();
    const definition = defineMachine({ version: 1, initial, commands });
    initial.items.clear();
    const leader = new LocalLeader(definition);
    deepStrictEqual(
      leader.machine.read((state) => state),
      large(),
    );
    expect(leader.settle().log.length).toBeGreaterThan(5);
    deepStrictEqual(
      leader.machine.read((state) => state),
      large(),
    );
  });

  test("is refused with the path of a value that cannot be stored", () => {
    const initial = large();
    initial.items.set("item15000", { pattern: /a/ });
    expect(() => defineMachine({ version: 1, initial, commands })).toThrow('initial.items.get("item15000").pattern is');
  });

  test("is joined into one piece for objects", () => {
    const whole = new EncodedState(defaultCodec, large(), "initial").whole();
    expect(Buffer.compare(whole, defaultCodec.encode(large()))).toBe(0);
  });
});

test("an initial from another realm has the same key paths", () => {
  const foreign = runInNewContext("({ limits: { daily: 1 } })") as object;
  expect(new EncodedState(defaultCodec, foreign, "initial").paths).toBe("state:limits;state.limits:daily");
});

// A new cluster that cannot store its initial state must not run commands as a classic machine would.
test("commands fail with the reason on every member, and work after a restart with a fix", async () => {
  let isBroken = false;
  const encode: typeof defaultCodec.encode = (value) => {
    if (isBroken && JSON.stringify(value).includes("catalog")) throw new Error("the codec is broken");
    return defaultCodec.encode(value);
  };
  const shop = defineMachine({
    version: 1,
    codec: { ...defaultCodec, encode },
    initial: { name: "catalog", sold: 0 },
    commands: {
      sell(state) {
        this.after(60_000, "sell");
        state.sold += 1;
        return state.sold;
      },
    },
  });
  isBroken = true;
  const cluster = await createTestCluster(shop);
  onTestFinished(() => cluster.close());
  await cluster.leader();
  for (const node of cluster.nodes) {
    const error = await shop
      .client(node)
      .sell()
      .catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(CommandError);
    expect(String(error)).toMatch(/initial state could not be stored.+the codec is broken/);
  }
  isBroken = false;
  const ids = cluster.nodes.map(({ id }) => id);
  for (const id of ids) cluster.crash(id);
  for (const id of ids) await cluster.restart(id);
  expect(await shop.client(await cluster.leader()).sell()).toBe(1);
});
