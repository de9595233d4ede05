/** The `tls` option of a node: a cluster works with it, and unusable files are reported before anything is changed. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Authority, type Certificate, CertificateFolder, freePorts, replaceFile } from "@quorate/test-support";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { openRaftNode, type RaftNode, type RaftNodeOptions, type StateMachine } from "../../src/index.js";

class Words implements StateMachine {
  all: string[] = [];
  apply(entries: Parameters<StateMachine["apply"]>[0]): Uint8Array[] {
    return entries.map(({ data }) => Buffer.from(String(this.all.push(Buffer.from(data).toString()))));
  }
  snapshot(): Uint8Array[] {
    return [Buffer.from(this.all.join(" "))];
  }
  restore(chunk: Uint8Array): void {
    this.all = Buffer.from(chunk).toString().split(" ");
  }
}

const folder = new CertificateFolder();
const open = new Set<RaftNode<Words>>();
let ours: Authority;

beforeAll(() => {
  ours = folder.authority("ours");
});
afterEach(async () => {
  await Promise.all([...open].map((node) => node.close()));
  open.clear();
});
afterAll(() => folder.remove());

/** Generous, because the machine may be busy. */
const LONG_TIMEOUT = { timeoutMs: 60_000 };

type Cluster = RaftNodeOptions["cluster"];

async function clusterOf(directory: string): Promise<{ readonly cluster: Cluster; readonly directory: string }> {
  const ports = await freePorts(3);
  const cluster = ports.map((port, index) => ({ name: "abc"[index] ?? "", address: `127.0.0.1:${port}` }));
  return { cluster, directory: join(folder.path, directory) };
}

async function openNode(
  id: string,
  { cluster, directory }: { readonly cluster: Cluster; readonly directory: string },
  tls: Certificate,
): Promise<RaftNode<Words>> {
  const stateMachine = (): Words => new Words();
  const node = await openRaftNode({ id, cluster, directory: join(directory, id), stateMachine, tls });
  open.add(node);
  return node;
}

describe("a cluster with TLS", () => {
  test("elects a leader, replicates, and survives the loss of its leader", async () => {
    const setup = await clusterOf("data");
    const nodes = await Promise.all(setup.cluster.map(({ name }) => openNode(name, setup, ours.issue(name))));
    const [first] = nodes;
    await first?.propose(Buffer.from("one"), LONG_TIMEOUT);
    const leader = nodes.find((node) => node.status().role === "leader");
    expect(leader).toBeDefined();
    await leader?.close();
    const [left, other] = nodes.filter((node) => node !== leader);
    await left?.propose(Buffer.from("two"), LONG_TIMEOUT);
    expect(await other?.read(({ all }) => all, LONG_TIMEOUT)).toEqual(["one", "two"]);
    expect(nodes.flatMap((node) => node.status().warnings)).toEqual([]);
  });

  test("rotates its CA while running, and a node can restart at every step", async () => {
    const next = folder.authority("next");
    const setup = await clusterOf("renewed");
    const nodes = new Map<string, { node: RaftNode<Words>; readonly files: Certificate }>();
    const own = async ({ name }: Cluster[number]): Promise<void> => {
      const { certFile, keyFile } = ours.issue(`renewed-${name}`);
      const files = { certFile, keyFile, trustedCaFile: folder.join(`renewed-${name}-ca.crt`, ours.certFile) };
      nodes.set(name, { node: await openNode(name, setup, files), files });
    };
    await Promise.all(setup.cluster.map(own));
    const both = folder.join("old-and-next.crt", ours.certFile, next.certFile);
    const steps: readonly ((name: string, files: Certificate) => void)[] = [
      (_, { trustedCaFile }) => replaceFile(trustedCaFile, both),
      (name, { certFile, keyFile }) => {
        const renewed = next.issue(`next-${name}`);
        replaceFile(certFile, renewed.certFile);
        replaceFile(keyFile, renewed.keyFile);
      },
      (_, { trustedCaFile }) => replaceFile(trustedCaFile, next.certFile),
    ];
    for (const [number, step] of steps.entries()) {
      for (const [name, { files }] of nodes) step(name, files);
      const entry = nodes.get("abc"[number] ?? "");
      if (entry === undefined) throw new Error("there is no node for this step");
      await entry.node.close();
      entry.node = await openNode("abc"[number] ?? "", setup, entry.files);
      await entry.node.propose(Buffer.from(String(number)), LONG_TIMEOUT);
    }
    expect(await nodes.get("a")?.node.read(({ all }) => all, LONG_TIMEOUT)).toEqual(["0", "1", "2"]);
  });
});

describe("unusable TLS files", () => {
  const refusal = async (tls: unknown): Promise<string> => {
    const [port] = await freePorts(1);
    const directory = join(folder.path, "never");
    const options = {
      id: "a",
      cluster: [{ name: "a", address: `127.0.0.1:${port}` }],
      directory,
      stateMachine: () => new Words(),
      tls,
    };
    const error = await openRaftNode(options as RaftNodeOptions<Words>).then(
      () => null,
      (reason: { readonly code: string; readonly message: string }) => reason,
    );
    expect(error?.code).toBe("invalidArgument");
    expect(existsSync(directory)).toBe(false);
    return error?.message ?? "";
  };

  test("are reported with their name and the problem", async () => {
    const [good, other] = [ours.issue("good"), ours.issue("other")];
    const junk = join(folder.path, "junk.pem");
    writeFileSync(junk, "nothing of the kind");
    expect(await refusal("a.crt")).toMatch(/^tls is "a\.crt": it must be an object such as \{ certFile/);
    expect(await refusal({ certFile: good.certFile, keyFile: good.keyFile })).toBe(
      "tls.trustedCaFile is missing: set it to the PEM file with the certificate of the CA that signs all members' certificates",
    );
    expect(await refusal({ ...good, certFile: "/nowhere/a.crt" })).toBe(
      'tls.certFile is "/nowhere/a.crt", which cannot be read: there is no such file',
    );
    expect(await refusal({ ...good, certFile: junk })).toMatch(/^tls\.certFile is ".*junk\.pem", which contains no certificate/);
    expect(await refusal({ ...good, keyFile: junk })).toMatch(
      /^tls\.keyFile is ".*junk\.pem", which contains no private key in PEM format: choose another file/,
    );
    expect(await refusal({ ...good, keyFile: other.keyFile })).toMatch(
      /^tls\.keyFile is ".*other\.key", which is not the key of a certificate in ".*good\.crt"$/,
    );
    expect(await refusal(ours.issue("server", { extendedKeyUsage: "serverAuth" }))).toMatch(
      /is not valid for both server and client authentication, which peers need: issue one with extendedKeyUsage = serverAuth, clientAuth$/,
    );
  });
});
