/** The commands of docs/guides/on-call.md, run as written against an application in another process. */
import { copyFileSync, mkdirSync, readdirSync, readFileSync, renameSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { freePorts, Processes, present, QUORATE_BUNDLE } from "@quorate/test-support";
import { type EmbeddedStore, openStore, type StoreOptions } from "quorate";
import { afterAll, expect, test } from "vitest";
import type { Holders } from "../../src/server/console/wire.js";
import { recordingLogger } from "../client/warnings.js";
import { quorate, startConsole } from "./commands.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const SMALL = { segmentBytes: 1024 * 1024 };
const GUIDE = readFileSync(new URL("../../../../docs/guides/on-call.md", import.meta.url), "utf8");

/** The arguments of the guide's first command with this name. */
function documented(command: string): string {
  return present(
    new RegExp(`^(?:.* && npx |\\$ )?quorate (${command} [^#\\n]*)`, "m").exec(GUIDE)?.[1],
    `${command} in the guide`,
  ).trim();
}

/** The options of the printed `openStore` call with this position. */
function printedOptions(output: string, position = 0, placeholders: Readonly<Record<string, string>> = {}): StoreOptions {
  const literal = present([...output.matchAll(/^ {2}openStore\((.*)\)$/gm)][position]?.[1], "openStore call");
  const json = literal
    .replaceAll(/(?<=[{,] )(\w+): /g, '"$1": ')
    .replaceAll(/(?<=: )[A-Z]+/g, (name) => JSON.stringify(placeholders[name]));
  return { ...SMALL, ...(JSON.parse(json) as StoreOptions) };
}

const APPLICATION = `
  const { openStore } = await import("${QUORATE_BUNDLE}");
  process.chdir(process.argv[1]);
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const store = await openStore({ directory: "data", segmentBytes: ${SMALL.segmentBytes}, logger });
  await store.put("config/limit", "100");
  await store.schedule("invoices", "0 0 29 2 *", () => store.get("config/printer").then((printer) => printer.length));
  const { signal } = await store.lock("orders/42");
  signal.addEventListener("abort", () => console.log("aborted:", signal.reason.code));
  await store.put("orders/42/total", "18");
  console.log("ready");
  await store.lock("orders/42");
  console.log("the waiter has the lock");`;

test("each on-call question in the guide is answered by one command", async () => {
  const cwd = processes.folder();
  mkdirSync(join(cwd, "backups"));
  const application = processes.start("application", process.execPath, ["--input-type=module", "-e", APPLICATION, cwd]);
  await application.waitForLine((line) => line === "ready", "that it is ready");
  const run = (line: string): Promise<string> => quorate(line, { cwd });

  expect(await run(documented("status"))).toMatch(/^0 ENDPOINT.*\ndata +a .* yes /);
  expect(await run(documented("get"))).toBe("0 config/limit\n100");

  expect(await run("jobs run invoices --wait --data data")).toMatch(/^1 .*failed/s);
  expect(await run(documented("jobs history"))).toMatch(/^0 .*failed .*Cannot read properties of undefined/s);
  expect(await run(documented("jobs pause"))).toBe('0 Job "invoices" is paused.');
  await run("put config/printer laser --data data");
  expect(await run(documented("jobs run"))).toMatch(/^0 .*succeeded/s);
  expect(await run(documented("jobs backfill").replace("2030", "2024"))).toMatch(/^0 .*2024-02-29.*complete/s);
  expect(await run(documented("jobs resume"))).toBe('0 Job "invoices" is resumed.');
  expect(await run(documented("jobs"))).toMatch(/^invoices .*succeeded/m);

  const listed = await run(documented("locks"));
  const row = (state: string): RegExp =>
    new RegExp(`^orders/42 +lock +${state} +(\\d+) +\\w+ +${hostname()} +${application.pid} +\\w+s$`, "m");
  const [holder, waiter] = ["holds", "waits"].map((state) =>
    present(row(state).exec(listed)?.[1], `row that ${state} in ${listed}`),
  );
  const { link, post } = await startConsole(processes, join(cwd, "data"));
  const page = await fetch(link);
  expect([page.status, page.headers.get("referrer-policy")]).toEqual([200, "no-referrer"]);
  const { locks } = (await (await post("holders", { filter: "" })).json()) as Holders;
  expect(locks.rows).toMatchObject([{ name: "orders/42", holders: { rows: [{ owner: { pid: application.pid } }] } }]);

  const unlock = (token = ""): Promise<string> => run(documented("unlock").replace(/--token \d+/, `--token ${token}`));
  expect(await unlock(waiter)).toMatch(/^1 quorate: nothing was changed: token \d+ is only waiting/);
  expect(await unlock(holder)).toContain(`0 Evicted the holder of orders/42 with token ${holder} (process ${application.pid} on`);
  await expect
    .poll(() => application.lines.toSorted(), { timeout: 30_000 })
    .toEqual(["aborted: lost", "the waiter has the lock"]);
  expect(await unlock(holder)).toContain(
    `1 quorate: nothing was changed: token ${holder} does not hold orders/42; its holder has token ${waiter}`,
  );

  expect(await run(documented("backup"))).toMatch(/^0 backups\/shop-\S+\.backup: intact/);
  application.kill("SIGKILL");
  await application.ended;
  renameSync(join(cwd, "data"), join(cwd, "data.old"));
  const [backup = ""] = readdirSync(join(cwd, "backups"));
  const restored = await run(documented("restore").replace(/shop-\S+/, backup));
  await using store = await openStore({ ...SMALL, directory: join(cwd, printedOptions(restored).directory) });
  expect(await store.get("orders/42/total")).toBe("18");
  expect((await store.lock("orders/43")).token).toBeGreaterThan(1_000_000_000);
});

test("the steps that restore prints work for a discovered cluster, a single member and a fixed cluster", async () => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const common = { ...SMALL, discover: async () => addresses, expect: 3, secret: "a secret that only this test knows" };
  const replica = (index: number, directory = processes.folder()): Promise<EmbeddedStore> =>
    openStore({ ...common, directory, peerAddress: addresses[index], logger: recordingLogger() });
  const [original, backup] = [processes.folder(), join(processes.folder(), "backup")];
  const old = await Promise.all([replica(0, original), replica(1), replica(2)]);
  await old[1].put("a", "1");
  await quorate(`backup --data ${original} ${backup}`);
  await Promise.all(old.map((store) => store.close()));
  const restore = (directory: string, flags = ""): Promise<string> =>
    quorate(`restore ${backup} --data ${directory} --bump-revision 1000000000 --mark-compacted${flags}`);

  const directory = processes.folder();
  expect(await restore(directory)).toContain(`start one replica on ${directory}, with its usual options`);
  const first = await replica(2, directory);
  const replicas = [first, ...(await Promise.all([replica(0), replica(1)]))];
  expect(await Promise.all(replicas.map((store) => store.get("a")))).toEqual(["1", "1", "1"]);
  await expect.poll(() => first.node.status().voters.length, { timeout: 30_000 }).toBe(3);
  await Promise.all(replicas.map((store) => store.close()));

  await using single = await openStore(printedOptions(await restore(processes.folder())));
  expect(await single.get("a")).toBe("1");

  const [own, ADDRESS = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const steps = await restore(processes.folder(), ` --name x --cluster x=${own}`);
  await using _member = await openStore(printedOptions(steps));
  const joining = openStore(printedOptions(steps, 1, { DIRECTORY: processes.folder(), NAME: "y", ADDRESS }));
  const add = present(/quorate (member add ADDRESS .*)/.exec(steps)?.[1], "member add");
  expect(await quorate(add.replace("ADDRESS", ADDRESS))).toMatch(/^0 /);
  await using joined = await joining;
  expect(await joined.get("a")).toBe("1");
});

test("a single store starts unchanged after each restore, but only on a directory that was restored for it", async () => {
  const common = { ...SMALL, name: "web", clusterToken: "from an earlier restore", singleNode: true };
  const [original, backup] = [processes.folder(), join(processes.folder(), "backup")];
  await using before = await openStore({ ...common, directory: original });
  await before.put("a", "1");
  await quorate(`backup --data ${original} ${backup}`);

  const directory = processes.folder();
  await quorate(`restore ${backup} --data ${directory}`);
  for (const placement of [{}, { shared: true }, { thread: true }]) {
    await using store = await openStore({ ...common, ...placement, directory });
    expect(await store.get("a")).toBe("1");
  }

  const member = processes.folder();
  await quorate(`restore ${backup} --data ${member} --name web --cluster web=127.0.0.1:2380`);
  await expect(openStore({ ...common, directory: member })).rejects.toMatchObject({ reason: "otherCluster" });
  copyFileSync(join(directory, "cluster-token"), join(member, "cluster-token"));
  await expect(openStore({ ...common, directory: member })).rejects.toMatchObject({ reason: "otherCluster" });
});
