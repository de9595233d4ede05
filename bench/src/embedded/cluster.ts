/** Three members in three processes on loopback, each with a directory of its own on the disk that is measured. */
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { PeerTlsOptions } from "@quorate/raft";
import { openLinks } from "../delayed-links.js";
import { BenchFailure } from "../failure.js";
import { ForkedNode } from "../forked-node.js";
import type { Percentiles } from "../statistics.js";
import type { Answer, LoadResult, MachineName, Order, ReadOrder, ReadResult } from "./messages.js";

const MEMBER = new URL("./member.js", import.meta.url);
const NAMES = ["a", "b", "c"] as const;
/** Commits under way at once, where it does not matter how many. */
const FILLING = 4096;
const LEADER_WITHIN_MS = 20_000;
const EQUAL_WITHIN_MS = 20_000;
const CLOSED_WITHIN_MS = 10_000;

export interface LoadSettings {
  /** The calls are linearizable reads instead of commands. */
  readonly reads?: boolean;
  readonly payloadBytes: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
}

export interface PacedCluster {
  pids(): readonly number[];
  /** Writes at a fixed rate, and returns the latency in milliseconds. */
  pace(perSecond: number, seconds: number): Promise<Percentiles>;
  close(): Promise<void>;
}

export interface EmbeddedCluster extends PacedCluster {
  load(outstanding: number, settings: LoadSettings): Promise<LoadResult>;
  /** Reads on the leader, or on a follower. */
  read(where: "leader" | "follower", order: Omit<ReadOrder, "type" | "pids">): Promise<ReadResult>;
  /** Commits so many entries; returns the leader's CPU time for all of them, in microseconds. */
  fill(entries: number, payloadBytes: number, outstanding?: number): Promise<number>;
  /** Kill -9 of a follower, and how long it takes from its start until it answers a linearizable read: with how many commands it has applied. */
  restartFollower(): Promise<{ readonly ms: number; readonly entries: number }>;
}

export interface ClusterSettings {
  /** Options of Node.js for the members, like --cpu-prof. */
  readonly execArgv?: readonly string[];
  /** Leaders may answer reads from a lease. Default false. */
  readonly leases?: boolean;
  /** No snapshots: the log keeps every entry. Default false. */
  readonly keepsLog?: boolean;
  /** URL of the module to take the library from. Default: this checkout's. */
  readonly library?: string;
  /** Default "counter". */
  readonly machine?: MachineName;
  /** The size of the versioned wallets. */
  readonly accounts?: number;
  /** The round-trip time that is added between members. Default 0. */
  readonly roundTripMs?: number;
  /** Members speak TLS with each other. */
  readonly tls?: PeerTlsOptions;
}

export async function openCluster(directory: string, settings: ClusterSettings = {}): Promise<EmbeddedCluster> {
  const { execArgv = [], roundTripMs = 0, ...options } = settings;
  const links = await openLinks(NAMES.length, roundTripMs);
  const cluster = NAMES.map((name, index) => ({ name, address: links.members[index]?.address ?? "" }));
  const members = NAMES.map((name) => new Member(name, execArgv));
  const open = ({ name, ask }: Member, index: number): Promise<Answer> => {
    const listenAddress = links.members[index]?.listenAddress ?? "";
    return ask({ type: "open", id: name, cluster, listenAddress, directory: join(directory, name), ...options }, "opened");
  };
  const close = async (): Promise<void> => {
    links.close();
    await Promise.all(members.map((member) => member.close()));
  };
  try {
    await Promise.all(members.map(open));
    await leaderOf(members);
  } catch (error) {
    await close();
    throw error;
  }
  return {
    pids: () => members.map(({ pid }) => pid),
    async pace(perSecond, seconds) {
      const { percentilesMs } = await (await leaderOf(members)).ask({ type: "pace", perSecond, seconds }, "paced");
      await allEqual(members);
      return percentilesMs;
    },
    load: (outstanding, how) => load(members, outstanding, how),
    read: (where, order) => read(members, where, order),
    async fill(entries, payloadBytes, outstanding = FILLING) {
      const leader = await leaderOf(members);
      const { cpuMicros } = await leader.ask({ type: "fill", outstanding, entries, payloadBytes }, "filled");
      await allEqual(members);
      return cpuMicros;
    },
    async restartFollower() {
      const leader = await leaderOf(members);
      const index = members.findIndex((member) => member !== leader);
      await members[index]?.kill();
      const begun = performance.now();
      const member = new Member(NAMES[index] ?? "a", execArgv);
      members[index] = member;
      await open(member, index);
      const { entries } = await member.ask({ type: "serve" }, "serves");
      return { ms: performance.now() - begun, entries };
    },
    close,
  };
}

async function read(
  members: readonly Member[],
  where: "leader" | "follower",
  order: Omit<ReadOrder, "type" | "pids">,
): Promise<ReadResult> {
  const leader = await leaderOf(members);
  const follower = members.find((member) => member !== leader) ?? leader;
  const reader = where === "leader" ? leader : follower;
  const pids = [reader, ...members.filter((member) => member !== reader)].map(({ pid }) => pid);
  const { result } = await reader.ask({ type: "read", ...order, pids }, "read");
  return result;
}

async function load(members: readonly Member[], outstanding: number, settings: LoadSettings): Promise<LoadResult> {
  const leader = await leaderOf(members);
  // The leader first, so that its CPU time is the first of the list.
  const pids = [leader, ...members.filter((member) => member !== leader)].map(({ pid }) => pid);
  const { result } = await leader.ask({ type: "load", outstanding, ...settings, pids }, "loaded");
  await allEqual(members);
  return result;
}

async function leaderOf(members: readonly Member[]): Promise<Member> {
  const giveUpAt = Date.now() + LEADER_WITHIN_MS;
  while (Date.now() < giveUpAt) {
    for (const member of members) {
      if ((await member.ask({ type: "report" }, "report")).role === "leader") return member;
    }
    await pause(50);
  }
  throw new BenchFailure(`the embedded cluster has no leader after ${LEADER_WITHIN_MS / 1000} s`);
}

/** What was measured counts only if all three applied the same commands in the same order. */
async function allEqual(members: readonly Member[]): Promise<void> {
  const giveUpAt = Date.now() + EQUAL_WITHIN_MS;
  let seen = "";
  while (Date.now() < giveUpAt) {
    const reports = await Promise.all(members.map(({ ask }) => ask({ type: "report" }, "report")));
    const states = reports.map(({ applied, checksum }) => `${applied}/${checksum}`);
    if (new Set(states).size === 1) return;
    seen = states.join(", ");
    await pause(20);
  }
  throw new BenchFailure(`the three members did not come to the same state (commands applied / checksum: ${seen})`);
}

class Member extends ForkedNode<Order, Answer> {
  constructor(name: string, execArgv: readonly string[]) {
    super(name, MEMBER, execArgv, (answer) => (answer.type === "failed" ? answer.message : undefined));
  }

  /** Sends a request whose response must have the type `kind`. */
  readonly ask = async <Kind extends Answer["type"]>(order: Order, kind: Kind): Promise<Extract<Answer, { type: Kind }>> => {
    const answer = await this.request(order);
    if (answer.type !== kind) throw new Error(`expected a "${kind}" response, but got "${answer.type}"`);
    return answer as Extract<Answer, { type: Kind }>;
  };

  close(): Promise<void> {
    return this.shutDown({ type: "close" }, CLOSED_WITHIN_MS);
  }
}
