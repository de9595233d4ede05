/** A member of the bank's cluster, in a process of its own. */
import { type PerformanceEntry, PerformanceObserver } from "node:perf_hooks";
import { setImmediate as nextTurn } from "node:timers/promises";
import { type DefinedMachine, type Founder, openRaftNode, type RaftNode } from "@quorate/raft";
import { median } from "../statistics.js";
import { type Account, accountsFrom, defineBank, fill, transfer } from "./bank.js";

export type Request =
  | {
      readonly type: "open";
      readonly id: string;
      readonly cluster: Founder[];
      readonly directory: string;
    }
  | { readonly type: "fill" | "scan" | "backup"; readonly accounts: number }
  | { readonly type: "load"; readonly accounts: number; readonly inFlight: number; readonly ms: number }
  | { readonly type: "restore" | "exit" };

export type Response = { readonly value: number; readonly failure?: string };

type Accounts = Map<string, Account>;

const LONG_TIMEOUT = { timeoutMs: 120_000 };
let open: () => Promise<RaftNode<DefinedMachine<Accounts>>>;
let node: RaftNode<DefinedMachine<Accounts>>;
let bank: ReturnType<typeof defineBank>;

/** Returns the longest time for which the event loop was blocked during `work`, without garbage collection. */
async function longestBlock(work: () => Promise<unknown>): Promise<number> {
  const collections: PerformanceEntry[] = [];
  const observer = new PerformanceObserver((list) => collections.push(...list.getEntries()));
  observer.observe({ type: "gc" });
  const gaps: [from: number, to: number][] = [];
  let last = performance.now();
  const tick = (): void => {
    const now = performance.now();
    gaps.push([last, now]);
    last = now;
  };
  const ticker = setInterval(tick, 1);
  await work();
  tick();
  clearInterval(ticker);
  await nextTurn();
  collections.push(...observer.takeRecords());
  observer.disconnect();
  const collecting = (from: number, to: number): number =>
    collections.reduce((sum, { startTime, duration }) => sum + (startTime >= from && startTime < to ? duration : 0), 0);
  return gaps.reduce((longest, [from, to]) => Math.max(longest, to - from - collecting(from, to)), 0);
}

/** A backup takes a snapshot. Transfers continue meanwhile, so the snapshot has to preserve what they change. */
async function backUp(accounts: number): Promise<void> {
  const client = bank.client(node, LONG_TIMEOUT);
  await client.transfer("account-0", "account-1", 1);
  let isOver = false;
  const transfers = transfer(client, accounts, 1, () => isOver);
  for await (const _ of node.backup());
  isOver = true;
  await transfers;
}

/** The time of a scan through `read`, relative to a loop over ordinary objects. Each has its own function for V8 to optimize. */
async function scanRatio(accounts: number): Promise<number> {
  const plain = new Map(accountsFrom(0, accounts));
  const direct = (): number => {
    let sum = 0;
    for (const { balance } of plain.values()) sum += balance;
    return sum;
  };
  const query = (state: Accounts): number => {
    let sum = 0;
    for (const { balance } of state.values()) sum += balance;
    return sum;
  };
  const time = (scan: () => number): number => {
    const start = performance.now();
    if (scan() !== accounts * 1_000_000) throw new Error("the scan found a wrong total");
    return performance.now() - start;
  };
  const ratios = await node.read(
    (machine) => Array.from({ length: 9 }, () => time(() => machine.read(query)) / time(direct)),
    LONG_TIMEOUT,
  );
  return median(ratios);
}

async function serve(request: Request): Promise<number> {
  switch (request.type) {
    case "open": {
      const { id, cluster, directory } = request;
      bank = defineBank();
      open = () => openRaftNode({ id, cluster, directory, stateMachine: bank });
      node = await open();
      return 0;
    }
    case "fill":
      await fill(bank.client(node, LONG_TIMEOUT), request.accounts);
      return 0;
    case "load": {
      await node.transferLeadership({ to: node.status().id, ...LONG_TIMEOUT });
      const start = performance.now();
      const isOver = (): boolean => performance.now() - start > request.ms;
      const count = await transfer(bank.client(node, LONG_TIMEOUT), request.accounts, request.inFlight, isOver);
      return (count * 1000) / (performance.now() - start);
    }
    case "scan":
      return scanRatio(request.accounts);
    case "backup":
      return longestBlock(() => backUp(request.accounts));
    case "restore":
      await node.close();
      return longestBlock(async () => {
        node = await open();
        await node.read(() => null, LONG_TIMEOUT);
      });
    case "exit":
      await node.close({ handOver: false });
      return process.exit(0);
  }
}

process.on("disconnect", () => process.exit(0));
process.on("message", (request: Request) => {
  serve(request).then(
    (value) => process.send?.({ value } satisfies Response),
    (error: unknown) => process.send?.({ value: 0, failure: String(error) } satisfies Response),
  );
});
