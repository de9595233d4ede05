/**
 * etcdctl's long-running commands, in each text output format, while the leader is killed with SIGKILL. Runs Debian's etcdctl,
 * and the binaries in ETCDCTL_PROGRAMS (`npm run suite -- etcdctl`).
 */
import { spawnSync } from "node:child_process";
import { basename } from "node:path";
import { type Child, Processes, until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Servers } from "../e2e/servers.js";

const ENVIRONMENT = { ETCDCTL_API: "3" };
const FORMATS = ["simple", "fields", "json"] as const;
type Format = (typeof FORMATS)[number];

const runs = (program: string): boolean =>
  spawnSync(program, ["version"], { env: { ...process.env, ...ENVIRONMENT } }).status === 0;
const programs = ["etcdctl", ...(process.env["ETCDCTL_PROGRAMS"] ?? "").split(",")].filter((each) => each !== "" && runs(each));
if (programs.length === 0) console.log("etcdctl is not installed (Debian: etcd-client)");

/** Generous, because the clients are slow while other tests keep the machine busy. */
const LIMIT_MS = 300_000;

/** How an output format shows a value that starts with `text`. JSON uses base64, which encodes three bytes at a time. */
const shown = (format: Format, text: string): string =>
  format === "json" ? Buffer.from(text.slice(0, text.length - (text.length % 3))).toString("base64") : text;

describe.skipIf(programs.length === 0)("etcdctl keeps what it holds when the leader is killed", () => {
  const running = new Processes();
  let servers: Servers;
  const processes = new Processes();
  beforeAll(async () => {
    servers = await Servers.start(running);
  });
  afterAll(async () => {
    await processes.endAll();
    await running.endAll();
  });

  test.each(programs.map((program) => [basename(program), program] as const))(
    "%s",
    async (name, program) => {
      // It gives a lease up whose first renewal takes longer than this.
      const before = [`--endpoints=${servers.endpoints.join(",")}`, "--dial-timeout=60s", "--command-timeout=60s"];
      const etcdctl = (...words: string[]): string => {
        const ran = spawnSync(program, [...before, ...words], { encoding: "utf8", env: { ...process.env, ...ENVIRONMENT } });
        expect([ran.status, ran.status === 0 ? "" : ran.stderr]).toEqual([0, ""]);
        return ran.stdout;
      };
      const start = (...words: string[]): Child => processes.start(words.join(" "), program, [...before, ...words], ENVIRONMENT);
      const says = (child: Child, text: string): Promise<string> => child.waitForLine((line) => line.includes(text), text);

      const all = await Promise.all(
        FORMATS.map(async (format) => {
          const [lockName, election] = [`${name}-${format}-lock`, `${name}-${format}-election`];
          const begin = (command: string, ...words: string[]): Child => start(command, "-w", format, ...words);
          const [, lease = ""] = /^lease ([0-9a-f]+) granted/.exec(etcdctl("lease", "grant", "30")) ?? [];
          const watch = begin("watch", "--prefix", `${name}/${format}/`);
          const renewals = start("lease", "keep-alive", "-w", format, lease);
          const lock = begin("lock", "--ttl=60", lockName);
          const leader = begin("elect", election, "first");
          await Promise.all([says(lock, shown(format, lockName)), says(leader, shown(format, "first")), says(renewals, "TTL")]);
          // A watch says nothing when it begins: write until it has seen something.
          await until(
            () => watch.lines.length > 0 || etcdctl("put", `${name}/${format}/a`, "before") === "",
            () => `the watch in ${format} to see a change`,
          );
          const nextLock = begin("lock", "--ttl=60", lockName);
          const nextLeader = begin("elect", election, "second");
          // Both wait in line: etcdctl gives up if the leader dies before it has its place.
          for (const prefix of [lockName, election])
            await until(
              () =>
                etcdctl("get", "--prefix", prefix, "--keys-only")
                  .split("\n")
                  .filter((line) => line !== "").length === 2,
              () => `two to want ${prefix}`,
            );
          return { format, lockName, watch, renewals, lock, leader, nextLock, nextLeader };
        }),
      );

      const { killed } = await servers.killLeader();
      for (const { renewals } of all) renewals.lines.length = 0;
      for (const { format, lockName, watch, renewals, lock, leader, nextLock, nextLeader } of all) {
        etcdctl("put", `${name}/${format}/a`, "after");
        await says(watch, shown(format, "after"));
        await says(renewals, "TTL");
        expect([nextLock.lines, nextLeader.lines, lock.running, leader.running]).toEqual([[], [], true, true]);
        lock.kill("SIGINT");
        leader.kill("SIGINT");
        await says(nextLock, shown(format, lockName));
        await says(nextLeader, shown(format, "second"));
        nextLock.kill("SIGINT");
        nextLeader.kill("SIGINT");
        expect(await Promise.all([lock, leader, nextLock, nextLeader].map(async (child) => (await child.ended).code))).toEqual([
          0, 0, 0, 0,
        ]);
      }
      await servers.restart(killed);
    },
    LIMIT_MS,
  );
});
