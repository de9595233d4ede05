// Saves the data directories and backups that the current build writes for a server and for hosts, as the fixture of its version.
// packages/quorate/test/released/data.test.ts opens every such fixture, and expects exactly these keys and revisions.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { freePorts } from "@quorate/test-support";
import { Etcd3 } from "etcd3";
import { ROOT, run } from "../../test/tools/user-project.mjs";
import { readManifest } from "../package/files.mjs";
import { waitFor, writeHosts } from "./host-fixture.mjs";

const QUORATE = join(ROOT, "packages/quorate/dist/cli/main.js");
const fixture = join(ROOT, `packages/quorate/test/released/${readManifest(ROOT).version}.json`);
if (existsSync(fixture)) {
  console.error(`${fixture} exists. A released version's fixture must not change: set the new version first.`);
  process.exit(1);
}

const folder = mkdtempSync(join(tmpdir(), "quorate-fixture-"));
const [directory, backup, hosts] = [join(folder, "data"), join(folder, "backup"), join(folder, "hosts")];
const [peer = "", client = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);

/** Kills the server afterwards, so that the test covers recovery. @param {string[]} flags @param {(etcd: Etcd3) => Promise<void>} write */
async function withServer(flags, write) {
  const member = ["--name", "a", "--cluster", `a=${peer}`, "--listen-client", client, "--data", directory];
  const server = spawn(process.execPath, [QUORATE, "serve", ...member, ...flags], { stdio: ["ignore", "ignore", "inherit"] });
  const exited = once(server, "exit");
  const etcd = new Etcd3({ hosts: `http://${client}` });
  try {
    await waitFor("the server", async () => (await fetch(`http://${client}/readyz`).catch(() => undefined))?.ok === true);
    await write(etcd);
  } finally {
    etcd.close();
    server.kill("SIGKILL");
    await exited;
  }
}

/** @param {Etcd3} etcd @param {string} key @param {string} value @param {number} [ttl] of a new lease for the key */
async function put(etcd, key, value, ttl) {
  const lease = ttl === undefined ? "0" : (await etcd.leaseClient.leaseGrant({ TTL: ttl })).ID;
  await etcd.put(key).value(value).lease(lease);
}

const filesIn = (/** @type {string} */ root) =>
  readdirSync(root, { recursive: true, encoding: "utf8" }).filter((path) =>
    statSync(join(root, path), { throwIfNoEntry: false })?.isFile(),
  );
const packed = (/** @type {string} */ path) => gzipSync(readFileSync(path)).toString("base64");
const packedDirectory = (/** @type {string} */ root) =>
  Object.fromEntries(filesIn(root).map((path) => [path, packed(join(root, path))]));

try {
  await withServer(["--snapshot-entries", "20"], async (etcd) => {
    for (let n = 1; n <= 12; n += 1) await put(etcd, `config/${n}`, `value ${n}`, n === 1 ? 3600 : undefined);
    for (let n = 1; n <= 15; n += 1) await put(etcd, "counter", n === 15 ? "fifteen" : String(n));
    await waitFor("a snapshot", () => filesIn(directory).some((path) => path.endsWith(".snapshot")));
  });
  await withServer([], async (etcd) => {
    const success = [await etcd.delete().key("config/3").op(), await etcd.put("after").value("txn").op()];
    await etcd.kv.txn({ success });
    await etcd.kv.compact({ revision: 20 });
    for (let n = 1; n <= 4; n += 1) await put(etcd, `late/${n}`, String(n), n === 1 ? 7200 : undefined);
    run([process.execPath, QUORATE, "backup", client, backup], folder);
    await put(etcd, "late/5", "5");
  });
  await writeHosts(hosts, join(folder, "scratch"));
  const stored = { directory: packedDirectory(directory), backup: packed(backup), hosts: packedDirectory(hosts) };
  writeFileSync(fixture, `${JSON.stringify(stored, null, 2)}\n`);
  console.log(fixture);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
