/** Three hosts create very many carts through commands, and then do everything that touches all of them. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { RAFT_BUNDLE, until } from "@quorate/test-support";
import { buildPackages } from "../built-programs.js";
import { count } from "../markdown.js";
import { HOSTS, type Member, withCluster } from "./hosts.js";
import { CALLERS_PER_HOST, fill, inShares, onAll, SHOP, type Shop, sum, updateRate } from "./shop.js";

const NAMES = [...HOSTS, "d"] as const;
/** A restart includes loading the code, so the hosts run the bundle that users install. */
const WATCHED = { ...SHOP, watchesTurns: true, library: RAFT_BUNDLE };
const WITHIN_MS = 3_600_000;
const MAX_REMINDERS = 1_000_000;
const CREATORS_PER_HOST = 1000;
const WARM_UP_MS = 5000;
const RATE_MS = 10_000;
/** The garbage collector returns memory to the system only after some seconds. */
const IDLE_MS = 30_000;

type Members = Readonly<Record<(typeof NAMES)[number], Member>>;
type Start = (name: (typeof NAMES)[number], options?: { readonly version?: number }) => Promise<void>;

/** The cells of one column, by the titles of their rows. */
class Column {
  readonly cells = new Map<string, string>();
  readonly #carts: number;
  readonly #perSecond: number;

  constructor(carts: number, perSecond: number) {
    this.#carts = carts;
    this.#perSecond = perSecond;
  }

  set(title: string, cell: string): void {
    this.cells.set(title, cell);
    process.stderr.write(`${count(this.#carts)} carts: ${title}: ${cell}\n`);
  }

  /** `work` may replace the members. */
  async time(
    title: string,
    members: Readonly<Record<string, Member>>,
    work: () => Promise<unknown>,
    rest = async () => "",
  ): Promise<void> {
    const longestTurns = () => Promise.all(Object.values(members).map((member) => member.call("longestTurn")));
    await longestTurns();
    const start = performance.now();
    await work();
    const seconds = (performance.now() - start) / 1000;
    this.set(title, `${count(seconds)} s; ${count(Math.max(...(await longestTurns())))} ms${await rest()}`);
  }

  /** Host b makes the calls, so that host a is free for `work`. */
  async underLoad(title: string, members: Members, work: () => Promise<unknown>): Promise<void> {
    await members.b.call("startUpdates", this.#carts, this.#perSecond);
    await this.time(title, members, work, async () => {
      const { calls, failures } = await members.b.call("stopUpdates");
      for (const message of new Set(failures)) process.stderr.write(`${title}: ${message}\n`);
      return `; ${failures.length} of ${count(calls)}`;
    });
  }
}

function waitFor(what: string, isDone: () => Promise<boolean>): Promise<void> {
  return until(isDone, () => what, WITHIN_MS, 250);
}

async function memoryOf(shop: Shop): Promise<number> {
  await onAll(shop, (member) => member.call("memory"));
  await pause(IDLE_MS);
  return sum(await onAll(shop, (member) => member.call("memory"))) / HOSTS.length;
}

async function remindAll(column: Column, members: Members, carts: number, perSecond: number): Promise<void> {
  const share = { from: 0, to: MAX_REMINDERS, callers: CALLERS_PER_HOST };
  const time = Date.now() + (1400 * MAX_REMINDERS) / perSecond;
  await inShares(members, share, (member, own) => member.call("remindCarts", own, time));
  if (Date.now() > time) throw new Error("the first timers were due before the last were set");
  await pause(time - Date.now());
  await column.underLoad("A million timers that are due at once", members, () =>
    waitFor("the timers", async () => (await members.a.call("totals")).timers === carts),
  );
  const misses = sum(await inShares(members, { ...share, to: share.to / 20 }, (member, own) => member.call("countMisses", own)));
  if (misses > 0) throw new Error(`${misses} timers did not fire exactly once`);
}

async function operate(column: Column, members: Members, start: Start, backup: string): Promise<void> {
  const stop = () => onAll(members, (member) => member.call("close").then(() => member.kill()));
  const open = async (version: number): Promise<void> => {
    await Promise.all(HOSTS.map((name) => start(name, { version })));
    await waitFor(
      "all hosts to be ready",
      async () => !(await onAll(members, (member) => member.call("isReady"))).includes(false),
    );
  };
  await column.time("Restart of all hosts", members, () => stop().then(() => open(1)));
  await column.underLoad("Backup", members, () => members.a.call("backUp", backup));
  await column.underLoad("Purge", members, () => members.a.call("purge"));
  await stop().then(() => open(2));
  await column.underLoad("Migration of every cart", members, () =>
    waitFor("the migration", async () => (await members.a.call("totals")).outdated === 0),
  );
  await members.d.kill().then(() => start("d", { version: 2 }));
  await column.underLoad("Adding a host", members, async () => {
    await members.a.call("addHosts", [await members.d.call("identity")]);
    await waitFor("the shards to move", () => members.a.call("isSettledOn", NAMES.length));
  });
}

async function columnOf(directory: string, carts: number, perSecond: number): Promise<Column> {
  const [column, backup] = [new Column(carts, perSecond), mkdtempSync(join(directory, "backup-"))];
  try {
    await withCluster(directory, NAMES, { ...WATCHED, initialHosts: HOSTS.length }, async (members, start) => {
      const empty = await memoryOf(members);
      const micros = await fill(members, { from: 0, to: carts, callers: CREATORS_PER_HOST });
      column.set("CPU time of a creation, on all hosts", `${count(micros)} µs`);
      column.set("Resident memory for each idle cart and host", `${count(((await memoryOf(members)) - empty) / carts)} bytes`);
      // The forced garbage collection can take seconds, and cause elections.
      await updateRate(members, carts, WARM_UP_MS);
      const rate = await updateRate(members, carts, RATE_MS);
      column.set("Commands to random carts", `${count(rate)} per second`);
      if (carts === MAX_REMINDERS) await remindAll(column, members, carts, rate);
      await operate(column, members, start, backup);
    });
    await withCluster(directory, HOSTS, WATCHED, (members) =>
      column.time("Restore on new hosts", members, () =>
        members.a.call("restore", backup).then(() => members.a.call("readShards")),
      ),
    );
    return column;
  } finally {
    rmSync(backup, { recursive: true, force: true });
  }
}

export async function largeShopTable(directory: string, sizes: readonly number[], perSecond: number): Promise<string[]> {
  buildPackages();
  const columns: Column[] = [];
  for (const carts of sizes) columns.push(await columnOf(directory, carts, perSecond));
  const titles = new Set(columns.flatMap(({ cells }) => [...cells.keys()]));
  return [
    `| Time; longest block; failed calls at ${count(perSecond)} per second | ${sizes.map((carts) => `${count(carts)} carts`).join(" | ")} |`,
    `|---${"|---".repeat(sizes.length)}|`,
    ...Array.from(titles, (title) => `| ${title} | ${columns.map(({ cells }) => cells.get(title) ?? "–").join(" | ")} |`),
  ];
}
