/** A member under RLIMIT_DATA, as `ulimit -d` and systemd's LimitDATA set it, uses only the memory that the limit really leaves. */
import { CLI, freePorts, Processes, QUORATE_BUNDLE, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { canLimit, limitedTo } from "./data-limit.js";

const MEMORY_BYTES = 400_000_000;
/** Pretends that there are many cores, and reports each thread. */
const PRELOAD = `data:text/javascript,
  import os from "node:os";
  import { syncBuiltinESMExports } from "node:module";
  os.availableParallelism = () => 16;
  syncBuiltinESMExports();
  process.on("worker", () => console.error("a thread has started"));`;

const processes = new Processes();
afterAll(() => processes.endAll());

test.skipIf(!canLimit)("the quota fits into the remaining memory, and so do the threads that hash passwords", async () => {
  const [peer, client] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const flags = ["--name=a", `--cluster=a=${peer}`, `--data=${processes.folder()}`, `--client-listen=${client}`];
  const server = processes.start("server", "prlimit", limitedTo(MEMORY_BYTES, "--import", PRELOAD, CLI, "serve", ...flags));
  await until(
    async () => (await fetch(`http://${client}/readyz`).catch(() => undefined))?.ok === true,
    () => `the server to be ready: ${server.errors}`,
  );

  const metrics = await (await fetch(`http://${client}/metrics`)).text();
  const quota = Number(/^etcd_server_quota_backend_bytes (\S+)/m.exec(metrics)?.[1]);
  expect(quota).toBeGreaterThan(MEMORY_BYTES / 8);
  expect(quota).toBeLessThan(MEMORY_BYTES / 4);

  const addUser = async (name: string): Promise<number> =>
    (await fetch(`http://${client}/v3/auth/user/add`, { method: "POST", body: JSON.stringify({ name, password: name }) })).status;
  expect(await Promise.all(["ann", "bob", "cy", "dee"].map(addUser))).toEqual([200, 200, 200, 200]);
  // A busy machine can also start the thread for disk I/O.
  expect(server.errors.match(/a thread has started/g)?.length).toBeOneOf([1, 2]);
});

test.skipIf(!canLimit)("a store's own thread fits into the remaining memory", async () => {
  const program = `
    import { openStore } from ${JSON.stringify(QUORATE_BUNDLE)};
    const store = await openStore({ directory: process.argv[1], singleNode: true, thread: true });
    console.log(await store.increment("visits"));
    await store.close();`;
  const args = limitedTo(MEMORY_BYTES, "--input-type=module", "--eval", program, processes.folder());
  const app = processes.start("app", "prlimit", args);
  expect(await app.ended, app.errors).toEqual({ code: 0, signal: null });
  expect(app.lines).toEqual(["1"]);
});
