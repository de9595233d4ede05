/** Opens the files of `quorate simulate` in the playground's engine. */
import { drawPlan, printFailedTrace, printTrace, type StartRecord, type TraceRecord } from "@quorate/raft/sim";
import { createTestCluster } from "@quorate/raft/testing";
import { expect, test } from "vitest";
import { Registers } from "../../../raft/src/sim/workloads/registers.js";
import { explain } from "../../src/playground/engine/explain.js";
import { Finding, forgetfulRegisters, World } from "../../src/playground/engine/raft.js";
import { Session } from "../../src/playground/engine/session.js";
import { TraceNode } from "../../src/playground/engine/trace-node.js";
import { TracePlayer } from "../../src/playground/engine/trace-player.js";
import type { Command, Update } from "../../src/playground/model/frame.js";
import { MAX_FILE_BYTES } from "../../src/playground/model/limits.js";
import { DEFAULT_LINK } from "../../src/playground/model/link.js";

const plan = drawPlan(1);
const records: TraceRecord[] = [];
let finding = "";
const world = new World({ plan, workload: forgetfulRegisters, trace: (record) => records.push(record) });
try {
  world.run();
} catch (error) {
  if (!(error instanceof Finding)) throw error;
  finding = error.complaint;
}
const text = printFailedTrace(records, finding, world.culprit);
const planOf = (name: unknown, builtIn: boolean): string => JSON.stringify({ ...plan, workload: { name, builtIn } }, null, 1);
const open = (...parts: BlobPart[]): Command => ({ type: "open", file: new File(parts, "run") });

async function playToEnd(command: Command): Promise<Update> {
  const session = new Session();
  expect(await session.handle(command)).toMatchObject({ frame: { violation: null } });
  return (await session.handle({ type: "seek", to: Number.MAX_SAFE_INTEGER })) as Update;
}

test.each([
  ["as it was written", text],
  ["with a BOM and CRLF", `\ufeff${text.replaceAll("\n", "\r\n")}`],
  ["as a plan", planOf("forgetful-registers", true)],
  ["as a plan that does not name its workload", JSON.stringify(plan, null, 1)],
])("a failing run %s plays up to its finding", async (_name, content) => {
  const { frame, history } = await playToEnd(open(content));
  expect(finding).not.toBe("");
  expect(frame.violation).toBe(finding);
  expect(history?.events.at(-1)).toMatchObject({ why: finding, tone: "bad" });
  const [marked, ...others] = frame.nodes.filter(({ failedIndex }) => failedIndex !== undefined);
  expect(others).toEqual([]);
  expect(finding).toContain(`${marked?.name} `);
  expect(marked?.failedIndex).toBe(world.culprit?.index);
});

test("playback stops at the entry that failed, even in the middle of a batch or early in a long log", () => {
  const configuration = { voters: ["a"], votersOutgoing: [], learners: [] };
  const entries = Array.from({ length: 300 }, (_, at) => ({ index: at + 1, term: 1, type: "command", digest: at }) as const);
  const start = { ...(records[0] as StartRecord), node: "a", currentTerm: 1, commitIndex: 300, entries };
  const batch = entries.map((entry) => ({ type: "apply", node: "a", entry }) as const);
  const trace = { records: [{ ...start, snapshot: { ...start.snapshot, configuration } }, ...batch], note: "" };
  const player = new TracePlayer("run", { ...trace, violation: "wrong", culprit: { node: "a", index: 9 } });
  expect(player.frame().nodes[0]?.failedIndex).toBeUndefined();
  player.seek(player.end);
  expect(player.frame().nodes).toMatchObject([
    { lastApplied: 9, failedIndex: 9, entries: expect.arrayContaining([{ index: 9, term: 1, label: "cmd" }]) },
  ]);
  expect(player.events.filter(({ minor }) => minor !== true).at(-2)?.title).toBe("‹a› applied entry 9");
});

test("a trace stops at the first step that the reference model rejects", async () => {
  const index = records.findLastIndex(({ type }) => type === "commitAdvanced");
  const forged = records.map((record, at) => (at === index ? { ...record, commitIndex: 1_000_000 } : record));
  const { frame } = await playToEnd(open(printTrace(forged)));
  expect(frame).toMatchObject({ at: index + 1, violation: expect.stringContaining("The rule:") });
});

test("a trace without a finding has no violation", async () => {
  expect((await playToEnd(open(printTrace(records)))).frame.violation).toBeNull();
});

