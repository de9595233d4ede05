/** `quorate recover --in-place`, on replicas that keep running while the command does. */
import { existsSync, mkdirSync, renameSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CLI, freePorts, Processes, present } from "@quorate/test-support";
import { type EmbeddedStore, openStore } from "quorate";
import { afterAll, expect, type TestContext, test, vi } from "vitest";
import { quorate } from "../embedded/commands.js";

vi.setConfig({ testTimeout: 120_000 });
const processes = new Processes();
afterAll(() => processes.endAll());

const ignore = (): void => undefined;
const RECOVER = "recover . --in-place --bump-revision 1000000000 --mark-compacted";

/** Three replicas have stored a key, and only the first is still running. */
async function withoutQuorum({ onTestFinished }: TestContext) {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const directories = addresses.map(() => processes.folder());
  const warnings: string[] = [];
  const stores: EmbeddedStore[] = [];
  onTestFinished(async () => {
    await Promise.all(stores.map((store) => store.close()));
  });
  const open = async (index: number, directory = present(directories[index], "directory")): Promise<EmbeddedStore> => {
    const store = await openStore({
      directory,
      discover: addresses,
      peerAddress: present(addresses[index], "address"),
      insecure: true,
      minVoters: 3,
      segmentBytes: 65_536,
      electionTimeoutMs: 300,
      heartbeatIntervalMs: 50,
      logger: { debug: ignore, info: ignore, error: ignore, warn: (_: object, message: string) => void warnings.push(message) },
    });
    stores.push(store);
    return store;
  };
  const [survivor, ...others] = await Promise.all([open(0), open(1), open(2)]);
  await survivor.put("key", "value");
  const lock = await survivor.lock("job");
  await lock.release();
  await Promise.all(others.map((store) => store.close()));
  await expect.poll(() => survivor.readiness().reason, { timeout: 30_000 }).toMatch(/^no leader/);
  return { survivor, token: lock.token, cwd: present(directories[0], "directory"), warnings, open };
}

test("the restarted survivor has the data and higher tokens, and empty replicas join it", async (context) => {
  const { survivor, token, cwd, warnings, open } = await withoutQuorum(context);
  expect(await quorate(RECOVER, { cwd })).toMatch(/^2 .*everything up to entry \d+ of term.*pass --yes/s);
  expect(existsSync(join(cwd, "new-cluster"))).toBe(false);
  // The second run replaces the result of the first.
  for (const _ of [1, 2]) expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^0 .*restart this replica/s);
  expect(existsSync(join(cwd, "do-not-start"))).toBe(false);
  await survivor.close();

  const recovered = await open(0);
  expect(warnings).toContainEqual(expect.stringContaining("recovered as the only member"));
  expect((await recovered.lock("job")).token).toBeGreaterThan(token + 1_000_000_000);
  const joined = await Promise.all([1, 2].map((index) => open(index, processes.folder())));
  for (const store of joined) expect(await store.get("key")).toBe("value");

  await recovered.put("key", "later");
  await recovered.close();
  expect(await (await open(0)).get("key")).toBe("later");
});

test("a prepared recovery is discarded if the quorum has returned", async (context) => {
  const { survivor, cwd, warnings, open } = await withoutQuorum(context);
  expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^0 /);
  const [other] = await Promise.all([open(1), open(2)]);
  await survivor.put("key", "later");
  expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^1 .*has a leader, so a recovery would split it/s);
  await survivor.close();

  const restarted = await open(0);
  expect(await restarted.get("key")).toBe("later");
  expect(restarted.node.status().clusterId).toBe(other.node.status().clusterId);
  expect(warnings).toContainEqual(expect.stringContaining("recovery was discarded"));
  expect(existsSync(join(cwd, "new-cluster"))).toBe(false);
});

test.for([
  ["was cancelled", (cwd: string) => rmSync(join(cwd, "new-cluster/old-end"))],
  ["is incomplete", (cwd: string) => rmSync(join(cwd, "new-cluster/identity"))],
  ["is too old", (cwd: string) => utimesSync(join(cwd, "new-cluster/old-end"), new Date(0), new Date(0))],
] as const)("a prepared recovery is discarded if it %s", async ([, spoil], context) => {
  const { survivor, cwd, warnings, open } = await withoutQuorum(context);
  const { clusterId } = survivor.node.status();
  await survivor.close();
  expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^0 .*could not check .*no member is running/s);
  spoil(cwd);

  const [restarted] = await Promise.all([open(0), open(1), open(2)]);
  expect([restarted.node.status().clusterId, await restarted.get("key")]).toEqual([clusterId, "value"]);
  expect(warnings).toContainEqual(expect.stringContaining("recovery was discarded"));
});

test("a stopped member of a working cluster does not recover, although the command could not check", async (context) => {
  const { survivor, cwd, warnings, open } = await withoutQuorum(context);
  await survivor.close();
  expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^0 .*could not check/s);
  const [other] = await Promise.all([open(1), open(2)]);
  await other.put("key", "later");

  expect(await (await open(0)).get("key")).toBe("later");
  expect(warnings).toContainEqual(expect.stringMatching(/discarded, because the replica at .* has a leader/));
});

