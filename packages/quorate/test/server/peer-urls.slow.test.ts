/** Peer addresses as http:// and https:// URLs: in options, in `quorate member` and in etcdctl. */
import { spawnSync } from "node:child_process";
import { CertificateFolder, CLI, freePorts, Processes, until } from "@quorate/test-support";
import { afterAll, afterEach, expect, test } from "vitest";
import { openServer, type QuorateServer, type ServerOptions } from "../../src/server/index.js";

const hasEtcdctl = spawnSync("etcdctl", ["version"]).status === 0;
const processes = new Processes();
const certificates = new CertificateFolder();
const servers: QuorateServer[] = [];
const warnings: string[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) await server.close();
  warnings.splice(0);
});
afterAll(async () => {
  await processes.endAll();
  certificates.remove();
});

async function open(options: Pick<ServerOptions, "name" | "cluster"> & Partial<ServerOptions>): Promise<QuorateServer> {
  const common = { directory: processes.folder(), listenClient: "127.0.0.1:0", segmentBytes: 2 ** 20 };
  const server = await openServer({ ...common, ...options }, { warn: (text) => warnings.push(text) });
  servers.push(server);
  return server;
}

/** Starts a cluster of one. `others` are free peer addresses. */
async function start(scheme: "http" | "https") {
  const [own = "", ...others] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
  const authority = scheme === "https" ? certificates.authority(`peers-${own.split(":")[1]}`) : null;
  const issued = authority?.issue("peer");
  const shared = {
    cluster: [{ name: "a", address: `${scheme}://${own}` }],
    ...(authority &&
      issued && { peerTls: { certFile: issued.certFile, keyFile: issued.keyFile, trustedCaFile: authority.certFile } }),
  };
  const { node, clientAddress } = await open({ name: "a", ...shared });
  await until(
    () => node.status().leader !== null,
    () => "a leader",
  );
  const run = async (command: string, args: readonly string[]): Promise<string> => {
    const child = processes.start(command, command, [...args, "--endpoints", clientAddress]);
    await child.ended;
    return `${child.lines.join("\n")}${child.errors}`;
  };
  const quorate = (...args: string[]) => run(process.execPath, [CLI, "member", ...args]);
  return { own, others, shared, quorate, etcdctl: (...args: string[]) => run("etcdctl", ["member", ...args]) };
}

test("with peer TLS, a member joins by its https:// URL and is listed with it", async () => {
  const { own, others, shared, quorate } = await start("https");
  const url = `https://${others[0]}`;
  await open({ name: "b", ...shared, join: true, peerAddress: url, listenPeer: url });
  const added = await quorate("add", url, "--force");
  // A stall on a busy machine can cause an election.
  const voter = "(leader|voter)";
  expect(await quorate("list"), added).toMatch(new RegExp(`${voter} +https://${own} .*\\n.*${voter} +${url} `));
  expect(JSON.parse(await quorate("list", "--json"))).toMatchObject({ members: [{}, { address: others[0], peerUrl: url }] });
  expect(await quorate("add", `http://${others[1]}`)).toContain(`requires TLS between peers: write https://${others[1]}`);
});

test.skipIf(!hasEtcdctl)("with peer TLS, etcdctl adds, updates and lists https:// URLs", async () => {
  const { own, others, etcdctl } = await start("https");
  const id = (await etcdctl("list")).split(",")[0] ?? "";
  expect(await etcdctl("update", id, `--peer-urls=https://${own}`)).toContain("updated");
  expect(await etcdctl("add", "b", "--learner", `--peer-urls=https://${others[0]}`)).toContain("added");
  expect(warnings).toEqual([]);
  // Earlier versions required http:// even with TLS.
  expect(await etcdctl("add", "c", "--learner", `--peer-urls=http://${others[1]}`)).toContain("added");
  expect(warnings).toEqual([expect.stringContaining("accepted, and TLS is used anyway")]);
  const listed = await etcdctl("list");
  for (const address of [own, others[0], others[1]]) expect(listed).toContain(`https://${address}`);
});

test("without peer TLS, https:// is rejected with the remedy", async () => {
  const { own, others, quorate } = await start("http");
  expect(await quorate("add", `https://${others[0]}`)).toMatch(/asks for TLS.* set --peer-cert-file/);
  expect(await quorate("replace", "--remove", "a", "--add", `b=https://${others[0]}`)).toContain("asks for TLS");
  expect(JSON.parse(await quorate("list", "--json"))).toMatchObject({ members: [{ peerUrl: `http://${own}` }] });
  await expect(open({ name: "a", cluster: [{ name: "a", address: "https://127.0.0.1:1" }] })).rejects.toThrow(
    'cluster: "https://127.0.0.1:1" asks for TLS, but this member has no peer certificate: set peerTls',
  );
});
