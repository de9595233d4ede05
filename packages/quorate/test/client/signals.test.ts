/** Sharing one AbortSignal among many calls must not cause a listener leak warning. */
import { connect } from "quorate";
import { expect, test } from "vitest";
import { openSingle } from "../server/single.js";

test("many watches and calls on one signal cause no listener leak warning", async () => {
  const warnings: Error[] = [];
  const warned = (warning: Error): void => void warnings.push(warning);
  process.on("warning", warned);
  const server = await openSingle();
  const store = connect({ endpoints: server.server.clientAddress });
  const stop = new AbortController();
  const { signal } = stop;
  const many = Array.from({ length: 20 }, (_, position) => `key/${position}`);
  const watches = many.map(async (key) => {
    for await (const change of store.watch(key, { signal })) if (change.value === "end") return;
  });
  await Promise.all(many.map((key) => store.put(key, "end", { signal })));
  await Promise.all(watches);
  await store.close();
  await server.close();
  process.off("warning", warned);
  expect(warnings).toEqual([]);
});
