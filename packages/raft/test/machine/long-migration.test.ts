/** A long migration is visible, and it finishes or gives up. The clocks are virtual. */
import { expect, test } from "vitest";
import { defineMachine, type RaftError } from "../../src/index.js";
import { describeEvent } from "../../src/platform/log/event-lines.js";
import { submitProposal, submitTransfer } from "../../src/runtime/group/requests.js";
import { statusOf } from "../../src/runtime/group/status/status.js";
import { VirtualNodes } from "../runtime/virtual-nodes.js";

const NAMES = ["a", "b", "c"];
const options = { initial: [] as string[], commands: { noop() {} } };
const first = defineMachine({ version: 1, ...options });

/** Deploys a migration that takes `workMs`, and whose result takes several batches. */
function deploy(workMs: number) {
  let spent = 0;
  const migrate = (state: string[]): void => {
    spent += workMs * 1000;
    for (let count = 0; count < 8; count += 1) state.push("x".repeat(300_000));
  };
  let definition = first;
  const cluster = new VirtualNodes(NAMES, { segmentBytes: 2 ** 22 }, () => ({ stateMachine: definition as never }));
  const status = (name: string) => statusOf(cluster.node(name).host);
  const versions = () => NAMES.map((name) => status(name).machine?.stateVersion).join();
  const restart = (): void => {
    for (const name of NAMES) cluster.kill(name);
    for (const name of NAMES) cluster.start(name);
    for (const { clock } of cluster.nodes) {
      const now = clock.now.bind(clock);
      clock.now = () => now() + spent;
    }
  };
  const call = (name: string, timeoutMs: number) => {
    const call: { error?: RaftError | null } = {};
    submitProposal(cluster.node(name).host, first.prepare("noop").command, timeoutMs, (error) => (call.error = error));
    cluster.until("the call has ended", () => "error" in call);
    return call.error;
  };
  const events = () => cluster.nodes.flatMap((node) => node.events.filter(({ type }) => type.startsWith("migration")));
  const leader = () => NAMES.find((name) => status(name).role === "leader") ?? "a";
  const hasGivenUp = () => status(leader()).warnings.length > 0;
  /** Returns false if the leader gives up instead. */
  const nextAttempt = (): boolean => {
    const starts = () => events().filter(({ type }) => type === "migrationStarted").length;
    const before = starts();
    cluster.until("an attempt starts", () => starts() > before || hasGivenUp());
    return !hasGivenUp();
  };
  const depose = () => cluster.node(leader()).host.running?.driver.feed((raft, now) => raft.stepDown(now, "a test"));
  cluster.until("the state is logged", () => versions() === "1,1,1");
  definition = defineMachine({ version: 2, ...options, migrations: { 2: migrate } });
  restart();
  return { cluster, status, versions, restart, call, events, leader, nextAttempt, depose };
}

test("the log, the status and the errors of waiting calls name a migration", () => {
  const { cluster, status, versions, call, events, leader, nextAttempt } = deploy(20);
  nextAttempt();
  const follower = leader() === "a" ? "b" : "a";
  expect(status(leader()).machine?.migratingTo).toBe(2);
  expect(call(leader(), 0.01)?.message).toContain("The migration to version 2 is running");
  cluster.until("the follower has replayed its log", () => status(follower).machine?.stateVersion === 1);
  expect(call(follower, 0.01)?.message).toContain("Is the leader running the migration to version 2?");
  cluster.until("the follower reports it", () => status(follower).machine?.migratingTo === 2);
  expect(call(follower, 0.01)?.message).toContain("The migration to version 2 is running");
  cluster.until("it has finished", () => versions() === "2,2,2");
  for (const name of NAMES) expect(status(name).machine).not.toHaveProperty("migratingTo");
  expect(events().map((event) => describeEvent(event)?.text)).toEqual([
    "started the migration to version 2: commands wait until it ends",
    expect.stringMatching(/^ended the migration to version 2 after \d+ ms: finished$/),
  ]);
});

test("a process gives up after two elections, responds to commands again, and tries again after a restart", () => {
  const { cluster, status, versions, restart, call, leader, nextAttempt, depose } = deploy(20);
  for (let attempts = 1; nextAttempt(); attempts += 1) {
    expect(attempts).toBeLessThanOrEqual(2 * NAMES.length);
    cluster.until("some parts are applied", () => cluster.node(leader()).host.executor?.status().migratingTo === 2);
    depose();
  }
  expect(status(leader()).warnings).toEqual([
    expect.stringMatching(/elections kept interrupting it.*electionTimeoutMs.*restart/),
  ]);
  cluster.until("no member reports it", () => NAMES.every((name) => status(name).machine?.migratingTo === undefined));
  expect([call("a", 5000), versions()]).toEqual([null, "1,1,1"]);
  restart();
  cluster.until("it has finished", () => versions() === "2,2,2");
});

test.each([
  ["planned transfers", 20],
  ["elections after hardly any work", 0],
])("%s do not count", (_, workMs) => {
  const { cluster, versions, leader, nextAttempt, depose } = deploy(workMs);
  for (let attempts = 0; attempts <= 2 * NAMES.length; attempts += 1) {
    expect(nextAttempt()).toBe(true);
    if (workMs === 0) depose();
    else submitTransfer(cluster.node(leader()).host, null, 5000, () => undefined);
  }
  cluster.until("it has finished", () => versions() === "2,2,2");
});
