/** `quorate import` and `quorate export` as real processes, without etcd. */
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, watch, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { Processes, until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { etcdSnapshotChunks } from "../../src/api/maintenance/etcd-snapshot.js";
import { KV } from "../../src/protocol/gen/kv_pb.js";
import { exportingToEtcd } from "../../src/store/etcd-snapshot/index.js";
import { TestStore } from "../store/harness.js";
import { Cluster, type Member, type Outcome, outcomeOf, QUORATE, run, start } from "./cluster.js";

const processes = new Processes();
const inputs = processes.folder();
const input = (name: string): string => join(inputs, name);
const quorate = (...words: readonly string[]): Promise<Outcome> => outcomeOf(start(processes, QUORATE, ...words));

/** Writes a snapshot with a leased key, and `count` keys with this value. */
async function writeSnapshot(name: string, value: string, count = 1): Promise<Buffer> {
  const store = new TestStore();
  store.grant(5n, 1);
  store.put({ key: "leased", lease: 5n });
  for (let number = 0; number < count; number += 1) store.put({ key: `k${number}`, value });
  const blobs: Uint8Array[] = [];
  for await (const { blob } of etcdSnapshotChunks(exportingToEtcd(store.machine))) blobs.push(blob);
  const file = Buffer.concat(blobs);
  writeFileSync(input(name), file);
  return file;
}

const IMPORT = ["import", "--bump-revision=0"];

beforeAll(async () => {
  const good = await writeSnapshot("good.db", "imported");
  await writeSnapshot("other.db", "differs!");
  await writeSnapshot("large.db", "v".repeat(1_000_000), 30);
  writeFileSync(input("raw.db"), good.subarray(0, -32));
  writeFileSync(input("truncated.db"), good.subarray(0, 5 * 4096 + 32));
  writeFileSync(input("flipped.db"), Buffer.from(good).fill("X", good.indexOf("imported"), good.indexOf("imported") + 1));
  writeFileSync(input("good.db.gz"), gzipSync(good));
  writeFileSync(input("text.db"), "key=value\n");
  mkdirSync(input("etcd/member/snap"), { recursive: true });
  writeFileSync(input("etcd/member/snap/db"), "");
  await run(processes, QUORATE, ...IMPORT, input("raw.db"), "--skip-hash-check", `--data=${input("data")}`);
  await run(processes, QUORATE, "backup", input("data"), input("quorate.backup"));
});

afterAll(() => processes.endAll());

test("members that were imported separately form one cluster, once all have the same data", async () => {
  const cluster = await Cluster.plan(processes, 3);
  const [first, second, stranger] = cluster.members as [Member, Member, Member];
  const serve = async (member: Member, file: string): Promise<void> => {
    const { name, directory } = member;
    const out = await run(
      processes,
      QUORATE,
      ...IMPORT,
      file,
      `--name=${name}`,
      `--cluster=${cluster.initialCluster}`,
      `--data=${directory}`,
    );
    const printed = /^ {2}quorate (serve .*)$/m.exec(out)?.[1]?.split(" ") ?? [];
    cluster.spawn(name, [...QUORATE, ...printed, `--client-listen=${cluster.endpoint(name)}`]);
  };
  await Promise.all(cluster.members.map((member) => serve(member, input(member === stranger ? "other.db" : "good.db"))));
  await cluster
    .member(first.name)
    .waitForLine((line) => line.includes("m2 was not imported the same way as this node"), "a warning");

  await cluster.kill(stranger.name);
  rmSync(stranger.directory, { recursive: true });
  await serve(stranger, input("good.db"));
  const get = async (member: Member, key: string) => {
    using client = await cluster.client(member);
    return await client.rpc(KV.method.range, { key: Buffer.from(key) });
  };
  await until(
    async () => (await get(first, "leased").catch(() => null))?.count === 0n,
    () => "the imported lease to expire",
  );
  for (const member of [second, stranger])
    expect(Buffer.from((await get(member, "k0")).kvs[0]?.value ?? []).toString()).toBe("imported");
  await cluster.killAll();
});

test("a single member gets a new cluster ID, so that the cluster that it replaces cannot connect", async () => {
  const importOne = async (): Promise<unknown> => {
    const { out } = await quorate(...IMPORT, input("good.db"), `--data=${processes.folder()}`, "--json");
    return (JSON.parse(out) as { readonly clusterId: string }).clusterId;
  };
  expect(new Set(await Promise.all([importOne(), importOne()])).size).toBe(2);
});

test("an import keeps the revision, or raises it by the given amount", async () => {
  const revisionAfter = async (...flags: string[]): Promise<unknown> => {
    const { out } = await quorate("import", input("good.db"), `--data=${processes.folder()}`, "--json", ...flags);
    return (JSON.parse(out) as { readonly revision: number }).revision;
  };
  expect(await revisionAfter("--bump-revision=0")).toBe(3);
  expect(await revisionAfter("--bump-revision=1000", "--mark-compacted")).toBe(1003);
});

test("a directory and a backup export the file that was imported, and never replace a file", async () => {
  for (const source of ["data", "quorate.backup"]) {
    const file = join(processes.folder(), "out.db");
    const { out } = await quorate("export", input(source), file, "--json");
    expect(JSON.parse(out)).toMatchObject({ file, revision: 3, keys: 2, leases: 1 });
    expect(readFileSync(file).equals(readFileSync(input("good.db")))).toBe(true);
    expect(statSync(file).mode & 0o777).toBe(0o600);
  }
  expect(await quorate("export", input("data"), input("text.db"))).toMatchObject({
    code: 1,
    errors: expect.stringContaining("exists"),
  });
  expect(readFileSync(input("text.db"), "utf8")).toBe("key=value\n");
});

describe("a failure leaves nothing behind", () => {
  async function expectFailure(
    code: number,
    message: string,
    attempt: (output: string, folder: string) => Promise<Outcome>,
  ): Promise<void> {
    const folder = processes.folder();
    const outcome = await attempt(join(folder, "output"), folder);
    expect(outcome).toEqual({ code, out: "", errors: expect.stringMatching(/^quorate: [^\n]*\n$/) });
    expect(outcome.errors).toContain(message);
    expect(readdirSync(folder)).toEqual([]);
  }

  test.each([
    ["raw.db", "add --skip-hash-check"],
    ["truncated.db", "is truncated"],
    ["flipped.db", "SHA-256 hash does not match"],
    ["good.db.gz", "decompress it first"],
    ["text.db", "is not an etcd snapshot"],
    ["etcd", "is a data directory of etcd"],
    ["quorate.backup", "use quorate restore"],
  ])("import of %s", (name, message) =>
    expectFailure(1, message, (output) => quorate(...IMPORT, input(name), `--data-dir=${output}/nested`)),
  );

  test("import that does not say whether the snapshot is current", () =>
    expectFailure(2, "pass --bump-revision 0", (output) => quorate("import", input("good.db"), `--data=${output}`)));

  test("import of more than fits in memory", () =>
    expectFailure(1, "--memory-bytes", (output) =>
      quorate(...IMPORT, input("large.db"), `--data=${output}`, "--memory-bytes=50000000"),
    ));

  test("import for a member that the cluster does not list", () =>
    expectFailure(2, "must list this member", (output) =>
      quorate(...IMPORT, input("good.db"), `--data=${output}`, "--initial-cluster=a=http://a:1"),
    ));

  test("restore of an etcd snapshot", () =>
    expectFailure(1, "use quorate import", (output) =>
      quorate("restore", input("good.db"), "--name=a", "--cluster=a=a:1", `--data=${output}`),
    ));

  // A limit on the size of files fails a write halfway, as a full disk does.
  const limited = (...words: readonly string[]): Promise<Outcome> =>
    outcomeOf(start(processes, ["sh", "-c", 'ulimit -f 32 && exec "$@"', "sh", ...QUORATE], ...words));

  test("import and export that cannot write", async () => {
    await expectFailure(1, "too large", (output) => limited(...IMPORT, input("large.db"), `--data=${output}`));
    await expectFailure(1, "too large", (output) => limited("export", input("quorate.backup"), output));
  });

  test("import that is interrupted", () =>
    expectFailure(130, "interrupted by SIGINT", async (output, folder) => {
      const watcher = watch(folder);
      const child = start(processes, QUORATE, ...IMPORT, input("large.db"), `--data=${output}`);
      await once(watcher, "change");
      child.kill("SIGINT");
      watcher.close();
      return await outcomeOf(child);
    }));

  test("export that is interrupted while its server is silent", () =>
    expectFailure(143, "interrupted by SIGTERM", async (output) => {
      const server = createServer((socket) => socket.on("error", () => undefined).resume());
      await once(server.listen(0, "127.0.0.1"), "listening");
      const child = start(processes, QUORATE, "export", `127.0.0.1:${(server.address() as AddressInfo).port}`, output);
      await once(server, "connection");
      child.kill("SIGTERM");
      server.close();
      return await outcomeOf(child);
    }));
});
