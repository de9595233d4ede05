/** Command-line parsing, and the one-line error for each kind of invalid input. */
import { resolve } from "node:path";
import { invalidValue } from "@quorate/raft/internal";
import { DiskError, RaftError } from "@quorate/raft/runtime";
import { describe, expect, it } from "vitest";
import type { Wording } from "../../../raft/src/runtime/api/structured-error.js";
import type { DevPlan } from "../../src/cli/dev/plan.js";
import { CommandFailure } from "../../src/cli/failure.js";
import type { KvSettings } from "../../src/cli/kv/settings.js";
import type { HoldSettings } from "../../src/cli/locks/hold/settings.js";
import type { MemberSettings } from "../../src/cli/member/settings.js";
import type { OfflineCommand } from "../../src/cli/offline/commands.js";
import { run } from "../../src/cli/program.js";
import type { ServeSettings } from "../../src/cli/serve/options.js";
import type { SimulateSettings } from "../../src/cli/simulate/settings.js";
import type { StatusSettings } from "../../src/cli/status/run.js";
import type { WatchSettings } from "../../src/cli/watch/commands.js";
import { NO_ACTIONS } from "./no-actions.js";

interface Said {
  code: number;
  out: string;
  error: string;
  served: { settings: ServeSettings; jsonStatus: boolean }[];
  planned: DevPlan[];
  asked: StatusSettings[];
  members: MemberSettings[];
  simulated: SimulateSettings[];
  offline: OfflineCommand[];
  kv: KvSettings[];
  watched: WatchSettings[];
  held: HoldSettings[];
}

async function say(words: readonly string[], serveThrows?: unknown): Promise<Said> {
  const result: Said = {
    code: -1,
    out: "",
    error: "",
    served: [],
    planned: [],
    asked: [],
    members: [],
    simulated: [],
    offline: [],
    kv: [],
    watched: [],
    held: [],
  };
  result.code = await run(
    words,
    {
      ...NO_ACTIONS,
      serve: async (settings, jsonStatus) => {
        if (serveThrows !== undefined) throw serveThrows as Error;
        result.served.push({ settings, jsonStatus });
        return 0;
      },
      dev: async (plan) => {
        result.planned.push(plan);
        return 0;
      },
      status: async (settings) => {
        result.asked.push(settings);
        return 1;
      },
      simulate: async (settings) => {
        result.simulated.push(settings);
        return 0;
      },
      member: async (settings) => {
        result.members.push(settings);
        return 0;
      },
      kv: async (settings) => {
        result.kv.push(settings);
        return 0;
      },
      watch: async (settings) => {
        result.watched.push(settings);
        return 0;
      },
      hold: async (settings) => {
        result.held.push(settings);
        return 0;
      },
      offline: async (command) => {
        result.offline.push(command);
        return 0;
      },
    },
    {
      out: (text) => {
        result.out += text;
      },
      error: (text) => {
        result.error += text;
      },
    },
  );
  return result;
}

const CLUSTER = "a=127.0.0.1:2380,b=127.0.0.1:22380,c=127.0.0.1:32380";
const SERVE = ["serve", "--name", "a", "--cluster", CLUSTER, "--data", "./a"];

