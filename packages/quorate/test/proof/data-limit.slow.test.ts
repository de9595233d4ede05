/** A member under RLIMIT_DATA, as `ulimit -d` and systemd's LimitDATA set it, uses only the memory that the limit really leaves. */
import { CLI, freePorts, Processes, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { quorate } from "../embedded/commands.js";
import { canLimit, limitedTo } from "./data-limit.js";

const MEMORY_BYTES = 400_000_000;

const processes = new Processes();
afterAll(() => processes.endAll());

test.skipIf(!canLimit)("the quota fits into the remaining memory, and so does the thread that hashes passwords", async () => {
  const [peer, client] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const flags = ["--name=a", `--cluster=a=${peer}`, `--data=${processes.folder()}`, `--client-listen=${client}`];
  const server = processes.start("server", "prlimit", limitedTo(MEMORY_BYTES, CLI, "serve", ...flags));
  await until(
    async () => (await fetch(`http://${client}/readyz`).catch(() => undefined))?.ok === true,
    () => `the server to be ready: ${server.errors}`,
  );

  const metrics = await (await fetch(`http://${client}/metrics`)).text();
  const quota = Number(/^etcd_server_quota_backend_bytes (\S+)/m.exec(metrics)?.[1]);
  expect(quota).toBeGreaterThan(MEMORY_BYTES / 8);
  expect(quota).toBeLessThan(MEMORY_BYTES / 4);
  expect(await quorate(`user add ann:secret --endpoints ${client}`), server.errors).toMatch(/^0 /);
});

test.skipIf(!canLimit)("a store's own thread fits into the remaining memory", async () => {
  const program = `
    import { openStore } from ${JSON.stringify(new URL("../../dist/index.js", import.meta.url).href)};
    const store = await openStore({ directory: process.argv[1], singleNode: true, thread: true });
    console.log(await store.increment("visits"));
    await store.close();`;
  const args = limitedTo(MEMORY_BYTES, "--input-type=module", "--eval", program, processes.folder());
  const app = processes.start("app", "prlimit", args);
  expect(await app.ended, app.errors).toEqual({ code: 0, signal: null });
  expect(app.lines).toEqual(["1"]);
});
