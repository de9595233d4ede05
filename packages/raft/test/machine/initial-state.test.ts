/** A new versioned cluster that cannot store its initial state must not run commands as a classic machine would. */
import { expect, onTestFinished, test } from "vitest";
import { CommandError, defineMachine } from "../../src/index.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { createTestCluster } from "../../src/testing.js";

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
