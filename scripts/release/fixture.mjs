// Saves a data directory and a backup that the current build wrote, as the fixture of its version.
// packages/quorate/test/released/data.test.ts opens every such fixture, and expects exactly these keys and revisions.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { freePorts } from "@quorate/test-support";
import { Etcd3 } from "etcd3";
import { ROOT, run } from "../../test/tools/user-project.mjs";
import { readManifest } from "../package/files.mjs";

const QUORATE = join(ROOT, "packages/quorate/dist/cli/main.js");
const fixture = join(ROOT, `packages/quorate/test/released/${readManifest(ROOT).version}.json`);
if (existsSync(fixture)) {
  console.error(`${fixture} exists. A released version's fixture must not change: set the new version first.`);
  process.exit(1);
}

const folder = mkdtempSync(join(tmpdir(), "quorate-fixture-"));
const [directory, backup] = [join(folder, "data"), join(folder, "backup")];
const [peer = "", client = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);

/** @param {string} what @param {() => unknown} condition */
async function until(what, condition) {
  const deadline = Date.now() + 60_000;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await pause(100);
  }
}

/** Kills the server afterwards, so that the test covers recovery. @param {string[]} flags @param {(etcd: Etcd3) => Promise<void>} write */
async function withServer(flags, write) {
  const member = ["--name", "a", "--cluster", `a=${peer}`, "--listen-client", client, "--data", directory];
  const server = spawn(process.execPath, [QUORATE, "serve", ...member, ...flags], { stdio: ["ignore", "ignore", "inherit"] });
  const exited = once(server, "exit");
  const etcd = new Etcd3({ hosts: `http://${client}` });
  try {
    await until("the server", async () => (await fetch(`http://${client}/readyz`).catch(() => undefined))?.ok);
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

const files = () =>
  readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((path) =>
    statSync(join(directory, path), { throwIfNoEntry: false })?.isFile(),
  );
const packed = (/** @type {string} */ path) => gzipSync(readFileSync(path)).toString("base64");

try {
  await withServer(["--snapshot-entries", "20"], async (etcd) => {
    for (let n = 1; n <= 12; n += 1) await put(etcd, `config/${n}`, `value ${n}`, n === 1 ? 3600 : undefined);
    for (let n = 1; n <= 15; n += 1) await put(etcd, "counter", n === 15 ? "fifteen" : String(n));
    await until("a snapshot", () => files().some((path) => path.endsWith(".snapshot")));
  });
  await withServer([], async (etcd) => {
    const success = [await etcd.delete().key("config/3").op(), await etcd.put("after").value("txn").op()];
    await etcd.kv.txn({ success });
    await etcd.kv.compact({ revision: 20 });
    for (let n = 1; n <= 4; n += 1) await put(etcd, `late/${n}`, String(n), n === 1 ? 7200 : undefined);
    run([process.execPath, QUORATE, "backup", client, backup], folder);
    await put(etcd, "late/5", "5");
  });
  const stored = Object.fromEntries(files().map((path) => [path, packed(join(directory, path))]));
  writeFileSync(fixture, `${JSON.stringify({ directory: stored, backup: packed(backup) }, null, 2)}\n`);
  console.log(fixture);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
