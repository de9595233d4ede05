/**
 * `quorate serve`: runs one node in this process until it is stopped or fails. It logs the node's events, and reports its status
 * to the parent process.
 */

import { hostname } from "node:os";
import type { EventOptions, NodeEvent, NodeStatus, ReplicaExtras } from "@quorate/raft";
import { logLine, RepeatedWarnings, roleWord, WITHOUT_COMMITS } from "@quorate/raft/internal";
import { describeEvent, type EventLine } from "@quorate/raft/internal/node";
import { refuseEtcdDirectory } from "../etcd/etcd-directory.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import type { ServeSettings } from "./options.js";
import type { Report, StatusReport } from "./report.js";

/** What the command needs of a server (server/server.ts). */
export interface RunningServer {
  readonly node: {
    status(): NodeStatus;
    events(options: EventOptions): AsyncIterableIterator<NodeEvent>;
  };
  /** With discovery, `node` exists only once this has resolved. */
  readonly started?: Promise<void>;
  /** Resolves with the reason if the node fails or is removed; otherwise never. */
  readonly failed: Promise<string>;
  close(): Promise<void>;
}

/** `warn` gets warnings that are not events of the node. */
export type OpenServer = (
  settings: ServeSettings,
  extras: {
    readonly warn: (message: string) => void;
    readonly discoveryLog: ReplicaExtras["log"];
    readonly onHazard: () => void;
  },
) => Promise<RunningServer>;

/** What `serve` needs from its own process. */
export interface ServeHost {
  /** Prints a line of the log. */
  readonly print: (line: string) => void;
  /** If set, it receives the lines of the log unformatted, in place of `print`. */
  readonly log?: (line: EventLine) => void;
  /** Sends a report to the supervisor. */
  readonly report: (report: Report) => void;
  /** False if nobody receives the reports, so that an idle node need not prepare them. */
  readonly wantsReports?: boolean;
  /** Resolves with the reason when the node must stop. */
  readonly stopRequested: Promise<string>;
}

/** How often the state is checked. It is reported when it changes, and at least once a second. */
const POLL_INTERVAL_MS = 200;
const POLLS_PER_REPORT = 5;

const STOP_LIMIT_MS = 10_000;
const LEAVE_TIMEOUTS = 5;

/** Events after which the state is checked at once. */
const SHOWS: ReadonlySet<NodeEvent["type"]> = new Set([
  "roleChanged",
  "termChanged",
  "leaderChanged",
  "founded",
  "failed",
  "removed",
]);

/** Events that may change whether this node is a voter or a learner. */
const MOVES_MEMBERS: ReadonlySet<NodeEvent["type"]> = new Set(["configurationChanged", "snapshotRestored", "founded"]);

export async function serve(
  settings: ServeSettings,
  open: OpenServer,
  host: ServeHost,
  stopLimitMs = STOP_LIMIT_MS,
): Promise<ExitCode> {
  let name = settings.name ?? hostname();
  const print = host.log ?? ((line: EventLine): void => host.print(formatEventLine(name, line, new Date())));
  const report = (line: EventLine): void => {
    print(line);
    host.report({ type: "event", level: line.level, text: logLine(line.text) });
  };
  refuseEtcdDirectory(settings.directory);
  const server = await open(settings, {
    warn: (text) => report({ level: "warning", text }),
    discoveryLog: (level, text) => report({ level: level === "warn" ? "warning" : level, text }),
    // Hazards are events too, which are logged below.
    onHazard: () => undefined,
  });
  print({ level: "info", text: greeting(settings) });
  if (settings.console !== undefined)
    print({ level: "info", text: `serves the console at ${clientUrlsOf(settings)[0] ?? settings.listenClient}/console` });
  const ended = Promise.race([
    server.failed,
    host.stopRequested.then((reason) => {
      print({ level: "info", text: `stops: ${reason}` });
      return null;
    }),
  ]);
  if (settings.discover !== undefined) {
    const outcome = await Promise.race([server.started, ended]);
    if (outcome !== undefined) {
      await server.close();
      if (outcome !== null) throw new CommandFailure(`node ${name} failed: ${outcome}`);
      print({ level: "info", text: "stopped" });
      return 0;
    }
    name = server.node.status().id;
  }
  const warned = new RepeatedWarnings(report);
  // Log the initial state and the warnings from before the event subscription.
  const { role, currentTerm, warnings, ...opened } = server.node.status();
  print({ level: "info", text: `is ${roleWord(role)}, term ${currentTerm}` });
  if (opened.state === "joining" && settings.discover === undefined) print({ level: "info", text: joiningLine(settings) });
  if (opened.state === "founding" && (settings.cluster?.length ?? 0) > 1) print({ level: "info", text: bootstrapLine(settings) });
  for (const text of warnings) warned.say({ level: "warning", text });
  const reporter =
    host.wantsReports === false ? null : new Reporter(() => statusReport(settings, server.node.status()), host.report);
  const events = server.node.events(WITHOUT_COMMITS);
  let standing = standingOf(server.node.status());
  const followed = follow(events, (event) => {
    const line = describeEvent(event);
    if (line !== null) warned.say(line);
    if (MOVES_MEMBERS.has(event.type)) {
      const before = standing;
      standing = standingOf(server.node.status());
      // The "founded" event already says this.
      const change = event.type === "founded" ? null : standingLine(before, standing);
      if (change !== null) report(change);
    }
    if (SHOWS.has(event.type)) reporter?.poll();
  });
  const failure = await ended;
  const removed = server.node.status().state === "removed";
  reporter?.stop();
  // A discovered member first waits to be relieved of its vote.
  const limitMs = stopLimitMs + (settings.discover === undefined ? 0 : LEAVE_TIMEOUTS * (settings.electionTimeoutMs ?? 1000));
  await within(
    limitMs,
    server.close(),
    () =>
      `node ${name} did not stop within ${limitMs} ms${failure === null ? "" : ` after it failed: ${failure}`}; exiting anyway`,
  );
  await events.return?.();
  await followed;
  warned.close();
  if (failure !== null && removed)
    throw new CommandFailure(
      `node ${name} was removed from the cluster; its data directory ${settings.directory} can be moved aside`,
      3,
    );
  if (failure !== null) throw new CommandFailure(`node ${name} failed: ${failure}`);
  print({ level: "info", text: "stopped" });
  return 0;
}

