/** The metrics that a member reports about its peers. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, GENEROUS_MS, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { openServer, type QuorateServer } from "../../src/server/index.js";

const directory = mkdtempSync(join(tmpdir(), "quorate-peers-"));
const servers: QuorateServer[] = [];
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.close()));
  rmSync(directory, { recursive: true, force: true });
});

async function sampleOf({ clientAddress }: QuorateServer, sample: string): Promise<number> {
  const text = await (await fetch(`http://${clientAddress}/metrics`)).text();
  const line = text.split("\n").find((each) => each.startsWith(`${sample} `));
  return Number(line?.split(" ").at(-1) ?? 0);
}

async function openPair(): Promise<[QuorateServer, QuorateServer]> {
  const ports = await freePorts(2);
  const cluster = ports.map((port, index) => ({ name: `m${index}`, address: `127.0.0.1:${port}` }));
  const open = ({ name }: { readonly name: string }): Promise<QuorateServer> =>
    openServer({ name, cluster, directory: join(directory, name), listenClient: "127.0.0.1:0" });
  servers.push(...(await Promise.all(cluster.map(open))));
  const [here, there] = servers;
  if (here === undefined || there === undefined) throw new Error("two servers were opened");
  return [here, there];
}

test("bytes, round trips and failures are counted by the other member's id", async () => {
  const [here, there] = await openPair();
  const other = BigInt(`0x${there.node.status().incarnation}`).toString(16);
  const grows = (name: string, label: string, above = 0): Promise<void> =>
    until(
      async () => (await sampleOf(here, `${name}{${label}="${other}"}`)) > above,
      () => `${name} of ${other} to be above ${above}`,
    );
  await grows("etcd_network_peer_sent_bytes_total", "To");
  await grows("etcd_network_peer_received_bytes_total", "From");
  await grows("etcd_network_peer_round_trip_time_seconds_count", "To");
  const failures = await sampleOf(here, `etcd_network_peer_sent_failures_total{To="${other}"}`);
  await there.close();
  await grows("etcd_network_peer_sent_failures_total", "To", failures);
});

test("a removed member is not reported as a disconnected peer", async () => {
  const [here, there] = await openPair();
  const peers = async () =>
    (await (await fetch(`http://${here.clientAddress}/metrics`)).text()).match(/^etcd_network_active_peers.*/gm) ?? [];
  await here.node.read(() => null, { timeoutMs: GENEROUS_MS });
  expect(await peers()).toHaveLength(1);
  await here.node.membership.remove("m1");
  await there.close();
  await expect.poll(peers, { timeout: GENEROUS_MS }).not.toContainEqual(expect.stringMatching(/ 1$/));
  expect(await peers()).toEqual([]);
});
