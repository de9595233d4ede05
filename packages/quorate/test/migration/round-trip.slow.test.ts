/**
 * Keys with history, leases and users go from etcd to Quorate and back. By default this runs with a few keys and the installed
 * etcd; `npm run suite -- migration` runs it with many keys and with etcd 3.4 to 3.7.
 */
import { statSync } from "node:fs";
import { join } from "node:path";
import { Processes, present } from "@quorate/test-support";
import { afterEach, expect, onTestFailed, test } from "vitest";
import type { MemberClient } from "../../src/cli/calls/member-client.js";
import { Auth } from "../../src/protocol/gen/auth_pb.js";
import { KV } from "../../src/protocol/gen/kv_pb.js";
import { Lease } from "../../src/protocol/gen/lease_pb.js";
import { Maintenance } from "../../src/protocol/gen/maintenance_pb.js";
import { Cluster, type EtcdPrograms, type Member, QUORATE, run, versionOf } from "./cluster.js";

interface Case extends EtcdPrograms {
  readonly keys: number;
  readonly members: number;
}

const INSTALLED: Case = { etcd: "etcd", etcdctl: "etcdctl", etcdutl: "etcdctl", keys: 2000, members: 1 };
const GIVEN = process.env["MIGRATION_CASES"];
const CASES = GIVEN === undefined ? [INSTALLED] : (JSON.parse(GIVEN) as readonly Case[]);

const ROOT = { user: "root", password: "root secret" };
const READER = { user: "réader", password: "pässword" };
const KEYS_PER_TXN = 100;
const WRITERS = 8;
const LEASE_TTL = 36_000n;
const ETCD_FLAGS = ["--bcrypt-cost=4", "--election-timeout=2000", "--heartbeat-interval=100"];

const processes = new Processes();
afterEach(() => processes.endAll());

const utf8 = (text: string): Uint8Array => Buffer.from(text);
const keyOf = (number: number): Uint8Array => utf8(`/data/${number % 10}/${number}`);
/** Half of the IDs are negative, which bbolt sorts last. */
const leaseOf = (batch: number): bigint => BigInt(batch % 20 === 0 ? batch + 1 : -batch) * 0x1_0000_0001n;

/** Every tenth transaction attaches its keys to a new lease. A tenth of the keys is overwritten, and a hundredth is deleted. */
async function fill(client: MemberClient, keys: number): Promise<void> {
  const put = (number: number, lease = 0n) => {
    const value = utf8(`${number}:${lease}`.padEnd(100, "."));
    return { request: { case: "requestPut", value: { key: keyOf(number), value, lease } } } as const;
  };
  const batches = Array.from({ length: Math.ceil(keys / KEYS_PER_TXN) }, (_, batch) => batch);
  const inParallel = async (write: (batch: number, numbers: readonly number[]) => Promise<unknown>): Promise<void> => {
    const left = batches.values();
    const writer = async (): Promise<void> => {
      for (const batch of left)
        await write(
          batch,
          Array.from({ length: KEYS_PER_TXN }, (_, index) => batch * KEYS_PER_TXN + index),
        );
    };
    await Promise.all(Array.from({ length: WRITERS }, writer));
  };
  await inParallel(async (batch, numbers) => {
    const lease = batch % 10 === 0 ? leaseOf(batch) : 0n;
    if (lease !== 0n) await client.rpc(Lease.method.leaseGrant, { ID: lease, TTL: LEASE_TTL });
    await client.rpc(KV.method.txn, { success: numbers.map((number) => put(number, lease)) });
  });
  await inParallel((_batch, numbers) => {
    const deletion = { request: { case: "requestDeleteRange", value: { key: keyOf(numbers.at(-1) ?? 0) } } } as const;
    return client.rpc(KV.method.txn, { success: [...numbers.slice(0, 10).map((number) => put(number)), deletion] });
  });
  await client.rpc(KV.method.put, { key: Uint8Array.of(0, 255), value: new Uint8Array(1_000_000).fill(7) });
  await client.rpc(KV.method.compact, { revision: BigInt(Math.floor(batches.length * 1.5)), physical: true });
}

async function addUsers(client: MemberClient): Promise<void> {
  for (const { user: name, password } of [ROOT, READER]) {
    await client.rpc(Auth.method.roleAdd, { name });
    await client.rpc(Auth.method.userAdd, { name, password });
    await client.rpc(Auth.method.userGrantRole, { user: name, role: name });
  }
  await client.rpc(Auth.method.userAdd, { name: "certificate-only", options: { noPassword: true } });
  await client.rpc(Auth.method.roleGrantPermission, {
    name: READER.user,
    perm: { key: utf8("/data/1/"), rangeEnd: utf8("/data/10") },
  });
  await client.rpc(Auth.method.authEnable, {});
}

/** Everything that must be equal before and after a migration, as one member reports it. */
async function stateOf(cluster: Cluster, member: Member, hasAuthStatus: boolean): Promise<object> {
  using client = await cluster.client(member, ROOT);
  const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), countOnly: true };
  // This read is linearizable, so the member has caught up before it hashes.
  const { count, header } = await client.rpc(KV.method.range, everything);
  const { hash, compactRevision } = await client.rpc(Maintenance.method.hashKV, {});
  const past = await client.rpc(KV.method.range, { ...everything, revision: compactRevision });
  const leases = (await client.rpc(Lease.method.leaseLeases, {})).leases.map(({ ID }) => String(ID)).sort();
  const { grantedTTL, keys } = await client.rpc(Lease.method.leaseTimeToLive, { ID: leaseOf(10), keys: true });
  return {
    revision: header?.revision,
    count,
    hash,
    compactRevision,
    pastCount: past.count,
    leases,
    lease: { grantedTTL, keys: keys.map((key) => Buffer.from(key).toString()).sort() },
    users: (await client.rpc(Auth.method.userList, {})).users,
    roles: (await client.rpc(Auth.method.roleList, {})).roles,
    authRevision: hasAuthStatus ? (await client.rpc(Auth.method.authStatus, {})).authRevision : null,
  };
}