test("a directory that was recovered elsewhere stays blocked, although a recovery in place is waiting", async (context) => {
  const { survivor, cwd, open } = await withoutQuorum(context);
  await survivor.close();
  expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^0 /);
  const elsewhere = `recover . --to ${processes.folder()} --name n --peer-address 127.0.0.1:${(await freePorts(1))[0]} --yes`;
  expect(await quorate(elsewhere, { cwd })).toMatch(/^0 /);

  await expect(open(0)).rejects.toThrow("must not be started (recovered: this directory's cluster");
  expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^1 .*do-not-start, so it cannot be recovered in place/s);
});

test("a server is asked for its leader through its local socket, and the command warns if it cannot ask", async () => {
  const [a, b, c, own = "", other = "", third = "", closed = ""] = (await freePorts(7)).map((port) => `127.0.0.1:${port}`);
  const cwd = processes.folder();
  const flags = ["serve", `--discover=${a},${b},${c}`, "--insecure", "--min-voters=3"];
  const serve = (data: string, peer: string | undefined, client: string) =>
    processes.node("server", CLI, [...flags, `--data=${data}`, `--peer-address=${peer}`, `--client-listen=${client}`]);
  const first = serve(cwd, a, own);
  const others = [serve(processes.folder(), b, other), serve(processes.folder(), c, third)];
  const recover = (QUORATE_ENDPOINTS: string, more = "") => quorate(RECOVER + more, { cwd, env: { QUORATE_ENDPOINTS } });
  const polling = { timeout: 60_000, interval: 500 };
  await expect.poll(() => quorate(`put key value --endpoints ${own}`), polling).toMatch(/^0 /);

  expect(await recover(closed, " --yes")).toMatch(/^1 .*has a leader, so a recovery would split it/s);
  // A paused server does not respond, and the others elect a leader without it.
  first.kill("SIGSTOP");
  expect(await recover(closed)).toMatch(new RegExp(`^2 .*could not check .*${closed}.*pass --yes`, "s"));
  await expect.poll(() => quorate(`put key value --endpoints ${other}`), polling).toMatch(/^0 /);
  expect(await recover(own, ` --endpoints ${other}`)).toMatch(new RegExp(`^1 .*would split it: ${other} reports one`, "s"));
  expect(existsSync(join(cwd, "new-cluster"))).toBe(false);

  others[0]?.kill("SIGKILL");
  first.kill("SIGKILL");
  await expect.poll(() => recover(third), polling).toMatch(/^2 .*could not check .*no member is running.*pass --yes/s);
  others[1]?.kill("SIGKILL");
  serve(cwd, a, own);
  // A recovery that is prepared before the server has opened its directory would take effect at this start.
  await expect.poll(() => recover(own), polling).toMatch(/^2 (?!.*could not check).*pass --yes/s);
  expect(await recover(own, " --yes")).toMatch(/^0 (?!.*could not check).*restart this replica/s);
});

/** The marker and the renames of a swap, as version 0.5.0 writes them. */
const SWAP_MARKER =
  "recovered: these files were replaced by a recovery in place, which the next start finishes if it was interrupted\n";
const SWAP = [
  ["new-cluster/old-end", "before-recovery/old-end"],
  ["replica", "before-recovery/replica"],
  ...["log", "snapshots", "identity"].flatMap((file) => [
    [file, `before-recovery/${file}`],
    [`new-cluster/${file}`, file],
  ]),
  ["do-not-start", "before-recovery/do-not-start"],
];

test.concurrent.for([...SWAP.keys(), SWAP.length])(
  "a swap that was interrupted after %i renames continues",
  async (count, context) => {
    const { survivor, cwd, open } = await withoutQuorum(context);
    const { clusterId } = survivor.node.status();
    await survivor.close();
    expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^0 /);
    writeFileSync(join(cwd, "do-not-start"), SWAP_MARKER);
    for (const folder of ["before-recovery", "snapshots"]) mkdirSync(join(cwd, folder), { recursive: true });
    for (const [from = "", to = ""] of SWAP.slice(0, count)) renameSync(join(cwd, from), join(cwd, to));

    const recovered = await open(0);
    expect(await recovered.get("key")).toBe("value");
    expect(recovered.node.status().clusterId).not.toBe(clusterId);
    expect(existsSync(join(cwd, "before-recovery/identity"))).toBe(true);
  },
);

test("it refuses a directory without discovery, and options that do not apply", async () => {
  const cwd = processes.folder();
  await (await openStore({ directory: cwd, segmentBytes: 65_536 })).close();
  expect(await quorate(`${RECOVER} --yes`, { cwd })).toMatch(/^1 .*uses discovery: .*omit --in-place/);
  expect(await quorate(`${RECOVER} --to other`, { cwd })).toMatch(/^2 .*--in-place.*cannot be used with.*--to/);
  expect(await quorate("recover .", { cwd })).toMatch(/^2 .*--name.*unless you pass --in-place/);
});
