/** `import { startCluster } from "quorate/testing"`: clusters for users' tests. */
import { connect as connectSocket } from "node:net";
import { json } from "quorate";
import { type ClusterOptions, startCluster, type TestCluster } from "quorate/testing";
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect } from "../e2e/etcd.js";

const DEADLINE_MS = 60_000;

async function put(endpoint: string, key: string, value: string): Promise<void> {
  const etcd = connect([endpoint], DEADLINE_MS);
  try {
    await etcd.put(key).value(value);
  } finally {
    etcd.close();
  }
}

async function get(endpoint: string, key: string): Promise<string | null> {
  const etcd = connect([endpoint], DEADLINE_MS);
  try {
    return await etcd.get(key).string();
  } finally {
    etcd.close();
  }
}

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
});
afterAll(() => cluster.close());

async function leaderAndFollower() {
  const leader = await cluster.waitForLeader();
  const follower = cluster.nodes.find((node) => node !== leader);
  if (follower === undefined) throw new Error("the cluster has one node");
  return { leader, follower };
}

test("a killed leader is replaced, and keeps its data when it is restarted", async () => {
  expect(cluster.nodes.map(({ name }) => name)).toEqual(["a", "b", "c"]);
  expect(cluster.endpoints).toEqual(cluster.nodes.map(({ endpoint }) => endpoint));
  const { leader, follower } = await leaderAndFollower();
  await put(follower.endpoint, "greeting", "hello");

  await leader.kill();
  expect(leader.state).toBe("killed");
  expect(cluster.leader).not.toBe(leader);
  await expect(get(leader.endpoint, "greeting")).rejects.toThrow();
  const next = await cluster.waitForLeader();
  expect(next).not.toBe(leader);
  await put(next.endpoint, "greeting", "hello again");

  await leader.restart();
  expect(leader.state).toBe("running");
  expect(await get(leader.endpoint, "greeting")).toBe("hello again");
});

test("a connected store keeps working when its server is killed", async () => {
  const store = cluster.connect();
  await store.put("greeting", "hello from a store");
  const leader = await cluster.waitForLeader();
  await leader.kill();
  expect(await store.get("greeting")).toBe("hello from a store");
  await leader.restart();
  expect(await cluster.connect(json<number[]>()).put("numbers", [1, 2])).toBeGreaterThan(1);
  expect(await store.get("numbers")).toBe("[1,2]");
});

test("a paused leader accepts connections without responding, and catches up when it resumes", async () => {
  const { leader, follower } = await leaderAndFollower();
  await leader.pause();
  expect(leader.state).toBe("paused");

  const socket = connectSocket({ host: "127.0.0.1", port: Number(leader.endpoint.split(":")[1]) });
  await new Promise((resolve) => socket.once("connect", resolve));
  const received: unknown[] = [];
  socket.on("data", (data) => received.push(data));
  socket.write("GET /version HTTP/1.1\r\nhost: a\r\n\r\n");

  const next = await cluster.waitForLeader();
  expect(next).not.toBe(leader);
  await put(follower.endpoint, "written", "during the pause");
  expect(received).toEqual([]);

  leader.resume();
  await new Promise((resolve) => socket.once("data", resolve));
  socket.destroy();
  expect(await get(leader.endpoint, "written")).toBe("during the pause");
});

test("a paused node can be killed", async () => {
  await using alone = await startCluster();
  const [only] = alone.nodes;
  await only?.pause();
  await only?.kill();
  await expect(only?.pause()).rejects.toThrow("node a is killed and can't be paused: restart it first");
  await only?.restart();
  expect(await alone.waitForLeader()).toBe(only);
  await only?.kill();
  await expect(alone.waitForLeader({ timeoutMs: 1 })).rejects.toThrow("no leader was elected within 1 ms: a is killed");
});

test("a leader in the minority of a partition is replaced, and follows once the partition heals", async () => {
  const { leader, follower } = await leaderAndFollower();
  cluster.partition(leader);
  expect(cluster.leader).toBeNull();
  const next = await cluster.waitForLeader();
  expect(next).not.toBe(leader);
  await put(follower.endpoint, "written", "on the large side");
  const etcd = connect([leader.endpoint], 300);
  // Another key: on a busy machine the call may outlive its client, and be executed when the network is healed.
  await expect(etcd.put("tried").value("on the small side")).rejects.toThrow();
  etcd.close();

  cluster.heal();
  expect(await get(leader.endpoint, "written")).toBe("on the large side");
});

test.each<[ClusterOptions, string]>([
  [{ nodes: 0 }, "nodes is 0: it must be a whole number from 1 to 15"],
  [{ nodes: 1.5 }, "nodes is 1.5: it must be a whole number from 1 to 15"],
  [{ node: 3 } as ClusterOptions, "startCluster has no option node: did you mean nodes?"],
  [{ electionTimeoutMs: 1 }, "electionTimeoutMs is 1: it must be a whole number from 10"],
])("%j is refused", async (options, sentence) => {
  await expect(startCluster(options)).rejects.toThrow(sentence);
});

test("killing a node with calls in flight does not crash the process", async () => {
  await using cluster = await startCluster();
  const store = cluster.connect();
  let isOver = false;
  const ask = async (): Promise<void> => {
    while (!isOver) await store.get("greeting", { stale: true, timeoutMs: 2000 }).catch(() => undefined);
  };
  const asking = Array.from({ length: 50 }, ask);
  for (let round = 0; round < 2; round += 1) {
    await cluster.nodes[0]?.restart();
    await store.get("greeting", { stale: true });
  }
  isOver = true;
  await Promise.all(asking);
});
