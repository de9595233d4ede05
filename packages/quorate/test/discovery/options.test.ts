import { existsSync } from "node:fs";
import { join } from "node:path";
import { Processes, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { openStore, type StoreOptions } from "../../src/index.js";
import { publish } from "../../src/server/member-tasks.js";
import { encodeAttributes, encodeCommand } from "../../src/store/index.js";
import { openSingle } from "../server/single.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const secret = "a secret that only this test knows";

test.each<[Partial<StoreOptions>, string]>([
  [{ discover: "dns:localhost", secret }, 'which has no port: append the peer port, as in "dns:localhost:2380"'],
  [{ discover: "localhost:2380", secret }, 'to use all addresses of that name, write "dns:localhost:2380"'],
  [{ discover: "dns:localhost:2380", secret, voters: 2 }, "voters is 2: it must be 1, 3, 5 or 7"],
  [{ discover: undefined, expect: 3, secret }, "discover is undefined (is an environment variable unset?)"],
])("%j is refused before anything is created", async (options, message) => {
  for (const placement of [{}, { shared: true }, { thread: true }]) {
    const directory = join(processes.folder(), "data");
    await expect(openStore({ ...options, ...placement, directory })).rejects.toThrow(message);
    expect(existsSync(directory)).toBe(false);
  }
});

test("a member publishes its client URLs again after other members' records have displaced them", async () => {
  const { server, close } = await openSingle();
  const { node } = server;
  const stop = new AbortController();
  const publishing = publish({ node, memberId: 1n }, "old", ["http://old:2379"], stop.signal, 20);
  const isPublished = (): Promise<boolean> => node.read(({ members }) => members.has(1n));
  await until(isPublished, () => "the first publication");
  const others = Array.from({ length: 256 }, (_, n) => ({ memberId: BigInt(n + 2), name: `new${n}`, clientUrls: [] }));
  await Promise.all(others.map((other) => node.propose(encodeCommand("attributes", encodeAttributes(other)))));
  await until(isPublished, () => "the second publication");
  expect(await node.read(({ members }) => members.get(1n)?.clientUrls)).toEqual(["http://old:2379"]);
  stop.abort();
  await publishing;
  await close();
});
