/**
 * Repeatedly kills the leader of three real servers with SIGKILL at critical moments: during a snapshot, a segment switch or an
 * election. It also kills all three servers at once. Meanwhile, `etcd3` clients compete for a few keys. Every acknowledged write
 * must survive at its reported revision, and the whole history must be linearizable.
 *
 * KILLS sets the minimum number of kills (default 6; `npm run suite -- kill --kills 200`).
 */
import { existsSync, readdirSync, watch } from "node:fs";
import { join } from "node:path";
import { Processes, pause, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { History } from "./history.js";
import { judge } from "./judge.js";
import { seeded } from "./seeded.js";
import { Servers } from "./servers.js";
import { Workload } from "./workload.js";

const KILLS = Number(process.env["KILLS"] ?? 6);
/** A kill can miss its window. Up to this many extra kills aim at the kinds that have not occurred yet. */
const EXTRA_KILLS = 10;
const WRITES_BETWEEN = process.env["KILLS"] === undefined ? 500 : 1000;
const KINDS = ["snapshot", "anytime", "segment", "anytime", "election", "everyone"] as const;
type Kind = (typeof KINDS)[number];

/** How long to wait for a kill's target moment. If it does not come, the next kill of that kind tries again. */
const TIMEOUT_MS = 15_000;

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

/**
 * Resolves as a file of that kind is made in a folder; false when none comes in time. The system tells: the file lives for a
 * moment only, and whoever looked again and again would take the processor from the one that writes it.
 */
function appears(folder: string, fits: (file: string) => boolean): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (seen: boolean): void => {
      clearTimeout(timer);
      watcher.close();
      resolve(seen);
    };
    const timer = setTimeout(() => end(false), TIMEOUT_MS);
    const watcher = watch(folder, (_event, file) => {
      if (file !== null && fits(file) && existsSync(join(folder, file))) end(true);
    });
    if (readdirSync(folder).some(fits)) end(true);
  });
}

class Killer {
  readonly occurred = new Map<Kind, number>();
  readonly #servers: Servers;
  readonly #random: () => number;

  constructor(servers: Servers, random: () => number) {
    this.#servers = servers;
    this.#random = random;
  }

  /** Kills, and says what the traces on the disks show that it was. */
  async kill(kind: Kind): Promise<void> {
    const servers = this.#servers;
    const leader = await servers.waitForLeader();
    let really: Kind = kind;
    switch (kind) {
      case "anytime":
        await pause(this.#random() * 300);
        await servers.kill(leader);
        break;
      case "snapshot":
        await appears(join(servers.directory(leader), "snapshots"), (file) => file.startsWith("taking-"));
        await servers.kill(leader);
        if (!servers.diedInSnapshot(leader)) really = "anytime";
        break;
      case "segment":
        await appears(join(servers.directory(leader), "log"), (file) => file === "prepared.tmp");
        await servers.kill(leader);
        if (!servers.diedInSegmentChange(leader)) really = "anytime";
        break;
      case "election":
        if (!(await this.#killInElection(leader))) really = "anytime";
        break;
      case "everyone":
        await pause(this.#random() * 300);
        await Promise.all(servers.names.map((name) => servers.kill(name)));
        break;
    }
    this.occurred.set(really, (this.occurred.get(really) ?? 0) + 1);
    for (const name of servers.names) if (!servers.isRunning(name)) servers.start(name);
  }

  /** The leader goes; and whoever stands for its place goes too, at the first word of it. */
  async #killInElection(leader: string): Promise<boolean> {
    const servers = this.#servers;
    let candidate: string | null = null;
    const term = servers.report(leader)?.term ?? 0;
    servers.onReport = (name, report) => {
      const stands =
        report.role === "preCandidate" || report.role === "candidate" || (report.role === "leader" && report.term > term);
      if (candidate === null && name !== leader && stands) {
        candidate = name;
        void servers.kill(name);
      }
    };
    await servers.kill(leader);
    try {
      await until(
        () => candidate !== null,
        () => "a candidate",
        TIMEOUT_MS,
      );
      return true;
    } catch {
      return false;
    } finally {
      servers.onReport = () => {};
      if (candidate !== null) await servers.kill(candidate);
    }
  }
}

test(`${KILLS} kills lose nothing that was acknowledged`, { timeout: (1 + KILLS + EXTRA_KILLS) * 60_000 }, async () => {
  const seed = Math.floor(Math.random() * 2 ** 32);
  const random = seeded(seed);
  const words = [
    "--election-ms",
    "500",
    "--heartbeat-ms",
    "50",
    "--snapshot-entries",
    "400",
    "--trailing-entries",
    "100",
    "--segment-bytes",
    "1048576",
  ];
  const servers = await Servers.make(processes, { words });
  servers.startAll();
  await servers.waitForLeader();
  const history = new History();
  const workload = new Workload({ endpoints: servers.endpoints, clients: 8, keys: 5, history, random });
  const killer = new Killer(servers, random);
  workload.start();
  let acknowledged = 0;
  const enough = async (): Promise<void> => {
    await until(
      () => {
        servers.checkAlive();
        return history.acknowledged - acknowledged >= WRITES_BETWEEN;
      },
      () => `${WRITES_BETWEEN} acknowledged writes, there are ${history.acknowledged - acknowledged}`,
      120_000,
    );
    acknowledged = history.acknowledged;
  };
  for (let kill = 0; kill < KILLS + EXTRA_KILLS; kill += 1) {
    const missed = KINDS.slice(0, KILLS).find((kind) => !killer.occurred.has(kind));
    const next = kill < KILLS ? KINDS[kill % KINDS.length] : missed;
    if (next === undefined) break;
    await enough();
    workload.nextRound();
    await killer.kill(next);
  }
  await enough();
  await workload.stop();
  await until(
    () => servers.names.every((name) => servers.report(name)?.leader != null),
    () => "all three to know a leader",
  );

  expect((await judge(history, servers)).slice(0, 20)).toEqual([]);
  console.log(
    `seed ${seed}: ${history.acknowledged} acknowledged, ${history.unknown} of unknown outcome, ${history.size} operations; kills: ${[...killer.occurred].map(([kind, count]) => `${kind} ${count}`).join(", ")}`,
  );
  // A promise of kills that did not happen proves nothing.
  if (KILLS >= KINDS.length)
    for (const kind of KINDS) expect(killer.occurred.get(kind) ?? 0, `kills of the kind "${kind}"`).toBeGreaterThan(0);
});
