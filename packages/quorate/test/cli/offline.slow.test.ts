/** Runs the built offline commands on the data directories of real servers that have stopped. */
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { restoreDirectory } from "@quorate/raft";
import { type Child, CLI, freePorts, Processes, until } from "@quorate/test-support";
import { Etcd3 } from "etcd3";
import { connect } from "quorate";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { KvMachine } from "../../src/store/index.js";

const NAMES = ["a", "b", "c"] as const;
const KEYS = 60;

let processes: Processes;
let folder: string;
let ports: readonly number[];
/** The writes that the cluster acknowledged to the `etcd3` client. */
const acknowledged = new Map<string, string>();

const path = (name: string): string => join(folder, name);

interface Outcome {
  readonly code: number | null;
  readonly out: string;
  readonly errors: string;
}

async function quorate(...words: readonly string[]): Promise<Outcome> {
  const child = processes.node(`quorate ${words[0]}`, CLI, words);
  // Nobody is at a terminal.
  const { code } = await child.ended;
  return { code, out: child.lines.join("\n"), errors: child.errors };
}

function serve(name: string, data: string, clientPort: number, words: readonly string[]): Child {
  return processes.node(name, CLI, [
    "serve",
    "--name",
    name,
    "--data",
    data,
    "--client-listen",
    `127.0.0.1:${clientPort}`,
    "--snapshot-entries",
    "25",
    "--trailing-entries",
    "5",
    "--segment-bytes",
    "65536",
    ...words,
  ]);
}

async function stop(child: Child, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
  child.kill(signal);
  await child.ended;
}

async function everything(port: number): Promise<ReadonlyMap<string, string>> {
  const client = new Etcd3({ hosts: `http://127.0.0.1:${port}`, defaultCallOptions: () => ({ deadline: Date.now() + 10_000 }) });
  try {
    const found = new Map<string, string>();
    await until(
      async () => {
        try {
          for (const [key, value] of Object.entries(await client.getAll().prefix("k").strings())) found.set(key, value);
          return true;
        } catch {
          return false;
        }
      },
      () => "a read to be answered",
    );
    return found;
  } finally {
    client.close();
  }
}

/** The arguments after `quorate serve` in a command's output. */
function startWords(out: string): readonly string[] {
  const line = out.split("\n").find((each) => each.startsWith("  quorate serve --name")) ?? "";
  return line.trim().split(" ").slice(2);
}

beforeAll(async () => {
  processes = new Processes();
  folder = processes.folder();
  ports = await freePorts(12);
  const cluster = NAMES.map((name, index) => `${name}=127.0.0.1:${ports[index]}`).join(",");
  const children = NAMES.map((name, index) => serve(name, path(name), ports[3 + index] ?? 0, ["--cluster", cluster]));
  const client = new Etcd3({ hosts: NAMES.map((_, index) => `http://127.0.0.1:${ports[3 + index]}`) });
  for (let key = 0; key < KEYS; key += 1) {
    const value = `value ${key}`;
    await until(
      () =>
        client
          .put(`k${key}`)
          .value(value)
          .then(
            () => true,
            () => false,
          ),
      () => "a write to be acknowledged",
    );
    acknowledged.set(`k${key}`, value);
  }
  client.close();
  for (const child of children) await stop(child);
}, 120_000);

afterAll(() => processes.endAll());

const expected = (): ReadonlyMap<string, string> => acknowledged;

