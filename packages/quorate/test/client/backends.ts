/**
 * The back ends of the client's contract tests: the embedded store (in this thread, in a worker thread, and shared), a Quorate
 * server and real etcd, with and without TLS.
 * `ETCD_PROGRAMS` lists the etcd binaries, separated by commas. The default is the one on PATH.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Certificate, CertificateFolder, etcdArguments, freePorts, Processes } from "@quorate/test-support";
import { connect, type EmbeddedStore, openStore, type Store, type StoreOptions } from "quorate";
import { Calls } from "../../src/client/calls/calls.js";
import { rangeOf } from "../../src/client/data/keys.js";
import { range } from "../../src/client/data/kv.js";
import { clientCredentials, normalizeAddress, RemoteChannel } from "../../src/client/index.js";
import { Lease } from "../../src/protocol/gen/lease_pb.js";
import { encodeCompactionRequest, leaseInName } from "../../src/protocol/index.js";
import { openSingle } from "../server/single.js";

export interface Backend {
  readonly store: Store;
  /** Another client of the same cluster; the same store where there can be only one. */
  readonly other: Store;
  /** A connection for plain requests. */
  readonly calls: Calls;
  /** What an operator may do. */
  readonly compact: (revision: number) => Promise<void>;
  /** Revokes the leases of all who hold or wait for the lock of this name. */
  readonly rob: (name: string) => Promise<void>;
  readonly close: () => Promise<void>;
}

interface Server {
  readonly endpoint: string;
  readonly close: () => Promise<void>;
}

function withOperator(store: Store, other: Store, server: Server, tls?: Certificate): Backend {
  const calls = new Calls(RemoteChannel.to([normalizeAddress(server.endpoint, tls !== undefined)], clientCredentials(tls)));
  return {
    store,
    other,
    calls,
    async compact(revision) {
      await calls.call("/etcdserverpb.KV/Compact", encodeCompactionRequest({ revision, physical: true }), "write");
    },
    async rob(name) {
      const { response } = await range(calls, rangeOf(`${name}/`));
      const leases = response.kvs.flatMap(({ key }) => leaseInName(key) ?? []);
      for (const ID of leases) await calls.rpc(Lease.method.leaseRevoke, { ID }, "write");
    },
    async close() {
      calls.channel.close();
      await Promise.all([store.close(), other.close()]);
      await server.close();
    },
  };
}

async function embedded(placement: Pick<StoreOptions, "shared" | "thread">): Promise<Backend> {
  const directory = mkdtempSync(join(tmpdir(), "quorate-store-"));
  const open = (): Promise<EmbeddedStore> =>
    openStore({ ...placement, directory, listenClient: "127.0.0.1:0", segmentBytes: 1024 * 1024 });
  const owner = await open();
  const store = placement.shared === true ? await open() : owner;
  const close = async (): Promise<void> => rmSync(directory, { recursive: true, force: true });
  return withOperator(store, owner, { endpoint: store.clientAddress ?? "", close });
}

async function quorate(tls?: Certificate): Promise<Server> {
  const { port, close } = await openSingle(true, tls === undefined ? {} : { clientTls: tls });
  return { endpoint: `127.0.0.1:${port}`, close };
}

/** Resolves with its endpoint when it serves. */
export async function startEtcd(processes: Processes, program = "etcd", tls?: Certificate): Promise<string> {
  const [port = 0, peer = 0] = await freePorts(2);
  const [client, peers] = [`${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`, `http://127.0.0.1:${peer}`];
  const etcd = processes.start("etcd", program, [
    ...etcdArguments({ name: "default", directory: processes.folder(), clientUrl: client, peerUrls: { default: peers } }),
    ...(tls === undefined
      ? []
      : ["--cert-file", tls.certFile, "--key-file", tls.keyFile, "--trusted-ca-file", tls.trustedCaFile]),
  ]);
  await using store = connect({ endpoints: client, tls });
  await store.revision({ timeoutMs: 60_000 }).catch((error: unknown) => {
    throw new Error(`${program} did not start: ${etcd.errors}`, { cause: error });
  });
  return `127.0.0.1:${port}`;
}

function etcd(program: string): (tls?: Certificate) => Promise<Server> {
  return async (tls) => {
    const processes = new Processes();
    return { endpoint: await startEtcd(processes, program, tls), close: () => processes.endAll() };
  };
}

async function remote(start: (tls?: Certificate) => Promise<Server>, isSecure: boolean): Promise<Backend> {
  const certificates = isSecure ? new CertificateFolder() : null;
  const tls = certificates?.authority("ca").issue("all");
  const { endpoint, close } = await start(tls);
  const open = (): Store => connect({ endpoints: endpoint, tls });
  return withOperator(open(), open(), { endpoint, close: () => close().then(() => certificates?.remove()) }, tls);
}

const ETCDS = (process.env["ETCD_PROGRAMS"] ?? "etcd").split(",").flatMap((program) => {
  const version = /Version: (\S+)/.exec(spawnSync(program, ["--version"], { encoding: "utf8" }).stdout ?? "")?.[1];
  if (version === undefined) console.log(`skipped: ${program} is not installed (Debian: etcd-server)`);
  return version === undefined ? [] : [[`etcd ${version}`, etcd(program)] as const];
});

/** `npm run suite -- contract` sets this. Quorate's TLS has tests of its own in the quick suite. */
const WITH_TLS = process.env["CONTRACT_TLS"] === "1";

/** A worker thread cannot load the sources. The copies in which seeded bugs are tested have no build. */
const IS_BUILT = existsSync(new URL("../../dist/embedded/quorate-worker.js", import.meta.url));
if (!IS_BUILT) console.log("skipped: the worker thread needs npm run build");

export const BACKENDS: readonly (readonly [string, () => Promise<Backend>])[] = [
  ["embedded", () => embedded({})],
  ...(IS_BUILT ? [["thread", () => embedded({ thread: true })] as const] : []),
  ["shared", () => embedded({ shared: true })],
  ...[["remote", quorate] as const, ...ETCDS].flatMap(([name, start]) => [
    [name, () => remote(start, false)] as const,
    ...(WITH_TLS ? [[`${name} with TLS`, () => remote(start, true)] as const] : []),
  ]),
];
