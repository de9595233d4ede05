/** The bank from the guide, on real nodes and in the simulator. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openRaftNode, Rejection } from "@quorate/raft";
import { simulate } from "@quorate/raft/sim";
import { freePorts } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { bank } from "../bank/bank.js";

const PATIENCE = { timeoutMs: 60_000 };

test("the guide begins with this example", () => {
  const source = readFileSync(new URL("../bank/bank.ts", import.meta.url), "utf8");
  const guide = readFileSync(new URL("../../docs/guides/state-machines.md", import.meta.url), "utf8");
  expect(/```ts\n(.*?)```/s.exec(guide)?.[1]).toBe(source);
});

test("transfers execute exactly once across a leader's exit, and a restarted member catches up from a snapshot", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-bank-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const cluster = (await freePorts(3)).map((port, index) => ({ name: `n${index}`, address: `127.0.0.1:${port}` }));
  const open = async (id: string) => {
    const tuning = { electionTimeoutMs: 300, snapshotLogEntries: 10, trailingEntries: 0 };
    const node = await openRaftNode({ id, cluster, directory: join(directory, id), stateMachine: bank, ...tuning });
    onTestFinished(() => node.close({ handOver: false }));
    return node;
  };
  const nodes = await Promise.all(cluster.map(({ name }) => open(name)));
  const [leader, follower] = nodes as [(typeof nodes)[0], (typeof nodes)[0]];
  const session = await follower.openSession(PATIENCE);
  await expect.poll(() => follower.transferLeadership({ to: "n0" }), { timeout: 60_000 }).toBe("n0");

  const client = bank.client(follower, { session, ...PATIENCE });
  const transfers = Array.from({ length: 50 }, () => client.transfer("ada", "bob", 1));
  await leader.close({ handOver: false });
  expect(new Set(await Promise.all(transfers)).size).toBe(50);

  // A retry of a rejected command gets the stored rejection, although the command would succeed by then.
  const resume = { id: session.id, nextSequence: session.nextSequence };
  await expect(client.transfer("ada", "bob", 60)).rejects.toEqual(new Rejection("insufficient funds", { balance: 50 }));
  session.detach();
  await bank.client(follower, PATIENCE).transfer("bob", "ada", 20);
  const resumed = bank.client(follower, { session: await follower.openSession({ resume, ...PATIENCE }), ...PATIENCE });
  await expect(resumed.transfer("ada", "bob", 60)).rejects.toThrow("insufficient funds");

  const restarted = await open("n0");
  expect(await bank.client(restarted, PATIENCE).read((accounts) => Object.fromEntries(accounts))).toEqual({ ada: 70, bob: 30 });
  await expect.poll(() => restarted.status().snapshotIndex, { timeout: 60_000 }).toBeGreaterThan(0);
});

test("no money is created or lost in the simulator", () => {
  const names = ["ada", "bob", "eve"];
  const { failure, coverage } = simulate({
    workload: {
      name: "bank",
      stateMachine: bank,
      operation(random) {
        const [from = "", to = ""] = [names[random.below(3)], names[random.below(3)]];
        if (random.chance(300)) return { f: "balance", query: ({ state }) => state.get(from) ?? 0 };
        return bank.operation("transfer", from, to, random.below(60));
      },
      invariant: ({ state }) => ([...state.values()].reduce((sum, each) => sum + each) === 100 ? null : "the total changed"),
    },
    seeds: 4,
    firstSeed: 504,
    stormMicros: 4_000_000,
  });
  expect(failure?.timeline ?? []).toEqual([]);
  expect(coverage.snapshotInstalled).toBeGreaterThan(0);
});