describe("log", () => {
  it("verify reports an intact directory in one line, and inspect shows its contents", async () => {
    const verified = await quorate("log", "verify", path("a"));
    expect(verified).toMatchObject({ code: 0, errors: "" });
    expect(verified.out).toMatch(/a: intact \(\d+ entries, the last \d+ of term \d+; known to be committed up to \d+\)$/);
    const { code, out } = await quorate("log", "inspect", path("a"), "--from", "1");
    expect(code).toBe(0);
    expect(out).toMatch(/^name {13}a$/m);
    expect(out).toMatch(/^configuration {4}0: voters a, b, c$/m);
    expect(out).toMatch(/^snapshot .*: up to \d+ of term \d+, \d+ bytes, intact$/m);
    expect(out).toMatch(/command {7}put "k59" = "value 59"$/m);
    const json = JSON.parse((await quorate("log", "inspect", path("a"), "--json")).out) as { verdict: string; entries: object[] };
    expect([json.verdict, json.entries.length]).toEqual(["note", 20]);
    const facts = JSON.parse((await quorate("log", "verify", path("a"), "--json")).out) as object;
    expect(facts).toMatchObject({ verdict: "note", blocked: null, commitIndex: expect.any(Number) });
  });

  it("the directory of a running node is rejected", async () => {
    const child = serve("x", path("x"), ports[11] ?? 0, ["--cluster", `x=127.0.0.1:${ports[10]}`]);
    await until(
      () => existsSync(join(path("x"), "identity")),
      () => "it to start",
    );
    const { code, errors } = await quorate("log", "verify", path("x"));
    expect([code, errors]).toEqual([2, expect.stringMatching(/another process uses this data directory: stop it first/)]);
    await stop(child);
  });

  it("corruption is reported with its location and exit code 2, as is a missing directory", async () => {
    cpSync(path("b"), path("damaged"), { recursive: true, filter: (from) => !/\/lock\.|\.sock$/.test(from) });
    const segment =
      readdirSync(join(path("damaged"), "log"))
        .filter((name) => name.endsWith(".segment"))
        .at(-1) ?? "";
    const file = join(path("damaged"), "log", segment);
    const bytes = readFileSync(file);
    const at = bytes.indexOf("value 5");
    expect(at).toBeGreaterThan(0);
    bytes[at] = (bytes[at] ?? 0) ^ 1;
    writeFileSync(file, bytes);
    const { code, out } = await quorate("log", "verify", path("damaged"));
    expect(code).toBe(2);
    expect(out).toMatch(
      /^DAMAGE: log\/[0-9a-f]{16}\.segment at byte \d+: its content cannot be read; .*; lost: entry \d+ \(term \d+\)$/m,
    );
    expect(readFileSync(file).equals(bytes)).toBe(true);
    expect(await quorate("log", "verify", path("nowhere"))).toMatchObject({ code: 2 });
    expect(existsSync(path("nowhere"))).toBe(false);
  });
});

it("the backup of a crashed member of several fails until the operator chooses what to do with its last writes", async () => {
  // The stored commit index of the member with the longest log lacks at least the last write.
  const outcomes = await Promise.all(NAMES.map((name) => quorate("backup", path(name), path(`undecided-${name}`))));
  const name = NAMES[outcomes.findIndex(({ code }) => code !== 0)] ?? "";
  const file = path(`undecided-${name}`);
  expect(outcomes.map(({ errors }) => errors).join()).toMatch(/acknowledged writes.*--uncommitted.*--committed-only/);
  expect(existsSync(file)).toBe(false);
  expect(await quorate("backup", path(name), file, "--committed-only", "--uncommitted")).toMatchObject({ code: 2 });
  expect((await quorate("backup", path(name), file, "--committed-only")).out).toMatch(/^omitted: entr/m);
});