/** Bounds the time that a shutdown may take. A forced exit loses no data, and is better than hanging. */
async function within(limitMs: number, work: Promise<void>, sentence: () => string): Promise<void> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(() => late.reject(new CommandFailure(sentence())), limitMs);
  await Promise.race([work, late.promise]).finally(() => clearTimeout(timer));
}

function greeting(settings: ServeSettings): string {
  if (settings.discover !== undefined)
    return `listens for clients at ${settings.listenClient}, discovers peers through ${String(settings.discover)}, data in ${settings.directory}`;
  const own = peerAddressOf(settings);
  const others = (settings.cluster ?? [])
    .filter(({ name }) => name !== settings.name)
    .map(({ name, address }) => `${name}=${address}`);
  const peers = others.length === 0 ? "no other initial members" : `peers ${others.join(", ")}`;
  return `serves clients at ${clientUrlsOf(settings).join(", ")}, peers at ${settings.listenPeer ?? own}${(settings.peerTls ?? settings.secret) === undefined && settings.peerAutoTls !== true ? "" : " through TLS"} (${peers}), data in ${settings.directory}`;
}

function clientUrlsOf({ advertiseClient, advertiseClientUrls }: ServeSettings): readonly string[] {
  return advertiseClientUrls ?? (advertiseClient === undefined ? [] : [advertiseClient]);
}

function peerAddressOf({ name, peerAddress, cluster = [] }: ServeSettings): string {
  return peerAddress ?? cluster.find((member) => member.name === name)?.address ?? "";
}

function joiningLine(settings: ServeSettings): string {
  return `joining: waiting for a leader to add it (quorate member add ${peerAddressOf(settings)})`;
}

function bootstrapLine({ name, cluster = [] }: ServeSettings): string {
  const others = cluster.filter((member) => member.name !== name).map((member) => member.name);
  return `is bootstrapping the cluster: waiting until ${others.join(", ")} ${others.length === 1 ? "is" : "are"} up; the first start needs all initial members`;
}

type Standing = "stranger" | "learner" | "voter";

function standingOf({ id, state, learners }: NodeStatus): Standing {
  if (state !== "running") return "stranger";
  return learners.includes(id) ? "learner" : "voter";
}

/** The log line for a promotion or demotion, or null. A removal is logged separately. */
function standingLine(before: Standing, now: Standing): EventLine | null {
  if (before === now || now === "stranger") return null;
  return { level: "info", text: now === "voter" ? "is a voter now" : "is a learner now: it receives the log and does not vote" };
}

async function follow(events: AsyncIterableIterator<NodeEvent>, onEvent: (event: NodeEvent) => void): Promise<void> {
  for await (const event of events) onEvent(event);
}

/** Reports the state when it changes, and otherwise once a second. */
class Reporter {
  readonly #read: () => StatusReport;
  readonly #send: (report: StatusReport) => void;
  readonly #timer: NodeJS.Timeout;
  #last: StatusReport | null = null;
  #polls = 0;

  constructor(read: () => StatusReport, send: (report: StatusReport) => void) {
    this.#read = read;
    this.#send = send;
    this.#timer = setInterval(() => this.#tick(), POLL_INTERVAL_MS);
    this.#report(read());
  }

  /**
   * Checks the state after an event. A change of role, term, state or leader is reported immediately. Indexes change constantly,
   * so they wait for the next tick.
   */
  poll(): void {
    const report = this.#read();
    const { role, term, state, leader } = this.#last ?? report;
    if (report.role !== role || report.term !== term || report.state !== state || report.leader !== leader) this.#report(report);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#report(this.#read());
  }

  #tick(): void {
    const report = this.#read();
    this.#polls += 1;
    if (this.#polls >= POLLS_PER_REPORT || JSON.stringify(report) !== JSON.stringify(this.#last)) this.#report(report);
  }

  #report(report: StatusReport): void {
    this.#last = report;
    this.#polls = 0;
    this.#send(report);
  }
}

export function statusReport(settings: ServeSettings, status: NodeStatus): StatusReport {
  return {
    type: "status",
    name: status.id,
    pid: process.pid,
    clientUrl: clientUrlsOf(settings)[0] ?? "",
    state: status.state,
    failure: status.failure,
    role: status.role,
    term: status.currentTerm,
    leader: status.leader?.name ?? null,
    commitIndex: status.commitIndex,
    lastApplied: status.lastApplied,
    snapshotIndex: status.snapshotIndex,
    connectedPeers: status.peers.filter((peer) => peer.connected).length,
    peers: status.peers.length,
  };
}

/** `12:03:04.123 a warning: …` */
function formatEventLine(name: string, line: EventLine, at: Date): string {
  return logLine(`${at.toISOString().slice(11, 23)} ${name} ${line.level === "info" ? "" : `${line.level}: `}${line.text}`);
}