async function expectPermissions(cluster: Cluster): Promise<void> {
  using reader = await cluster.client(cluster.first, READER);
  using impostor = await cluster.client(cluster.first, { ...READER, password: "wrong" });
  using anonymous = await cluster.client(cluster.first);
  expect(await reader.rpc(KV.method.range, { key: keyOf(11) })).toMatchObject({ count: 1n });
  await expect(reader.rpc(KV.method.range, { key: keyOf(12) })).rejects.toThrow("permission denied");
  await expect(reader.rpc(KV.method.put, { key: keyOf(11) })).rejects.toThrow("permission denied");
  await expect(impostor.rpc(KV.method.range, { key: keyOf(11) })).rejects.toThrow("the password is wrong");
  await expect(anonymous.rpc(KV.method.range, { key: keyOf(11) })).rejects.toThrow("user name is empty");
}

/** Revokes a lease, deletes most keys and compacts. In etcd, that makes bbolt rebalance and free the pages that Quorate wrote. */
async function expectWritable(cluster: Cluster): Promise<void> {
  using client = await cluster.client(cluster.first, ROOT);
  // One deletion of a million keys could exceed the servers' request timeout.
  for (let part = 0; part < 90; part += 1) {
    const prefix = `/data/${Math.floor(part / 10)}/${part % 10}`;
    await client.rpc(KV.method.deleteRange, { key: utf8(prefix), rangeEnd: utf8(`${prefix}~`) });
  }
  const { header } = await client.rpc(KV.method.range, { key: keyOf(0) });
  await client.rpc(KV.method.compact, { revision: present(header, "a header").revision, physical: true });
  expect(await client.rpc(KV.method.range, { key: keyOf(19) })).toMatchObject({ count: 1n });
  await client.rpc(Lease.method.leaseRevoke, { ID: leaseOf(0) });
  expect(await client.rpc(KV.method.range, { key: keyOf(19) })).toMatchObject({ count: 0n });
}

for (const { etcd, etcdctl, etcdutl, keys, members } of CASES) {
  const version = versionOf(etcd);
  if (version === undefined) console.log(`${etcd} is not installed`);
  test.skipIf(version === undefined)(
    `${keys} keys go from etcd ${version} to Quorate and back`,
    { timeout: 1_800_000 },
    async () => {
      const folder = processes.folder();
      const [fromEtcd, exported, saved] = [join(folder, "etcd.db"), join(folder, "exported.db"), join(folder, "saved.db")];
      const login = `--user=${ROOT.user}:${ROOT.password}`;
      const hasAuthStatus = version?.startsWith("3.4.") === false;
      const times: string[] = [];
      const timed = async (step: string, work: () => Promise<unknown>, runs = 1): Promise<void> => {
        const began = performance.now();
        await work();
        times.push(`${step} ${((performance.now() - began) / runs / 1000).toFixed(1)} s`);
      };

      let stage = "filling etcd";
      onTestFailed(() => console.log(`failed while ${stage}`));

      const original = await Cluster.plan(processes, 1);
      await original.start([etcd], () => ETCD_FLAGS);
      using writer = await original.client(original.first);
      await fill(writer, keys);
      await addUsers(writer);
      const expected = await stateOf(original, original.first, hasAuthStatus);
      expect(expected).toMatchObject({ count: BigInt(Math.ceil(keys / KEYS_PER_TXN) * 99 + 1), lease: { keys: { length: 89 } } });
      const expectSame = async (cluster: Cluster): Promise<void> => {
        for (const member of cluster.members) expect(await stateOf(cluster, member, hasAuthStatus)).toEqual(expected);
        await expectPermissions(cluster);
      };
      await run(processes, [etcdctl], `--endpoints=${original.first.clientUrl}`, login, "snapshot", "save", fromEtcd);
      await original.killAll();

      stage = "the data was in Quorate";
      const quorate = await Cluster.plan(processes, members);
      await timed("import", () => quorate.restore([...QUORATE, "import", "--bump-revision=0"], fromEtcd), members);
      await quorate.start([...QUORATE, "etcd"], () => [], ROOT);
      await expectSame(quorate);
      const { clientUrl } = quorate.first;
      await timed("export", () => run(processes, QUORATE, "export", clientUrl, exported, login));
      await run(processes, [etcdctl], `--endpoints=${clientUrl}`, login, "snapshot", "save", saved);
      await expectWritable(quorate);
      await quorate.killAll();
      // `snapshot status` runs bbolt's consistency check, and hashes every bucket.
      const statusOf = (file: string): Promise<string> => run(processes, [etcdutl], "snapshot", "status", file);
      expect(await statusOf(saved)).toBe(await statusOf(exported));

      stage = "the data was back in etcd";
      const back = await Cluster.plan(processes, members);
      await timed("etcd's restore", () => back.restore([etcdutl, "snapshot", "restore"], exported), members);
      await back.start([etcd], () => ETCD_FLAGS, ROOT);
      await expectSame(back);
      await expectWritable(back);
      await back.killAll();
      await statusOf(join(back.first.directory, "member/snap/db"));

      const sizes = [fromEtcd, exported].map((file) => (statSync(file).size / 1e6).toFixed(0));
      console.log(
        `etcd ${version}, ${keys} keys: ${times.join(", ")}; the snapshot has ${sizes[0]} MB, the export ${sizes[1]} MB`,
      );
    },
  );
}
