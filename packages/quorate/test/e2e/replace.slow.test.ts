/**
 * Replaces all five servers of a cluster under load, including the leader, one at a time and with the operator's command. Clients
 * keep writing through every running node. Afterward, every new node must have each acknowledged write at its reported revision,
 * and no write that was never requested. The old processes must have exited by themselves and logged the reason.
 *
 * The test reports the longest gap between acknowledged writes. ROUNDS sets how often all five servers are replaced (default 1).
 * With GAP=1, no gap may exceed two election timeouts. Only the long run checks this (`npm run suite -- members --rounds 3`),
 * because a machine that is busy with other tests can stall for longer than that.
 */
import { spawnSync } from "node:child_process";
import { CLI, freePorts, Processes, pause, present, until } from "@quorate/test-support";
import type { Etcd3 } from "etcd3";
import { afterEach, expect, test } from "vitest";
import { connect, wasNeverSent } from "./etcd.js";
import { Servers } from "./servers.js";

const ROUNDS = Number(process.env["ROUNDS"] ?? 1);
const NODES = 5;
const WRITERS = 10;
const WRITES_BETWEEN = 400;
/** The default of `quorate serve`, which this cluster runs with. */
const ELECTION_TIMEOUT_MS = 1000;
const WRITE_DEADLINE_MS = 10_000;
/** These flags make a new member need a snapshot and the entries after it. */
const WORDS = ["--snapshot-entries", "500", "--trailing-entries", "100", "--segment-bytes", "1048576"];

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

interface Acknowledged {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
  readonly atMs: number;
}

/** Clients that write one key after the other, each through one node until that fails it, then through the next. */
class Writers {
  readonly acknowledged: Acknowledged[] = [];
  /** Keys of all writes that may have happened. */
  readonly asked = new Map<string, string>();
  unknown = 0;
  readonly #endpoints: () => readonly string[];
  readonly #clients = new Map<string, Etcd3>();
  readonly #running: Promise<void>[];
  #stopped = false;

  constructor(endpoints: () => readonly string[]) {
    this.#endpoints = endpoints;
    this.#running = Array.from({ length: WRITERS }, (_, writer) => this.#run(writer));
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#running);
    for (const client of this.#clients.values()) client.close();
  }

  client(endpoint: string): Etcd3 {
    const known = this.#clients.get(endpoint) ?? connect([endpoint], WRITE_DEADLINE_MS);
    this.#clients.set(endpoint, known);
    return known;
  }

  async #run(writer: number): Promise<void> {
    let index = writer;
    for (let number = 0; !this.#stopped; number += 1) {
      const endpoints = this.#endpoints();
      const key = `writer-${String(writer).padStart(2, "0")}/${String(number).padStart(7, "0")}`;
      const value = `${key} ${"x".repeat(200)}`;
      this.asked.set(key, value);
      try {
        const { header } = await this.client(endpoints[index % endpoints.length] ?? "")
          .put(key)
          .value(value)
          .exec();
        this.acknowledged.push({ key, value, revision: Number(header.revision), atMs: performance.now() });
      } catch (error) {
        if (wasNeverSent(error)) this.asked.delete(key);
        else this.unknown += 1;
        index += 1;
        await pause(10);
      }
    }
  }
}

/** The command in a process of its own, as a person runs it; returns what it printed. */
async function member(words: readonly string[], endpoints: readonly string[], servers: Servers): Promise<string> {
  const child = processes.node("member", CLI, ["member", ...words, "--endpoints", endpoints.join(","), "--timeout-ms", "120000"]);
  const lines: string[] = [];
  child.onLine((line) => lines.push(line));
  const { code } = await child.ended;
  if (code !== 0) throw new Error(`quorate member ${words.join(" ")} ended with ${code}: ${child.errors}\n${servers.describe()}`);
  return lines.join("\n");
}

/** The longest time in which nothing was acknowledged, and when it began. */
function longestGap(acknowledged: readonly Acknowledged[]): { readonly gapMs: number; readonly fromMs: number } {
  let longest = { gapMs: 0, fromMs: 0 };
  for (const [index, { atMs }] of acknowledged.entries()) {
    const before = acknowledged[index - 1]?.atMs ?? atMs;
    if (atMs - before > longest.gapMs) longest = { gapMs: atMs - before, fromMs: before };
  }
  return longest;
}

