/**
 * etcdctl 3.5 and 3.6 against a real cluster. They use more of the API than 3.4 does (clients-etcdctl.slow.test.ts). `npm run
 * suite -- etcdctl` builds them, and lists them in ETCDCTL_PROGRAMS.
 */
import { spawnSync } from "node:child_process";
import { basename } from "node:path";
import { Processes } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Servers } from "../e2e/servers.js";

const programs = (process.env["ETCDCTL_PROGRAMS"] ?? "").split(",").filter((program) => program !== "");

describe.skipIf(programs.length === 0)("newer versions of etcdctl", () => {
  const running = new Processes();
  let servers: Servers;
  beforeAll(async () => {
    servers = await Servers.start(running);
  });
  afterAll(() => running.endAll());

  interface Status {
    readonly Endpoint: string;
    readonly Status: { readonly header: { readonly member_id: number }; readonly dbSize: number; readonly leader: number };
  }

  describe.each(programs.map((program) => [basename(program), program] as const))("%s", (name, program) => {
    function etcdctl(words: readonly string[], input = "", endpoints = servers.endpoints): string {
      const ran = spawnSync(program, [`--endpoints=${endpoints.join(",")}`, ...words], { input, encoding: "utf8" });
      if (ran.status !== 0) throw new Error(`${name} ${words.join(" ")} ended with ${ran.status}: ${ran.stderr}${ran.stdout}`);
      return ran.stdout;
    }

    test("finds every member healthy, and no alarm", () => {
      const health = JSON.parse(etcdctl(["endpoint", "health", "-w", "json"])) as readonly { readonly health: boolean }[];
      expect(health.map((each) => each.health)).toEqual([true, true, true]);
      expect(etcdctl(["alarm", "list"])).toBe("");
      expect(etcdctl(["alarm", "disarm"])).toBe("");
    });

    test("shows the state of every member", () => {
      const table = etcdctl(["endpoint", "status", "-w", "table"]);
      expect(table).toMatch(/RAFT APPLIED INDEX/);
      expect(table).not.toMatch(/NaN/);
      const states = JSON.parse(etcdctl(["endpoint", "status", "-w", "json"])) as readonly Status[];
      expect(states.map((each) => each.Endpoint)).toEqual(servers.endpoints);
      expect(states.every((each) => each.Status.dbSize > 0)).toBe(true);
      expect(states.filter((each) => each.Status.leader === each.Status.header.member_id)).toHaveLength(1);
      expect(etcdctl(["member", "list"]).match(/, started, [abc], /g)).toHaveLength(3);
    });

    test("writes, reads, compares and deletes, at each member", () => {
      for (const endpoint of servers.endpoints) {
        const run = (words: readonly string[], input = ""): string => etcdctl(words, input, [endpoint]);
        expect(run(["put", `${name}/a`, "one"])).toBe("OK\n");
        expect(run(["get", `${name}/a`])).toBe(`${name}/a\none\n`);
        expect(run(["txn"], `value("${name}/a") = "one"\n\nput ${name}/b two\n\nput ${name}/b wrong\n\n`)).toBe(
          "SUCCESS\n\nOK\n",
        );
        expect(run(["get", `${name}/`, "--prefix", "--print-value-only"])).toBe("one\ntwo\n");
        expect(run(["del", `${name}/`, "--prefix"])).toBe("2\n");
      }
    });

    test("grants, inspects, renews and revokes leases, and finds equal history hashes", () => {
      const [, id = ""] = /^lease ([0-9a-f]{16}) granted with TTL\(100s\)/.exec(etcdctl(["lease", "grant", "100"])) ?? [];
      etcdctl(["put", `${name}/leased`, "x", `--lease=${id}`]);
      expect(etcdctl(["lease", "timetolive", id, "--keys"])).toMatch(/remaining\(9\ds\), attached keys\(\[.*\/leased\]\)/);
      expect(etcdctl(["lease", "keep-alive", "--once", id])).toMatch(/keepalived with TTL\(100\)/);
      expect(etcdctl(["lease", "list", "-w", "json"])).toContain("leases");
      expect(etcdctl(["lease", "revoke", id])).toMatch(/revoked/);
      expect(etcdctl(["get", `${name}/leased`])).toBe("");
      // A linearizable read: each has all that was written.
      for (const endpoint of servers.endpoints) etcdctl(["get", "a"], "", [endpoint]);
      const hashes = JSON.parse(etcdctl(["endpoint", "hashkv", "-w", "json"])) as readonly {
        readonly HashKV: { readonly hash: number };
      }[];
      expect(hashes).toHaveLength(3);
      expect(new Set(hashes.map(({ HashKV }) => HashKV.hash)).size).toBe(1);
    });

    test("compacts, defragments and moves the leader", async () => {
      const [{ Status: status } = { Status: { leader: 0 } }] = JSON.parse(
        etcdctl(["endpoint", "status", "-w", "json"]),
      ) as readonly Status[];
      expect(status.leader).not.toBe(0);
      const revision = /"revision":(\d+)/.exec(etcdctl(["get", "none", "-w", "json"]))?.[1] ?? "";
      expect(etcdctl(["compact", revision])).toBe(`compacted revision ${revision}\n`);
      expect(etcdctl(["defrag"]).match(/Finished defragmenting/g)).toHaveLength(3);
      const leader = await servers.waitForLeader();
      const next = servers.names.find((each) => each !== leader) ?? "a";
      const line = etcdctl(["member", "list"])
        .split("\n")
        .find((each) => each.includes(`, started, ${next}, `));
      expect(etcdctl(["move-leader", line?.split(",")[0] ?? ""])).toMatch(/^Leadership transferred/);
      await servers.settled(servers.names);
    });
  });
});
