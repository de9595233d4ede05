/**
 * A key-value store on the bare Raft core. docs/guides/own-loop.md explains it, and lists what it leaves out.
 *
 *   node member.js a --new        run a, b and c in three terminals, and omit --new after the first start
 *
 * In the leader's terminal, type `color=blue` to write, or `color` to read. The log is <name>.wal, in the working directory or in
 * DATA. PORT is the first of three consecutive ports.
 */
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type Entry, type PersistBatch, Raft, type RaftEvent, type ReadReady } from "@quorate/raft/core";
import { openStorage } from "./storage.js";
import { openTransport } from "./transport.js";

const REQUEST_TIMEOUT_MS = 3000;
/** The core needs whole microseconds of a monotonic clock. */
const now = (): number => Math.floor(performance.now() * 1000);

const voters = ["a", "b", "c"];
const port = Number(process.env["PORT"] ?? 7400);
const members = voters.map((id, position) => ({ id, name: id, address: `127.0.0.1:${port + position}` }));
const configuration = { voters, votersOutgoing: [], learners: [], members, leases: false, staged: null };
const self = members.find(({ id }) => id === process.argv[2]);
if (self === undefined) throw new Error("usage: node member.js a|b|c [--new]");
const peers = members.filter((member) => member !== self);

// Listen first, so that a second copy of this member fails before it touches the file. Messages are dropped until `raft` exists.
let isStarted = false;
const send = await openTransport(self, peers, (from, message) => {
  if (!isStarted) return;
  raft.receive(now(), from, message);
  wake();
});
const storage = await openStorage(join(process.env["DATA"] ?? ".", `${self.id}.wal`), process.argv[3] === "--new");
const raft = new Raft({
  id: self.id,
  now: now(),
  random: Math.random,
  hardState: storage.hardState,
  entries: storage.entries,
  logStart: { index: 0, term: 0 },
  snapshot: { lastIncludedIndex: 0, lastIncludedTerm: 0, configuration, configurationIndex: 0 },
});

// ---- The loop ----

let timer: NodeJS.Timeout | undefined;
let isTurnScheduled = false;
const unsaved: PersistBatch[] = [];
let isSaving = false;

/** Follows every input. Inputs that arrive together share one turn, and therefore one batch on disk. */
function wake(): void {
  if (!isTurnScheduled) setImmediate(turn);
  isTurnScheduled = true;
}

/** Never await in here: turns would overlap, and apply their entries out of order. */
function turn(): void {
  isTurnScheduled = false;
  raft.advance(now());
  const output = raft.take();
  for (const event of output.events) report(event);
  if (output.persist !== null) persist(output.persist);
  for (const envelope of output.messages) send(envelope);
  for (const entry of output.committed) {
    if (entry.type === "command") apply(entry);
    raft.applied(now(), entry.index);
  }
  settleReads(output.readsReady, output.readsFailed);
  clearTimeout(timer);
  if (raft.hasOutput) wake();
  else if (output.deadline !== null) timer = setTimeout(wake, Math.max(1, (output.deadline - now()) / 1000));
}

/** Batches that arrive during a write are merged into the next one, so that a slow disk does not fall behind. */
function persist(batch: PersistBatch): void {
  // A batch that resets the log after a snapshot must follow the earlier entries.
  const previous = batch.logStart === null ? unsaved.pop() : undefined;
  unsaved.push(previous === undefined ? batch : merge(previous, batch));
  if (!isSaving) void saveAll();
}

function merge(first: PersistBatch, second: PersistBatch): PersistBatch {
  const replacedFrom = second.entries[0]?.index ?? Number.POSITIVE_INFINITY;
  const entries = [...first.entries.filter(({ index }) => index < replacedFrom), ...second.entries];
  return { ...second, hardStateChanged: first.hardStateChanged || second.hardStateChanged, logStart: first.logStart, entries };
}

/** After a failure, nothing more is written or acknowledged, and the unhandled rejection stops the process. */
async function saveAll(): Promise<void> {
  isSaving = true;
  for (let batch = unsaved.shift(); batch !== undefined; batch = unsaved.shift()) {
    await storage.save(batch);
    // Only now does the core release the votes and acknowledgements that depend on this batch.
    raft.persisted(now(), batch.ticket);
    wake();
  }
  isSaving = false;
}

function report(event: RaftEvent): void {
  if (event.type === "invariantViolated") throw new Error(`${event.invariant}: ${event.detail}`);
  if (event.type === "appliedOutOfOrder") throw new Error(`entry ${event.index} was applied after entry ${event.lastApplied}`);
  if (event.type === "leaderChanged") console.log(`term ${event.term}: the leader is ${event.leader ?? "unknown"}`);
  if (event.type === "messageIgnored" && event.reason === "malformed") console.error(`malformed message from ${event.from}`);
}

// ---- The state machine and its clients ----

/** After a restart, the core delivers the committed entries again, which rebuilds this map. */
const values = new Map<string, string>();
const waiting = new Map<string, (succeeded: boolean) => void>();
const confirmedReads = new Set<ReadReady>();
let lastReadId = 0;

function waitFor(request: string): Promise<boolean> {
  const timeout = setTimeout(() => waiting.get(request)?.(false), REQUEST_TIMEOUT_MS);
  wake();
  return new Promise<boolean>((resolve) => waiting.set(request, resolve)).finally(() => {
    clearTimeout(timeout);
    waiting.delete(request);
  });
}

async function write(command: string): Promise<string> {
  const proposed = raft.propose(now(), [Buffer.from(command)]);
  if ("refusal" in proposed) return `refused: ${proposed.refusal}`;
  // The index alone does not identify the entry, because a later leader may commit another one there.
  const isApplied = await waitFor(`entry ${proposed.firstIndex} of term ${proposed.term}`);
  return isApplied ? "committed" : "unknown: it timed out, but may still take effect";
}

function apply({ index, term, data }: Entry): void {
  const [key = "", ...value] = Buffer.from(data).toString().split("=");
  values.set(key, value.join("="));
  waiting.get(`entry ${index} of term ${term}`)?.(true);
}

/** A leader may have been deposed without knowing it, so a majority must confirm each read (dissertation section 6.4). */
async function read(key: string): Promise<string> {
  // A follower would forward the read, which is safe only with IDs that are not reused after a restart.
  const status = raft.role === "leader" ? raft.read(now(), ++lastReadId) : "notLeader";
  if (status !== "accepted") return `refused: ${status}`;
  return (await waitFor(`read ${lastReadId}`)) ? JSON.stringify(values.get(key) ?? null) : "failed: try again";
}

function settleReads(ready: readonly ReadReady[], failed: readonly number[]): void {
  for (const id of failed) waiting.get(`read ${id}`)?.(false);
  for (const each of ready) confirmedReads.add(each);
  for (const each of confirmedReads) {
    if (each.index > raft.lastApplied) continue;
    confirmedReads.delete(each);
    waiting.get(`read ${each.id}`)?.(true);
  }
}

isStarted = true;
wake();
for await (const line of createInterface({ input: process.stdin }))
  void (line.includes("=") ? write(line) : read(line)).then((result) => console.log(`${line} -> ${result}`));