test("the trace of a test cluster plays to its end", async () => {
  const cluster = await createTestCluster(() => new Registers());
  cluster.crash("a");
  await cluster.add();
  await cluster.restart("a");
  await cluster.close();
  const { frame } = await playToEnd(open(cluster.trace()));
  expect(frame.violation).toBeNull();
  expect(frame.nodes.map(({ name }) => name).sort()).toEqual(["a", "b", "c", "d"]);
});

test("a node shows the entries that it applies, and a message is shown in flight until it is received", async () => {
  const session = new Session();
  await session.handle(open(text));
  const frameAt = async (to: number) => ((await session.handle({ type: "seek", to })) as Update).frame;
  const received = records.findIndex(({ type }) => type === "receive");
  expect((await frameAt(received)).messages.length - (await frameAt(received + 1)).messages.length).toBe(1);
  const position = records.findIndex(({ type }) => type === "apply");
  const record = records[position];
  if (record?.type !== "apply") throw new Error("nothing was applied");
  const node = (await frameAt(position + 1)).nodes.find(({ name }) => record.node.startsWith(`${name}#`));
  expect(node?.lastApplied).toBe(record.entry.index);
  expect(node?.entries).toContainEqual(expect.objectContaining({ index: record.entry.index, term: record.entry.term }));
});

test.each([
  ["a voter is", { voters: ["a", "b", "c"], learners: [] }, "‹a›, ‹b› and ‹c›"],
  ["a learner is not", { voters: ["b", "c"], learners: ["a"] }, "‹b› and ‹c›"],
])("%s counted in the majority that elects it", (_name, members, majority) => {
  const start = records[0] as StartRecord;
  const configuration = { ...members, votersOutgoing: [] };
  const node = new TraceNode({ ...start, node: "a", entries: [], snapshot: { ...start.snapshot, configuration } });
  const request = { type: "RequestVote", term: 1, lastLogIndex: 0, lastLogTerm: 0, leadershipTransfer: false } as const;
  node.follow({ type: "send", node: "a", to: "b", message: request });
  for (const from of ["b", "c"])
    node.follow({ type: "receive", node: "a", from, message: { type: "RequestVoteResponse", term: 1, voteGranted: true } });
  const elected = explain({ type: "roleChanged", role: "leader", previous: "candidate", term: 1, reason: "" }, node.witness());
  expect(elected?.why).toBe(`A majority (${majority}) voted for ‹a›.`);
});

const manyNodes = Array.from({ length: 17 }, (_, index) => ({ ...records[0], node: `n${index}` }) as TraceRecord);

test.each([
  ["empty", "", "there is no header"],
  ["not JSON", "hello", "line 1: not JSON"],
  ["cut within a line", text.slice(0, text.indexOf("\n", 2000) - 5), "The file is incomplete"],
  ["cut after a line", text.split("\n", 60).join("\n"), `The file is incomplete: it has 59 of ${records.length} records`],
  ["a truncated plan", JSON.stringify(plan, null, 1).slice(0, 500), "The file is incomplete"],
  ["a damaged plan", JSON.stringify(plan, null, 1).replace(",", ""), "not a valid plan"],
  ["only a header", printTrace([]), "no records"],
  ["an invalid record", `${printTrace([])}{"type":"stop"}`, 'line 2: stop: "node" must be a string'],
  ["too many nodes", printTrace(manyNodes), "17 nodes, and the limit is 16"],
  ["too large", new Uint8Array(MAX_FILE_BYTES + 1), "the limit is 64 MiB"],
  ["an incomplete plan", '{"incidents":[]}', '"seed" must be'],
  ["a plan of the user's workload", planOf("registers", false), "Open the trace instead"],
  ["a plan with a damaged workload", planOf(null, true), '"workload.name" must be a string'],
  ["a huge plan", JSON.stringify({ ...plan, nodes: 1e9 }), '"nodes" must be from 1 to 16'],
  ["a plan with invalid options", JSON.stringify({ ...plan, options: { electionTimeoutMs: -1 } }), "cannot be run"],
])("a file that is %s is rejected, and the current run is kept", async (_name, content, message) => {
  const session = new Session();
  await session.handle({ type: "load", link: DEFAULT_LINK });
  expect(await session.handle(open(content))).toEqual({ error: expect.stringContaining(message) });
  expect(await session.handle({ type: "seek", to: 1000 })).toMatchObject({ frame: { at: 1000, hash: expect.any(String) } });
});
