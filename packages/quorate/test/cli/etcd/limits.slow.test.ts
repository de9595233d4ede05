/** --max-txn-ops and --max-request-bytes apply to a member's own clients, and never to the log. */
import { freePorts, Processes, present } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../../src/index.js";
import { Health, HealthCheckResponse_ServingStatus as ServingStatus } from "../../../src/protocol/gen/health_pb.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { encode } from "../../../src/protocol/rpc.js";
import { openServer, type ServerOptions } from "../../../src/server/index.js";
import { encodeCommand, FeatureVersion } from "../../../src/store/index.js";
import { call, get, put } from "./members.js";

const MEBIBYTE = 1024 * 1024;

/** Opens one member for each item, the first of which leads. */
async function openCluster(...members: readonly Partial<ServerOptions>[]) {
  const processes = new Processes();
  const cluster = (await freePorts(members.length)).map((port, number) => ({ name: `m${number}`, address: `127.0.0.1:${port}` }));
  const servers = await Promise.all(
    cluster.map(({ name }, number) =>
      openServer(
        { ...members[number], name, cluster, directory: processes.folder(), listenClient: "127.0.0.1:0" },
        { metrics: false, warn: () => {} },
      ),
    ),
  );
  onTestFinished(async () => {
    await Promise.all(servers.map((server) => server.close()));
    await processes.endAll();
  });
  await Promise.all(servers.map(({ ready }) => ready));
  const [first, second] = servers.map((server) => ({ server, port: Number(server.clientAddress.split(":")[1]) }));
  return [present(first, "member"), present(second, "member")] as const;
}

function puts(count: number, value: string) {
  const putOf = (number: number) => ({ key: Buffer.from(`k${number}`), value: Buffer.from(value) });
  return {
    success: Array.from({ length: count }, (_, number) => ({ request: { case: "requestPut" as const, value: putOf(number) } })),
  };
}

test("members with different limits on transactions apply the same log", async () => {
  const [generous, strict] = await openCluster({ maxTxnOps: 300 }, { maxTxnOps: 2 });
  const { node } = generous.server;
  await call(generous, KV.method.txn, puts(128, "small"));
  expect(await node.read((machine) => machine.featureVersion)).toBeLessThan(FeatureVersion.auth);
  // Until the feature version is raised, a larger transaction in the log has no effect, as in older builds.
  await node.propose(encodeCommand("txn", encode(KV.method.txn.input, puts(129, "early"))));
  expect([await get(generous, "k0"), await get(strict, "k0")]).toEqual(["small", "small"]);

  await call(generous, KV.method.txn, puts(300, "large"));
  expect(await get(strict, "k299")).toBe("large");
  await expect(call(generous, KV.method.txn, puts(301, "v"))).rejects.toThrow("too many operations");
  await expect(call(strict, KV.method.txn, puts(3, "v"))).rejects.toThrow("too many operations");
  const reads = Array.from({ length: 300 }, () => ({
    request: { case: "requestRange" as const, value: { key: Buffer.from("k0") } },
  }));
  expect((await call(generous, KV.method.txn, { success: reads })).responses).toHaveLength(300);
});

test("a large value reaches the watchers of a member with a lower limit", async () => {
  const [generous, strict] = await openCluster({ maxRequestBytes: 20 * MEBIBYTE }, { maxRequestBytes: 100 });
  const value = "v".repeat(18 * MEBIBYTE);
  await put(generous, "k", value);
  await expect(put(strict, "k", "v".repeat(100))).rejects.toThrow("request is too large");
  await using store = connect({ endpoints: [`127.0.0.1:${strict.port}`] });
  for await (const change of store.watch("k", { after: 1 })) {
    expect(change.type === "put" && change.value === value).toBe(true);
    break;
  }
});

test("gRPC health can ignore the lack of a leader, as etcd's does", async () => {
  const [staying, leaving] = await openCluster({ healthNeedsLeader: false }, {});
  await leaving.server.close();
  await expect.poll(() => staying.server.node.status().leader, { timeout: 20_000 }).toBeNull();
  expect((await call(staying, Health.method.check, {})).status).toBe(ServingStatus.SERVING);
});
