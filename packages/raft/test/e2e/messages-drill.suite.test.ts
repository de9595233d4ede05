/** Payments between objects on real hosts, through backups, kills, a paused host, and a handler that fails for longer than `keyMs`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Child, freePorts, Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const PROGRAM = fileURLToPath(new URL("./fixtures/dist/bank-host.js", import.meta.url));
const BALANCED = { total: 0, disorders: 0, uncredited: 0, hasPayments: true };
/** The limit for a hold, and time for the messages that have waited. */
const UNBLOCKED_MS = 35_000;

const processes = new Processes();
afterAll(() => processes.endAll());

async function responseOf(host: Child, what: string, deadlineMs = 90_000): Promise<unknown> {
  const line = await host.waitForLine(() => true, `the response to ${what}`, deadlineMs);
  const { result, error } = JSON.parse(line) as { result?: unknown; error?: string };
  if (error !== undefined) throw new Error(`${what} on ${host.name}: ${error}`);
  return result;
}

function call(host: Child, name: string, args: readonly unknown[] = [], deadlineMs?: number): Promise<unknown> {
  host.send(JSON.stringify([name, ...args]));
  return responseOf(host, name, deadlineMs);
}

/** Returns a function that starts one of the hosts. */
async function clusterOf(names: string): Promise<(name: string) => Promise<Child>> {
  const [folder, ports] = [processes.folder(), await freePorts(names.length)];
  const cluster = JSON.stringify(Array.from(names, (name, index) => ({ name, address: `127.0.0.1:${ports[index]}` })));
  return async (name) => {
    const host = processes.node(name, PROGRAM, [name, join(folder, name), cluster]);
    await responseOf(host, "its start");
    return host;
  };
}

test("each payment is credited once and in order, and each backup restores to the exact total", {
  timeout: 400_000,
}, async () => {
  const start = await clusterOf("abc");
  const hosts = await Promise.all(Array.from("abc", start));
  const at = (index: number): Child => hosts[index % hosts.length] ?? expect.fail();
  const tradeOnAll = (isOn: boolean) => Promise.all(hosts.map((host) => call(host, "trade", [isOn])));
  const [folder, backups] = [processes.folder(), [] as string[]];
  const nextBackup = (): string => {
    const backup = join(folder, `backup-${backups.length}`);
    backups.push(backup);
    return backup;
  };
  await call(at(0), "getStuck");
  await call(at(0), "probe", ["first"]);

  const failures = await tradeOnAll(true);
  for (const host of hosts.slice(0, 2)) await call(host, "backup", [nextBackup()]);
  expect(await tradeOnAll(true)).toEqual(failures);

  for (const [index, killAfterMs] of [10, 40, 120].entries()) {
    const victim = at(index);
    victim.send(JSON.stringify(["backup", nextBackup(), killAfterMs]));
    await victim.ended;
    await call(at(index + 1), "probe", [`after-${index}`], UNBLOCKED_MS);
    hosts[index] = await start(victim.name);
    await tradeOnAll(true);
  }

  // The paused host loses its leaderships, and its handlers continue afterward.
  at(2).kill("SIGSTOP");
  await call(at(0), "backup", [nextBackup()]);
  at(2).kill("SIGCONT");
  await call(at(2), "backup", [nextBackup()]);
  await tradeOnAll(false);
  expect(await call(at(1), "audit")).toEqual(BALANCED);
  for (const host of hosts) host.kill("SIGKILL");

  // A backup that was killed may have finished.
  const complete = backups.filter((backup) => existsSync(join(backup, "manifest.json")));
  expect(complete.length).toBeGreaterThanOrEqual(4);
  for (const backup of complete) {
    const host = await (await clusterOf("x"))("x");
    await call(host, "restore", [backup]);
    expect(await call(host, "audit"), backup).toEqual(BALANCED);
    host.kill("SIGKILL");
  }
});