describe("recover", () => {
  it("the last survivor of three continues with every acknowledged write, and rejects the old members", async () => {
    const asked = await quorate(
      "recover",
      path("c"),
      "--name",
      "c",
      "--peer-address",
      `127.0.0.1:${ports[2]}`,
      "--to",
      path("new"),
    );
    expect(asked).toMatchObject({ code: 2, errors: expect.stringMatching(/nothing was done: .*pass --yes/) });
    expect(existsSync(path("new"))).toBe(false);
    const done = await quorate(
      "recover",
      path("c"),
      "--name",
      "c",
      "--peer-address",
      `127.0.0.1:${ports[2]}`,
      "--to",
      path("new"),
      "--yes",
    );
    expect(done).toMatchObject({ code: 0, errors: "" });
    expect(done.out).toMatch(/^kept: .*up to entry \d+ of term \d+/m);
    expect(done.out).toMatch(/^may be lost: .*only the other members held/m);
    expect(done.out).toMatch(/^left behind: {2}a, b\./m);
    const [, , ...words] = startWords(done.out);
    const only = serve("c", path("new"), ports[6] ?? 0, words);
    expect(await everything(ports[6] ?? 0)).toEqual(expected());
    // The old directory of c does not start any more; an old member that comes back is a stranger.
    const cluster = NAMES.map((name, index) => `${name}=127.0.0.1:${ports[index]}`).join(",");
    const again = await quorate(
      "serve",
      "--name",
      "c",
      "--cluster",
      cluster,
      "--data",
      path("c"),
      "--client-listen",
      `127.0.0.1:${ports[7]}`,
    );
    expect(again).toMatchObject({ code: 1, errors: expect.stringMatching(/must not be started \(recovered: /) });
    const old = serve("a", path("a"), ports[3] ?? 0, ["--cluster", cluster]);
    await until(
      () => old.lines.some((line) => /another cluster/.test(line)) || only.lines.some((line) => /another cluster/.test(line)),
      () => `the old member to be refused: ${old.lines.join("\n")}`,
    );
    const client = new Etcd3({ hosts: `http://127.0.0.1:${ports[6]}` });
    await client.put("k-after").value("after");
    client.close();
    await stop(old);
    await stop(only);
  }, 120_000);
});

describe("backup and restore", () => {
  it("a backup of a stopped node is restored as a new cluster, which keeps its revision on request", async () => {
    const file = path("one.backup");
    const taken = await quorate("backup", path("b"), file, "--uncommitted");
    expect(taken).toMatchObject({ code: 0, errors: "" });
    expect(taken.out).toMatch(
      /one\.backup: intact, \d+ bytes: a snapshot up to \d+ \(\d+ bytes\) and \d+ entries, up to \d+ of term \d+; from b in cluster/,
    );
    expect(await quorate("backup", path("b"), file, "--committed-only")).toMatchObject({
      code: 1,
      errors: expect.stringMatching(/a backup never overwrites a file/),
    });
    const checked = await quorate("backup", "--check", file, "--json");
    expect(checked).toMatchObject({ code: 0, errors: "" });
    expect(JSON.parse(checked.out)).toMatchObject({ file, name: "b", clusterId: expect.stringMatching(/^[0-9a-f]{32}$/) });
    const target = path("restored");
    const words = ["restore", file, "--name", "r", "--cluster", `r=127.0.0.1:${ports[8]}`, "--data", target];
    const restored = await quorate(...words, "--bump-revision", "0");
    expect(restored).toMatchObject({ code: 0, errors: "" });
    expect(await quorate(...words)).toMatchObject({ code: 1, errors: expect.stringMatching(/is not empty/) });
    const [, , ...start] = startWords(restored.out);
    const server = serve("r", target, ports[9] ?? 0, start);
    expect(await everything(ports[9] ?? 0)).toEqual(expected());
    // Of the server that runs now: everything that it has acknowledged.
    const online = await quorate("backup", `127.0.0.1:${ports[9]}`, path("online.backup"));
    expect(online).toMatchObject({ code: 0, errors: "" });
    expect(online.out).toMatch(
      /online\.backup: intact, \d+ bytes: a snapshot up to (\d+) \(\d+ bytes\) and 0 entries, up to \1 of term/,
    );
    const endpoints = `127.0.0.1:${ports[11]},127.0.0.1:${ports[9]}`;
    expect(await quorate("backup", "--endpoints", endpoints, path("second.backup"))).toMatchObject({ code: 0, errors: "" });
    const again = path("restored-again");
    const one = `s=127.0.0.1:${ports[10]}`;
    const second = await quorate("restore", path("online.backup"), "--name", "s", "--cluster", one, "--data", again);
    const [, , ...secondStart] = startWords(second.out);
    const other = serve("s", again, ports[11] ?? 0, secondStart);
    expect(await everything(ports[11] ?? 0)).toEqual(expected());
    await stop(other);
    const silent = await quorate("backup", `127.0.0.1:${ports[11]}`, path("none.backup"));
    expect(silent).toMatchObject({ code: 1, errors: expect.stringMatching(/connection refused.*; no backup was written/) });
    expect(readdirSync(folder).filter((name) => name.startsWith("none"))).toEqual([]);
    const client = new Etcd3({ hosts: `http://127.0.0.1:${ports[9]}` });
    // One revision a write, from 1 on.
    expect(Number((await client.put("k-new").value("x")).header.revision)).toBe(KEYS + 2);
    client.close();
    await stop(server);
    const bytes = readFileSync(file);
    bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 1;
    writeFileSync(path("bad.backup"), bytes);
    const bad = await quorate(
      "restore",
      path("bad.backup"),
      "--name",
      "r",
      "--cluster",
      `r=127.0.0.1:${ports[8]}`,
      "--data",
      path("never"),
    );
    expect(bad).toMatchObject({ code: 1, errors: expect.stringMatching(/it is not an intact backup, and nothing was changed/) });
    expect(existsSync(path("never"))).toBe(false);
  }, 120_000);
});

describe("the revision of the new cluster", () => {
  /** Above 32 bits. */
  const BUMP = 2 ** 40;
  const BUMPED = KEYS + 1 + BUMP;
  const bump = (amount: number | string): string[] => ["--bump-revision", String(amount), "--mark-compacted"];
  const restore = (name: string, port: number, target: string, ...words: readonly string[]): Promise<Outcome> =>
    quorate(
      "restore",
      path("bump.backup"),
      "--name",
      name,
      "--cluster",
      `${name}=127.0.0.1:${port}`,
      "--data",
      path(target),
      ...words,
    );
  /** The directory of the old cluster that is sure to have every acknowledged write. */
  let longest = "";

  beforeAll(async () => {
    const ends = await Promise.all(
      NAMES.map(async (name) => {
        const { last } = JSON.parse((await quorate("log", "verify", path(name), "--json")).out) as { last: { index: number } };
        return { name, index: last.index };
      }),
    );
    longest = path(ends.sort((one, other) => other.index - one.index)[0]?.name ?? "");
    await quorate("backup", longest, path("bump.backup"), "--uncommitted");
  });

  /** The member has all keys, at their old revisions, and nothing else of the history. */
  async function expectBumped(port: number, revision: number): Promise<void> {
    expect(await everything(port)).toEqual(expected());
    const client = new Etcd3({ hosts: `http://127.0.0.1:${port}` });
    const { header, kvs } = await client.get("k0").exec();
    expect([Number(header.revision), kvs[0]?.mod_revision]).toEqual([revision, "2"]);
    await expect(
      client
        .get("k0")
        .revision(revision - 1)
        .string(),
    ).rejects.toThrow(/compacted/);
    client.close();
    await using store = connect({ endpoints: [`127.0.0.1:${port}`] });
    // A watcher of the old cluster that has seen writes which are now lost.
    const resumed = store.watch({ prefix: "k" }, { after: KEYS + 100 }).next();
    await expect(resumed).rejects.toMatchObject({ code: "compacted" });
  }

  it("restore: revisions only go forward, on the restored member and on one that joins", async () => {
    const [peer = 0, port = 0, otherPeer = 0, otherPort = 0] = await freePorts(4);
    const before = Date.now() * 1000;
    const restored = await restore("r", peer, "bumped", "--cluster-token", "bumped");
    expect(restored).toMatchObject({ code: 0, errors: "" });
    const raised = Number(new RegExp(`from ${KEYS + 1} to (\\d+);`).exec(restored.out)?.[1]);
    expect(raised).toBeGreaterThanOrEqual(before);
    expect(await quorate("log", "verify", path("bumped"))).toMatchObject({ code: 0 });
    const shared = ["--cluster", `r=127.0.0.1:${peer}`, "--cluster-token", "bumped"];
    const first = serve("r", path("bumped"), port, shared);
    await expectBumped(port, raised);

    // A member that was restored on its own, with another value, can't bring its data into the cluster.
    await restore("s", otherPeer, "bumped-less", ...bump(5), "--cluster-token", "bumped");
    const joining = [...shared, "--join", "--peer-address", `127.0.0.1:${otherPeer}`];
    const refused = serve("s", path("bumped-less"), otherPort, joining);
    expect([(await refused.ended).code, refused.errors]).toEqual([1, expect.stringMatching(/belongs to cluster/)]);

    const second = serve("s", path("joined"), otherPort, joining);
    const add = ["member", "add", `127.0.0.1:${otherPeer}`, "--endpoints", `127.0.0.1:${port}`];
    expect(await quorate(...add)).toMatchObject({ code: 1, errors: expect.stringMatching(/Restart r with .*--join.*--force/) });
    expect(await quorate(...add, "--force")).toMatchObject({ code: 0 });
    await expectBumped(otherPort, raised);
    {
      await using store = connect({ endpoints: [`127.0.0.1:${otherPort}`] });
      expect(await store.lock("lock", ({ token }) => Promise.resolve(token))).toBe(raised + 1);
      // One key now has revisions that are more than 2^50 apart.
      expect(await store.put("k0", "new")).toBe(raised + 3);
    }
    const response = await fetch(`http://127.0.0.1:${port}/v3/kv/range`, { method: "POST", body: `{"key":"${btoa("k0")}"}` });
    expect(await response.json()).toMatchObject({ kvs: [{ create_revision: "2", mod_revision: String(raised + 3) }] });
    const again = JSON.parse((await restore("r", 1, "bumped-again", "--json")).out) as { revisionBump: { to: number } };
    expect(again.revisionBump.to).toBeGreaterThan(raised + 3);
    await Promise.all([stop(first), stop(second)]);
  });

  it("restore: the same backup and flags give the same state", async () => {
    const states: Buffer[] = [];
    for (const target of ["same-1", "same-2"]) {
      const { out } = await restore("r", 1, target, ...bump(BUMP), "--json");
      expect(JSON.parse(out)).toMatchObject({ revisionBump: { from: KEYS + 1, to: BUMPED } });
      await quorate("backup", path(target), path(`${target}.backup`));
      const machine = new KvMachine();
      const rewrite = { stateMachine: () => machine, change: () => undefined };
      await restoreDirectory(
        path(`${target}.backup`),
        path(`${target}.copy`),
        { name: "x", address: "h:1", token: "x" },
        rewrite,
      );
      states.push(Buffer.concat([...machine.snapshot()]));
    }
    expect(states[0]?.length).toBeGreaterThan(1000);
    expect(states[0]).toEqual(states[1]);
  });

  it("recover: bumps the revision too, and a refused value leaves both directories untouched", async () => {
    const [peer = 0, port = 0] = await freePorts(2);
    const source = path("survivor");
    cpSync(longest, source, { recursive: true, filter: (from) => !/\/(lock\.|do-not-start)|\.sock$/.test(from) });
    const words = ["recover", source, "--name", "c", "--peer-address", `127.0.0.1:${peer}`, "--yes"];
    expect(await quorate(...words, ...bump(2 ** 52))).toMatchObject({
      code: 1,
      errors: expect.stringContaining(`the data is at revision ${KEYS + 1}, and the sum must not exceed`),
    });
    expect([existsSync(`${source}.recovered`), existsSync(join(source, "do-not-start"))]).toEqual([false, false]);
    const done = await quorate(...words, ...bump(BUMP));
    expect(done).toMatchObject({ code: 0, errors: "" });
    const [, , ...start] = startWords(done.out);
    const server = serve("c", `${source}.recovered`, port, start);
    await expectBumped(port, BUMPED);
    await stop(server);
  });

  it.each([
    [["--bump-revision", "5"], "--bump-revision requires --mark-compacted"],
    [["--mark-compacted"], "--mark-compacted requires a --bump-revision above 0"],
    [bump(0), "--mark-compacted requires a --bump-revision above 0"],
    [bump(-1), "it must be a whole number"],
    [bump(1.5), "it must be a whole number"],
    [bump("9007199254740993"), "it must be a whole number"],
  ])("%j is a usage error", async (words, message) => {
    expect(await restore("r", 1, "never", ...words)).toMatchObject({ code: 2, errors: expect.stringContaining(message) });
    expect(existsSync(path("never"))).toBe(false);
  });
});
