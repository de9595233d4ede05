/** Discovery on directories that it did not create, and after all directories are lost. */
import { freePorts, Processes, until } from "@quorate/test-support";
import { type EmbeddedStore, openStore } from "quorate";
import { afterAll, expect, type TestContext, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

const SECRET = "a secret that only this test knows";
const ignore = (): void => undefined;
const QUIET = { debug: ignore, info: ignore, warn: ignore, error: ignore };

/** Three directories and peer addresses. Stores that are still open are closed when the test ends. */
async function threeHosts({ onTestFinished }: TestContext) {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const directories = addresses.map(() => processes.folder());
  const errors: string[] = [];
  const stores: EmbeddedStore[] = [];
  onTestFinished(async () => {
    await Promise.all(stores.map((store) => store.close()));
  });
  const open = async (index: number, options: object): Promise<EmbeddedStore> => {
    const store = await openStore({
      directory: directories[index] ?? "",
      segmentBytes: 65_536,
      electionTimeoutMs: 300,
      heartbeatIntervalMs: 50,
      logger: { ...QUIET, error: (_: object, message: string) => void errors.push(message) },
      ...options,
    });
    stores.push(store);
    return store;
  };
  const discover = (index: number, options: object = {}): Promise<EmbeddedStore> =>
    open(index, { discover: addresses, peerAddress: addresses[index], secret: SECRET, ...options });
  return { addresses, directories, errors, open, discover };
}

test.concurrent("a static cluster is converted one member at a time, and keeps its names and revisions", async (context) => {
  const { addresses, open, discover } = await threeHosts(context);
  const cluster = addresses.map((address, index) => ({ name: `m${index}`, address }));
  const stores = await Promise.all(cluster.map(({ name }, index) => open(index, { name, cluster, secret: SECRET })));
  for (const index of stores.keys()) {
    await stores[index]?.close();
    const store = await discover(index);
    stores[index] = store;
    await store.put(`key${index}`, "value");
  }
  for (const store of stores) {
    expect(await store.get("key0")).toBe("value");
    expect((await store.lock(store.node.status().id)).token).toBeLessThan(100);
    await until(
      () =>
        cluster.every((member) =>
          store.node.status().members.some(({ name, address }) => name === member.name && address === member.address),
        ),
      () => `the members' addresses, not ${JSON.stringify(store.node.status().members)}`,
      10_000,
    );
  }
  await stores[0]?.close();
  await until(
    () => stores[1]?.node.status().voters.length === 2,
    () => "the converted member to give up its vote",
    10_000,
  );
});

test.concurrent("a single-member store grows into a cluster", async (context) => {
  const { open, discover } = await threeHosts(context);
  const alone = await open(0, {});
  await alone.put("key", "value");
  await alone.close();
  const [first, second] = await Promise.all([discover(0), discover(1), discover(2)]);
  await first.close();
  expect(await second.get("key")).toBe("value");
  await second.put("key", "changed");
});

test.concurrent("separate single-member stores are separate clusters, although they share a cluster ID", async (context) => {
  const { errors, open, discover } = await threeHosts(context);
  for (const index of [0, 1]) await (await open(index, {})).close();
  const stores = await Promise.all([discover(0), discover(1)]);
  await until(
    () => errors.filter((message) => message.includes("discovery shows a second cluster")).length >= 2,
    () => "both stores to raise the alarm",
    10_000,
  );
  const empty = await discover(2, { waitUntilReady: false });
  const isDecided = (): boolean => empty.readiness().ready || empty.readiness().reason?.includes("2 separate clusters") === true;
  await until(isDecided, () => `a decision, not: ${empty.readiness().reason}`);
  expect(stores.filter((store) => store.node.status().members.length > 1).length).toBeLessThan(2);
});

test.concurrent("after all disks are lost, the next cluster issues higher fencing tokens", async (context) => {
  const { addresses, discover } = await threeHosts(context);
  const tokenOfNewCluster = async (index: number): Promise<number> => {
    await using store = await discover(index, { discover: [addresses[index]], expect: 1 });
    for (let count = 0; index === 0 && count < 5; count += 1) await store.put("key", "value");
    await using lock = await store.lock("job");
    return lock.token;
  };
  const old = await tokenOfNewCluster(0);
  expect(await tokenOfNewCluster(1)).toBeGreaterThan(old);
});
