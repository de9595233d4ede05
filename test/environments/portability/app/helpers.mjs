// What the application's scenarios share.
import { once } from "node:events";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** @param {string[]} names */
export async function clusterOf(names) {
  const servers = names.map(() => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => /** @type {import("node:net").AddressInfo} */ (server.address()).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return names.map((name, index) => ({ name, address: `127.0.0.1:${ports[index]}` }));
}

/** @type {Promise<void> | undefined} */
let collection;

/** Concurrent callers share one collection. */
export function collectGarbage() {
  collection ??= sleep(0).then(() => {
    collection = undefined;
    const { Bun } = /** @type {{ Bun?: { gc(isSynchronous: boolean): void } }} */ (globalThis);
    if (Bun !== undefined) return Bun.gc(true);
    setFlagsFromString("--expose-gc");
    return void runInNewContext("gc()");
  });
  return collection;
}