describe("the commands", () => {
  it("recover --in-place asks a server at the default endpoint", async () => {
    const { offline } = await say(["recover", "data", "--in-place"]);
    expect(offline).toMatchObject([{ kind: "recoverInPlace", connection: { endpoints: ["127.0.0.1:2379"] } }]);
  });

  it("recover defaults to a sibling directory, a confirmation prompt and a generated token", async () => {
    const result = await say(["recover", "data/c/", "--name", "c", "--peer-address", "h:1"]);
    const cluster = { name: "c", address: "h:1", token: null };
    expect(result.offline).toEqual([
      { kind: "recover", directory: "data/c/", into: "data/c.recovered", cluster, dropAfter: null, yes: false },
    ]);
  });

  it("lock and lead run the command after --, with its own options", async () => {
    const endpoints = ["127.0.0.1:2379"];
    const lock = { kind: "lock", name: "backups", command: ["./backup.sh", "--full", "-x"], endpoints, ttlMs: 10_000 };
    expect((await say(["lock", "backups", "--", "./backup.sh", "--full", "-x"])).held).toEqual([
      { ...lock, timeoutMs: null, waitsForChildren: true },
    ]);
    expect((await say(["lock", "--timeout-ms", "0x1", "a", "--", "b"])).error).toContain('--timeout-ms is "0x1"');
    const lead = await say(["lead", "reports", "--ttl", "30", "--endpoints", "h:1,h:2", "--", "node", "reports.js"]);
    expect(lead.held).toMatchObject([
      { kind: "lead", command: ["node", "reports.js"], ttlMs: 30_000, endpoints: ["h:1", "h:2"] },
    ]);
    for (const [words, complaint] of [
      [["lock", "backups"], "missing required argument 'command'"],
      [["lock", "", "--", "true"], "the name is empty"],
      [["lead", "reports", "--ttl", "1", "--", "true"], '--ttl is "1": it must be a whole number from 2 to 86400'],
    ] as const) {
      const result = await say(words);
      expect([result.code, result.held, result.error]).toEqual([2, [], expect.stringContaining(complaint)]);
    }
  });

  it("watch accepts the same ranges as get", async () => {
    expect((await say(["watch", "config/", "--prefix", "--rev", "7", "--json"])).watched).toEqual([
      {
        endpoints: ["127.0.0.1:2379"],
        range: { key: Buffer.from("config/"), rangeEnd: Uint8Array.from(Buffer.from("config0")) },
        startRevision: 7,
        json: true,
      },
    ]);
    expect(await say(["watch", "a", "b", "--prefix"])).toMatchObject({ code: 2, watched: [] });
  });

  it("the help mentions Raft, and puts every command into a group", async () => {
    const { out } = await say(["--help"]);
    expect(out).toMatch(/Raft clusters.*\nOperate a cluster:\n {2}status/s);
    expect(out).not.toContain("Commands:");
  });

  it("every help text fits into 80 columns", async () => {
    const seen: string[] = [];
    const visit = async (path: readonly string[]): Promise<void> => {
      const { out } = await say([...path, "--help"]);
      seen.push(path.join(" "));
      expect(out.split("\n").filter((line) => line.length > 80)).toEqual([]);
      const section = path.length === 0 ? /\nRun a cluster:\n(.*?)\nExamples:/s : /\nCommands:\n(.*?)(\n\n|$)/s;
      const [, commands = ""] = section.exec(out) ?? [];
      for (const [, name = ""] of commands.matchAll(/^ {2}([a-z-]+)/gm)) if (name !== "help") await visit([...path, name]);
    };
    await visit([]);
    expect(seen).toEqual(expect.arrayContaining(["", "serve", "get", "member add", "log verify"]));
  });

  it.each([
    [["help"], ["--help"]],
    [
      ["help", "serve"],
      ["serve", "--help"],
    ],
    [
      ["help", "member"],
      ["member", "--help"],
    ],
    [
      ["help", "member", "add"],
      ["member", "add", "--help"],
    ],
    [
      ["member", "help", "add"],
      ["member", "add", "--help"],
    ],
  ])("%j is the same as %j", async (words, option) => {
    const help = await say(words);
    expect(help).toMatchObject({ code: 0, error: "" });
    expect(help.out).toBe((await say(option)).out);
  });

  it("the help lists every command, and each command's help lists its options", async () => {
    const help = await say(["--help"]);
    expect(help.code).toBe(0);
    expect(help.error).toBe("");
    for (const word of ["serve", "dev", "status", "member", "simulate", "Examples:"]) expect(help.out).toContain(word);
    const serveHelp = await say(["serve", "--help"]);
    expect(serveHelp.code).toBe(0);
    for (const option of [
      "--name",
      "--cluster",
      "--data",
      "--client-listen",
      "--peer-listen",
      "--peer-address",
      "--join",
      "removed from its cluster",
      "quorate serve --name a --data ./a --cluster a=127.0.0.1:2380",
      "--advertise-client",
      "--cluster-token",
      "--heartbeat-ms",
      "--election-ms",
      "--snapshot-entries",
      "--segment-bytes",
      "--json-status",
    ]) {
      expect(serveHelp.out).toContain(option);
    }
  });

  it("simulate accepts a number of seeds, a single seed or a duration", async () => {
    const plain = await say(["simulate", "--jobs", "2", "--first-seed", "7"]);
    expect(plain.simulated).toMatchObject([{ seeds: 100, minutes: null, firstSeed: 7, nodes: null, jobs: 2, coverage: false }]);
    const one = await say(["simulate", "--seed", "42", "--nodes", "5"]);
    expect(one.simulated).toMatchObject([{ seeds: 1, firstSeed: 42, nodes: 5 }]);
    const long = await say(["simulate", "--minutes", "60", "--coverage"]);
    expect(long.simulated).toMatchObject([{ seeds: null, minutes: 60, coverage: true }]);
    expect(long.simulated[0]?.firstSeed).toBeGreaterThan(0);
  });

  it.each([
    [["--seed", "1", "--minutes", "2"], /--seed runs a single seed: omit/],
    [["--nodes", "8"], /--nodes is "8": it must be a whole number from 1 to 7/],
    [["--seeds", "none"], /--seeds is "none"/],
    [["--workload", "queues"], /--workload is "queues": it must be one of/],
    [["--jobs", "0"], /--jobs is "0"/],
  ])("simulate %j is rejected", async (words, sentence) => {
    const result = await say(["simulate", ...words]);
    expect(result).toMatchObject({ code: 2, simulated: [] });
    expect(result.error).toMatch(sentence);
  });

  it("--version prints only the version", async () => {
    const result = await say(["--version"]);
    expect(result).toMatchObject({ code: 0, error: "" });
    expect(result.out).toMatch(/^\d+\.\d+\.\d+\n$/);
  });

  it("serve leaves omitted options to the server's defaults", async () => {
    const { code, served } = await say(SERVE);
    expect(code).toBe(0);
    expect(served).toEqual([
      {
        jsonStatus: false,
        settings: {
          name: "a",
          cluster: [
            { name: "a", address: "127.0.0.1:2380" },
            { name: "b", address: "127.0.0.1:22380" },
            { name: "c", address: "127.0.0.1:32380" },
          ],
          directory: "./a",
          listenClient: "127.0.0.1:2379",
          advertiseClient: "http://127.0.0.1:2379",
        },
      },
    ]);
  });

  it("serve passes every option on", async () => {
    const addresses = "--client-listen 0.0.0.0:1 --advertise-client http://h:1/ --peer-listen [::1]:9 --cluster-token t";
    const numbers = "--heartbeat-ms 50 --election-ms 500 --snapshot-entries 10 --snapshot-bytes 2048 --trailing-entries 0";
    const { code, served } = await say([...SERVE, ...`${addresses} ${numbers} --segment-bytes 65536 --json-status`.split(" ")]);
    expect(code).toBe(0);
    expect(served[0]).toMatchObject({
      jsonStatus: true,
      settings: {
        listenClient: "0.0.0.0:1",
        advertiseClient: "http://h:1",
        listenPeer: "[::1]:9",
        clusterToken: "t",
        heartbeatIntervalMs: 50,
        electionTimeoutMs: 500,
        snapshotLogEntries: 10,
        snapshotLogBytes: 2048,
        trailingEntries: 0,
        segmentBytes: 65_536,
      },
    });
  });

  it("serve accepts etcd's names for the certificate flags", async () => {
    const clients = ["--cert-file", "a.crt", "--key-file", "a.key"];
    const peers = ["--peer-cert-file", "p.crt", "--peer-key-file", "p.key", "--peer-trusted-ca-file", "p.ca"];
    const as = { certFile: "a.crt", keyFile: "a.key" };
    const both = await say([
      ...SERVE,
      ...clients,
      ...peers,
      "--trusted-ca-file",
      "ca.crt",
      "--client-cert-auth",
      "--peer-client-cert-auth",
    ]);
    expect(both.served[0]?.settings).toMatchObject({
      advertiseClient: "https://127.0.0.1:2379",
      clientTls: { ...as, trustedCaFile: "ca.crt" },
      peerTls: { certFile: "p.crt", keyFile: "p.key", trustedCaFile: "p.ca" },
    });
    expect((await say([...SERVE, ...clients, "--tls-optional"])).served[0]?.settings.clientTls).toEqual({
      ...as,
      optional: true,
    });
    for (const [words, sentence] of [
      [[...clients, "--client-cert-auth"], "--client-cert-auth needs --trusted-ca-file"],
      [["--peer-client-cert-auth"], "--peer-client-cert-auth needs --peer-cert-file"],
      [["--tls-optional"], "--tls-optional needs certificates"],
    ] as const)
      expect(await say([...SERVE, ...words])).toMatchObject({ code: 2, served: [], error: expect.stringContaining(sentence) });
  });

  it("client commands accept a CA and a certificate, and then use TLS", async () => {
    const shown = ["--cacert", "ca.crt", "--cert", "c.crt", "--key", "c.key"];
    const tls = { trustedCaFile: "ca.crt", certFile: "c.crt", keyFile: "c.key" };
    const reached = { endpoints: ["https://h:1", "https://h:2"], tls };
    const to = [...shown, "--endpoints", "h:1,https://h:2/"];
    expect((await say(["status", ...to])).asked).toEqual([{ ...reached, timeoutMs: 3000, json: false }]);
    expect((await say(["get", "a", ...to])).kv).toMatchObject([reached]);
    expect((await say(["alarm", "list", ...to])).kv).toMatchObject([reached]);
    expect((await say(["watch", "a", ...to])).watched).toMatchObject([reached]);
    expect((await say(["lock", "a", ...to, "--", "true"])).held).toMatchObject([reached]);
    expect((await say(["member", "list", ...to])).members).toMatchObject([reached]);
    expect((await say(["backup", "h:1", "file", ...shown])).offline).toMatchObject([{ source: "h:1", tls }]);
    expect((await say(["get", "a", "--endpoints", "https://h:1"])).kv[0]).toMatchObject({ endpoints: ["https://h:1"] });
  });

  it("serve accepts a joining node, and an initial member that returns with an empty disk or a new address", async () => {
    const joins = await say([...SERVE, "--name", "d", "--join", "--peer-address", "10.0.0.4:2380"]);
    expect(joins.served[0]?.settings).toMatchObject({ name: "d", join: true, peerAddress: "10.0.0.4:2380" });
    expect((await say([...SERVE, "--join"])).served[0]?.settings).toMatchObject({ name: "a", join: true });
    const moved = await say([...SERVE, "--peer-address", "10.0.0.4:2380"]);
    expect(moved.served[0]?.settings).toMatchObject({ name: "a", peerAddress: "10.0.0.4:2380" });
    expect(moved.served[0]?.settings).not.toHaveProperty("join");
  });

  it("dev defaults to three nodes on the ports of etcd's own example", async () => {
    const { planned } = await say(["dev", "--data", "/tmp/x"]);
    expect(planned[0]?.nodes).toEqual([
      { name: "a", clientAddress: "127.0.0.1:2379", peerAddress: "127.0.0.1:2380", directory: resolve("/tmp/x/a") },
      { name: "b", clientAddress: "127.0.0.1:22379", peerAddress: "127.0.0.1:22380", directory: resolve("/tmp/x/b") },
      { name: "c", clientAddress: "127.0.0.1:32379", peerAddress: "127.0.0.1:32380", directory: resolve("/tmp/x/c") },
    ]);
  });

  it("dev finds valid ports for five nodes at the highest base port", async () => {
    const { planned } = await say(["dev", "--nodes", "5", "--base-client-port", "15535", "--base-peer-port", "15534"]);
    expect(planned[0]?.nodes.map(({ clientAddress }) => clientAddress).at(-1)).toBe("127.0.0.1:65535");
  });

  it("dev uses adjacent ports if the base port is too high for the usual spacing", async () => {
    const { planned } = await say(["dev", "--base-client-port", "42379", "--base-peer-port", "42380"]);
    const ports = planned[0]?.nodes.map((each) => [each.clientAddress, each.peerAddress]);
    expect(ports).toEqual([42379, 42389, 42399].map((port) => [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`]));
  });

  it("status accepts endpoints with and without http://, and passes on the exit code", async () => {
    const { code, asked } = await say(["status", "--endpoints", "127.0.0.1:2379,http://localhost:22379/", "--timeout-ms", "5"]);
    expect(code).toBe(1);
    expect(asked).toEqual([{ endpoints: ["127.0.0.1:2379", "localhost:22379"], timeoutMs: 5, json: false }]);
  });
});

describe("parsing member commands", () => {
  const asked = async (...words: string[]) => (await say(["member", ...words])).members[0];

  it.each([
    [["list"], null],
    [["add", "h:1"], { kind: "add", members: [{ address: "h:1" }], learner: false }],
    [["add", "h:1", "--name", "d", "--learner"], { kind: "add", members: [{ address: "h:1", name: "d" }], learner: true }],
    [["remove", "a", "b"], { kind: "remove", names: ["a", "b"] }],
    [
      ["replace", "--remove", "a, b", "--add", "h:1,d=[::1]:2"],
      { kind: "replace", remove: ["a", "b"], add: [{ address: "h:1" }, { address: "[::1]:2", name: "d" }] },
    ],
    [["promote", "d"], { kind: "promote", names: ["d"] }],
    [["demote", "a"], { kind: "demote", names: ["a"] }],
    [["cancel"], { kind: "cancel" }],
    [["wait"], { kind: "wait" }],
  ])("%j", async (words, change) => {
    expect(await asked(...words)).toEqual({
      endpoints: ["127.0.0.1:2379"],
      timeoutMs: change === null ? 3000 : 60_000,
      change,
    });
  });

  it("reads the endpoints and the timeout", async () => {
    expect(await asked("wait", "--endpoints", "h:1,http://h:2", "--timeout-ms", "5")).toMatchObject({
      endpoints: ["h:1", "h:2"],
      timeoutMs: 5,
    });
  });
});

describe("invalid input gives a one-line error and exit code 2, and runs nothing", () => {
  const without = (option: string): string[] => {
    const at = SERVE.indexOf(option);
    return [...SERVE.slice(0, at), ...SERVE.slice(at + 2)];
  };
  it.each([
    [["srve"], "unknown command 'srve' (did you mean serve?); see quorate --help"],
    [["nonsense"], "unknown command 'nonsense'; see quorate --help"],
    [["dev", "--node", "3"], "unknown option '--node' (did you mean --nodes?); see quorate dev --help"],
    [["--nonsense"], "unknown option '--nonsense'; see quorate --help"],
    [["dev", "here"], "too many arguments for 'dev', expected 0 arguments but got 1: here; see quorate dev --help"],
    [without("--name"), "required option '--name <name>' not specified, unless you pass --discover; see quorate serve --help"],
    [without("--data"), "required option '--data <directory>' not specified; see quorate serve --help"],
    [[...SERVE, "--cluster"], "option '--cluster <members>' argument missing; see quorate serve --help"],
    [
      [...SERVE, "--name", "d"],
      '--name is "d", which is not in --cluster (a, b, c): use one of these names, or pass --join and --peer-address host:port to join a running cluster',
    ],
    [
      [...SERVE, "--name", "d", "--join"],
      '--join is given, and --name "d" is not in --cluster (a, b, c): pass --peer-address host:port, the address at which peers reach this node',
    ],
    [
      [...SERVE, "--name", "d", "--peer-address", "127.0.0.1:4"],
      '--name is "d", which is not in --cluster (a, b, c): use one of these names, or pass --join and --peer-address host:port to join a running cluster',
    ],
    [
      [...SERVE, "--peer-address", "d"],
      '--peer-address is "d": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [
      [...SERVE, "--cluster", "a=127.0.0.1"],
      '--cluster contains "a=127.0.0.1": write each member as name=host:port, with a port from 1 to 65535, separated by commas, like a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380',
    ],
    [
      [...SERVE, "--cluster", "a=tcp://127.0.0.1:2380"],
      '--cluster contains "a=tcp://127.0.0.1:2380": write each member as name=host:port, with a port from 1 to 65535, separated by commas, like a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380',
    ],
    [[...SERVE, "--cluster", "a=h:1,a=h:2"], '--cluster contains the name "a" twice: it must be unique'],
    [[...SERVE, "--cluster", "a=h:1,b=h:1"], '--cluster contains the address "h:1" twice: it must be unique'],
    [
      [...SERVE, "--client-listen", "2379"],
      '--client-listen is "2379": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [
      [...SERVE, "--client-listen", "h:65536"],
      '--client-listen is "h:65536": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [
      [...SERVE, "--client-listen", "0.0.0.0:2379"],
      '--client-listen is "0.0.0.0:2379", which is a wildcard address: set --advertise-client to a URL that clients can connect to, such as http://10.0.0.1:2379',
    ],
    [
      [...SERVE, "--peer-listen", "h:0"],
      '--peer-listen is "h:0": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [
      [...SERVE, "--advertise-client", "h:2379"],
      '--advertise-client is "h:2379": write it as a URL with a port and no path, like http://10.0.0.1:2379',
    ],
    [[...SERVE, "--data", ""], "--data is empty: specify this node's data directory"],
    [[...SERVE, "--heartbeat-ms", "fast"], '--heartbeat-ms is "fast": it must be a whole number from 5 to 60000'],
    [[...SERVE, "--segment-bytes", "1e6"], '--segment-bytes is "1e6": it must be a whole number from 65536 to 1073741824'],
    [["dev", "--nodes", "0"], '--nodes is "0": it must be a whole number from 1 to 5'],
    [["dev", "--nodes", "6"], '--nodes is "6": it must be a whole number from 1 to 5'],
    [["dev", "--base-client-port", "65500"], '--base-client-port is "65500": it must be a whole number from 1 to 65495'],
    [
      ["dev", "--base-client-port", "12380"],
      "--base-client-port is 12380 and --base-peer-port is 2380: port 32380 would be used twice; choose consecutive ports, such as 12380 and 12381",
    ],
    [
      ["status", "--endpoints", "nowhere"],
      '--endpoints is "nowhere": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [
      ["status", "--endpoints", "https://h"],
      '--endpoints is "h": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [["log", "inspect", "./a", "--from", "0"], '--from is "0": it must be a whole number of at least 1'],
    [["log", "inspect", "./a", "--from", "9", "--to", "3"], "--from is 9 and --to is 3: --from must not be greater than --to"],
    [["backup", "./a"], "the file argument is missing: specify the path of the backup to create"],
    [
      ["restore", "f", "--name", "a", "--cluster", CLUSTER, "--data", "./a"],
      `--cluster is "${CLUSTER}": it must list only the member a (--name); add the others with quorate member add once the cluster is running`,
    ],
    [
      ["recover", "./a", "--name", "a", "--peer-address", "h"],
      '--peer-address is "h": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [
      ["recover", "./a", "--name", "a", "--peer-address", "h:1", "--drop-after", "x"],
      '--drop-after is "x": it must be a whole number of at least 0',
    ],
    [
      ["member", "add", "d"],
      'the member\'s address is "d": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [["member", "add"], "missing required argument 'host:port'; see quorate member add --help"],
    [["member", "remove"], "missing required argument 'name'; see quorate member remove --help"],
    [["member", "remove", ""], 'a name is "": a member name must be 1 to 64 bytes long, not 0'],
    [
      ["member", "replace", "--add", "h:1"],
      "required option '--remove <names>' not specified; see quorate member replace --help",
    ],
    [
      ["member", "replace", "--remove", "a"],
      "required option '--add <members>' not specified, unless you pass --all-groups; see quorate member replace --help",
    ],
    [
      ["member", "replace", "--remove", "a", "--add", "d=h"],
      '--add is "h": write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379',
    ],
    [["member", "lst"], "unknown command 'lst' (did you mean list?); see quorate member --help"],
    [
      ["help", "srve"],
      "unknown command 'srve': the commands are dev, serve, etcd, status, member, group, purge, console, log, backup, restore, recover, import, export, get, put, del, txn, compact, alarm, watch, lock, lead, jobs, locks, unlock, user, role, auth, reset-password, playground, simulate, check, help; see quorate --help",
    ],
    [
      ["help", "member", "lst"],
      "unknown command 'lst': the commands are list, add, remove, replace, retire, promote, demote, cancel, wait, help; see quorate member --help",
    ],
    [
      ["member", "help", "lst"],
      "unknown command 'lst': the commands are list, add, remove, replace, retire, promote, demote, cancel, wait, help; see quorate member --help",
    ],
    [["help", "serve", "now"], "unknown command 'now': it has no commands; see quorate serve --help"],
    [["member", "wait", "--timeout-ms", "soon"], '--timeout-ms is "soon": it must be a whole number from 1 to 86400000'],
    [["status", "--timeout-ms", "0"], '--timeout-ms is "0": it must be a whole number from 1 to 600000'],
  ])("%j", async (words, sentence) => {
    const result = await say(words);
    expect(result).toEqual({
      code: 2,
      out: "",
      kv: [],
      watched: [],
      held: [],
      error: `quorate: ${sentence}\n`,
      served: [],
      planned: [],
      asked: [],
      members: [],
      simulated: [],
      offline: [],
    });
  });

  it("a missing command prints the help on standard error", async () => {
    const result = await say([]);
    expect(result).toMatchObject({ code: 2, out: "" });
    expect(result.error).toContain("Usage: quorate");
  });

  it("a long value is truncated in the error", async () => {
    expect((await say([...SERVE, "--client-listen", "x".repeat(10_000)])).error.length).toBeLessThan(200);
  });
});

describe("errors from commands", () => {
  const below = (code: "dataDirectory" | "address", message: string | Wording, cause?: Error): Error =>
    new RaftError(code, message, { outcome: "not-executed", retry: "never", cause });
  const fromDisk = (...parts: ConstructorParameters<typeof DiskError>): Error =>
    below("dataDirectory", new DiskError(...parts).message, new DiskError(...parts));
  const system = (fields: Readonly<Record<string, unknown>>): Error =>
    Object.assign(new Error("raw text"), { syscall: "x" }, fields);

  it.each([
    [
      "an out-of-range option is reported under its flag name",
      invalidValue(
        "heartbeatIntervalMs",
        900,
        (name) => `it must be at most half of ${name("electionTimeoutMs")} (1000), or one late heartbeat starts an election`,
      ),
      2,
      "--heartbeat-ms is 900: it must be at most half of --election-ms (1000), or one late heartbeat starts an election",
    ],
    [
      "a data directory that can't be used",
      below("dataDirectory", "the directory /x belongs to node b:\n start it as b"),
      1,
      "the directory /x belongs to node b:\\u000a start it as b",
    ],
    [
      "a field in a remedy is reported under its flag name",
      below("address", (name) => `clients can't be served at h:1: choose another address with ${name("listenClient")}`),
      1,
      "clients can't be served at h:1: choose another address with --client-listen",
    ],
    [
      "a path that resembles an option stays as it is",
      below("dataDirectory", "/data/clusterToken belongs to node b"),
      1,
      "/data/clusterToken belongs to node b",
    ],
    [
      "a disk error is reported without system call names and error codes",
      fromDisk("EEXIST", "lock", "/x y/a", "another process uses this data directory: stop it first"),
      1,
      "/x y/a: another process uses this data directory: stop it first",
    ],
    [
      "a path that does not exist",
      fromDisk("ENOENT", "list", "/x", "there is no such file or directory"),
      1,
      "/x: there is no such file or directory: check the path",
    ],
    [
      "a port in use",
      system({ code: "EADDRINUSE", address: "127.0.0.1", port: 2379 }),
      1,
      "the address 127.0.0.1:2379 is in use: stop the program that listens there, or choose another port",
    ],
    [
      "an unwritable directory",
      system({ code: "EACCES", path: "/root/x" }),
      1,
      "permission denied for /root/x: choose another path or port, or change its permissions",
    ],
    ["a failure that the command explains itself", new CommandFailure("it is so"), 1, "it is so"],
  ])("%s", async (_, thrown, code, sentence) => {
    expect(await say(SERVE, thrown)).toMatchObject({ code, out: "", error: `quorate: ${sentence}\n` });
  });

  it("an unexpected error is rethrown unchanged", async () => {
    await expect(say(SERVE, new TypeError("a mistake of ours"))).rejects.toThrow("a mistake of ours");
  });
});