async function verdict(writers: Writers, client: Etcd3): Promise<string[]> {
  const wrong: string[] = [];
  const kept = new Map<string, { readonly value: string; readonly revision: number }>();
  for (let writer = 0; writer < WRITERS; writer += 1) {
    const { kvs } = await client
      .getAll()
      .prefix(`writer-${String(writer).padStart(2, "0")}/`)
      .exec();
    let last = 0;
    for (const { key, value, mod_revision, version } of kvs) {
      const revision = Number(mod_revision);
      kept.set(key.toString(), { value: value.toString(), revision });
      if (writers.asked.get(key.toString()) !== value.toString()) wrong.push(`${key.toString()} holds what nobody wrote there`);
      if (Number(version) !== 1) wrong.push(`${key.toString()} was written ${version} times`);
      // Each writer waits for its answer before it writes the next key. A write of unknown outcome may come late.
      if (revision < last) wrong.push(`${key.toString()} came before the key that was written before it`);
      last = revision;
    }
  }
  for (const { key, value, revision } of writers.acknowledged) {
    const found = kept.get(key);
    if (found === undefined) wrong.push(`${key} was acknowledged at revision ${revision} and is lost`);
    else if (found.value !== value || found.revision !== revision)
      wrong.push(`${key} was acknowledged at revision ${revision} and is at ${found.revision}`);
  }
  return wrong;
}

test(`all five nodes of a cluster under load are replaced, ${ROUNDS} times`, {
  timeout: 120_000 + ROUNDS * 300_000,
}, async () => {
  /** The servers that are members, or about to be. */
  const live = Array.from({ length: NODES }, (_, index) => `n${index + 1}`);
  const servers = await Servers.start(processes, { names: live, words: WORDS });
  const endpoints = (): string[] => live.map((name) => servers.endpoint(name));
  const writers = new Writers(endpoints);
  const enough = async (): Promise<void> => {
    const before = writers.acknowledged.length;
    await until(
      () => writers.acknowledged.length >= before + WRITES_BETWEEN,
      () => `${WRITES_BETWEEN} writes; ${servers.describe()}`,
    );
  };
  await enough();
  const gaps: string[] = [];
  let leadersReplaced = 0;
  for (let replaced = 0; replaced < ROUNDS * NODES; replaced += 1) {
    const old = present(live[0], "a server");
    const fresh = `n${NODES + replaced + 1}`;
    const from = writers.acknowledged.length - 1;
    const [peer = "", client = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    servers.join(fresh, { peer, client });
    live.push(fresh);
    const led = servers.leader() === old;
    const reported = await member(["replace", "--remove", old, "--add", peer], endpoints(), servers);
    expect(reported).toMatch(new RegExp(`done \\(configuration \\d+\\): voters (.*, )?${fresh}(,|$)`));
    const child = servers.member(old);
    await child.ended;
    live.shift();
    expect(child.end, `how ${old} ended: ${child.errors}`).toEqual({ code: 3, signal: null });
    expect(child.errors).toContain(`quorate: node ${old} was removed from the cluster; its data directory `);
    if (led) leadersReplaced += 1;
    await enough();
    const { gapMs } = longestGap(writers.acknowledged.slice(Math.max(0, from)));
    gaps.push(`${old}${led ? " (leader)" : ""} ${Math.round(gapMs)}`);
  }
  await writers.stop();
  expect(leadersReplaced).toBeGreaterThan(0);

  const listed = spawnSync(process.execPath, [CLI, "member", "list", "--endpoints", endpoints().join(",")], {
    encoding: "utf8",
  });
  expect(listed.stderr).toBe("");
  const shown = listed.stdout.split("\n").filter((line) => /^n\d+ /.test(line));
  expect(new Set(shown.map((line) => line.split(" ")[0]))).toEqual(new Set(live));
  expect(shown).toHaveLength(NODES);
  const wrong: string[] = [];
  const reader = (endpoint: string): Etcd3 => connect([endpoint], 60_000);
  for (const name of live) {
    const client = reader(servers.endpoint(name));
    wrong.push(...(await verdict(writers, client)).map((complaint) => `${name}: ${complaint}`));
    client.close();
  }
  expect(wrong.slice(0, 20)).toEqual([]);

  const { gapMs } = longestGap(writers.acknowledged);
  console.log(
    `${writers.acknowledged.length} acknowledged, ${writers.unknown} of unknown outcome; longest time without an acknowledged write while each was replaced, in ms: ${gaps.join(", ")}`,
  );
  if (process.env["GAP"] === "1") expect(gapMs).toBeLessThanOrEqual(2 * ELECTION_TIMEOUT_MS);
});
