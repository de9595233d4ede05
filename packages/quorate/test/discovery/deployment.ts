/** A deployment of real application processes, each on a loopback address of its own, with a DNS server that lists them. */
import { deepStrictEqual } from "node:assert";
import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Child, type DnsServer, freePorts, GENEROUS_MS, Processes, startDnsServer, until } from "@quorate/test-support";
import { connect, type Store, type StoreOptions } from "../../src/index.js";

const APP = fileURLToPath(new URL("./app.mjs", import.meta.url));
const SERVICE = "app-peers.test";

/** Shorter than the defaults, so that the tests are quick. */
export const QUICK = { electionTimeoutMs: 500, heartbeatIntervalMs: 50, replaceAfterMs: 3000 };

interface Status {
  readonly ready: boolean;
  readonly reason: string | null;
  readonly name?: string;
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
  readonly leader?: string;
  readonly isSettled?: boolean;
}

interface Hold {
  readonly token: number;
  readonly from: number;
  readonly until: number;
}

type Line =
  | ({ readonly type: "status" } & Status)
  | ({ readonly type: "held" } & Hold)
  | { readonly type: "wrote"; readonly count: number; readonly at: number }
  | { readonly type: "watched" }
  | { readonly type: "log" | "violation"; readonly message: string };

export interface Placement {
  /** The last byte of the loopback address. Default: one that was never used. */
  readonly host?: number;
  /** Default: a new, empty directory. */
  readonly directory?: string;
  readonly name?: string;
  readonly hasLoad?: boolean;
}

export class Pod {
  status: Status = { ready: false, reason: "starting" };
  /** The member name, once the pod has been ready. */
  member = "";
  written = 0;
  watched = 0;
  /** The longest time between two acknowledged writes. */
  longestPauseMs = 0;
  readonly holds: Hold[] = [];
  readonly log: string[] = [];
  readonly violations: string[] = [];
  readonly id: number;
  readonly placement: Required<Placement>;
  readonly child: Child;
  #wroteAt: number | null = null;

  constructor(id: number, placement: Required<Placement>, child: Child) {
    this.id = id;
    this.placement = placement;
    this.child = child;
    child.onLine((text) => this.#read(JSON.parse(text) as Line));
  }

  #read(line: Line): void {
    if (line.type === "status") {
      this.status = line;
      this.member = line.name ?? this.member;
    } else if (line.type === "wrote") {
      this.written = line.count;
      this.longestPauseMs = Math.max(this.longestPauseMs, line.at - (this.#wroteAt ?? line.at));
      this.#wroteAt = line.at;
    } else if (line.type === "held") this.holds.push(line);
    else if (line.type === "watched") this.watched += 1;
    else (line.type === "log" ? this.log : this.violations).push(line.message);
  }
}

export class Deployment implements AsyncDisposable {
  readonly processes = new Processes();
  readonly #dns: DnsServer;
  readonly #options: Partial<StoreOptions>;
  readonly #folder = this.processes.folder();
  readonly #app = this.processes.withBundles(APP);
  readonly peerPort: number;
  readonly #clientPort: number;
  readonly #all: Pod[] = [];
  readonly #listed = new Set<number>();
  #lastHost = 1;

  static async create(options: Partial<StoreOptions> = QUICK): Promise<Deployment> {
    const [peerPort = 0, clientPort = 0] = await freePorts(2);
    return new Deployment(await startDnsServer(), peerPort, clientPort, options);
  }

  private constructor(dns: DnsServer, peerPort: number, clientPort: number, options: Partial<StoreOptions>) {
    this.#dns = dns;
    this.peerPort = peerPort;
    this.#clientPort = clientPort;
    const discover = `dns://${dns.address}/${SERVICE}:${peerPort}`;
    this.#options = { discover, expect: 3, secret: randomBytes(32).toString("hex"), ...options };
  }

  get running(): readonly Pod[] {
    return this.#all.filter(({ child }) => child.running);
  }

  start(given: Placement = {}): Pod {
    const id = this.#all.length;
    if (given.host === undefined) this.#lastHost += 1;
    const placement = { host: this.#lastHost, directory: join(this.#folder, `${id}`), name: `app${id}`, hasLoad: true, ...given };
    const { host, directory, name, hasLoad } = placement;
    // All of these addresses belong to this machine, so a process cannot recognize its own without help.
    const addresses = { peerAddress: `127.0.0.${host}:${this.peerPort}`, listenClient: `127.0.0.${host}:${this.#clientPort}` };
    const options = { ...this.#options, ...addresses, directory, name };
    const pod = new Pod(id, placement, this.processes.node(name, this.#app, [JSON.stringify({ id, hasLoad, options })]));
    this.#all.push(pod);
    this.#listed.add(host);
    this.#publish();
    return pod;
  }

  async startReady(count: number, placement: Placement = {}): Promise<Pod[]> {
    const pods = Array.from({ length: count }, () => this.start(placement));
    await this.untilReady(pods);
    return pods;
  }

  async stop(pods: readonly Pod[], signal: "SIGTERM" | "SIGKILL", disk: "keep" | "delete" = "delete"): Promise<void> {
    for (const { child } of pods) child.kill(signal);
    for (const { child, placement } of pods) {
      const end = await child.ended;
      if (signal === "SIGTERM") deepStrictEqual(end, { code: 0, signal: null }, `${JSON.stringify(end)} ${child.errors}`);
      if (disk === "delete") rmSync(placement.directory, { recursive: true, force: true });
      this.#listed.delete(placement.host);
    }
    this.#publish();
  }

  #publish(): void {
    this.#dns.records.set(SERVICE, { A: [...this.#listed].map((host) => `127.0.0.${host}`) });
  }

  /** A client of the first `hosts` addresses, including those of pods that start later. */
  connect(hosts = this.#lastHost - 1): Store {
    return connect({ endpoints: Array.from({ length: hosts }, (_, index) => `127.0.0.${index + 2}:${this.#clientPort}`) });
  }

  until(what: string, condition: () => boolean, limitMs = GENEROUS_MS): Promise<void> {
    const describe = ({ id, status, log, child }: Pod): string =>
      `${id}: ${JSON.stringify(status)}\n${log.slice(-8).join("\n")}${child.errors}`;
    return until(condition, () => `${what}\n${this.running.map(describe).join("\n")}`, limitMs);
  }

  /** The pods compete for the same cores while they start, so the limit grows with their number. */
  untilReady(pods: readonly Pod[]): Promise<void> {
    return this.until("the pods to be ready", () => pods.every(({ status }) => status.ready), GENEROUS_MS + pods.length * 10_000);
  }

  /** Waits until every running pod reports that exactly the running pods are members, and that this many of them vote. */
  untilConverged(voterCount: number): Promise<void> {
    return this.until(`membership to converge on ${voterCount} voters`, () => {
      const names = this.running.map(({ member }) => member).sort();
      const agrees = ({ status: { voters = [], learners = [], isSettled } }: Pod): boolean =>
        isSettled === true && voters.length === voterCount && [...voters, ...learners].sort().join() === names.join();
      return this.running.every(agrees);
    });
  }

  /** Waits until every running pod with load has written, held the lock and seen changes since the call. */
  untilWorking(): Promise<void> {
    const progressOf = ({ written, holds, watched }: Pod): readonly number[] => [written, holds.length, watched];
    const loaded = this.running.filter(({ placement }) => placement.hasLoad).map((pod) => ({ pod, before: progressOf(pod) }));
    const hasAdvanced = ({ pod, before }: (typeof loaded)[number]): boolean =>
      progressOf(pod).every((count, index) => count > (before[index] ?? 0));
    return this.until("writes, locks and watches to work", () => loaded.every(hasAdvanced));
  }

  get longestPauseMs(): number {
    return Math.max(...this.#all.map(({ longestPauseMs }) => longestPauseMs));
  }

  /** Checks the whole history: no acknowledged write is lost, no watch skipped a change, and no two processes held the lock. */
  async verify(): Promise<void> {
    await this.untilWorking();
    const acknowledged = this.#all.flatMap(({ id, written }) => Array.from({ length: written }, (_, n) => `load/${id}/${n + 1}`));
    await using client = this.connect();
    const stored = new Set((await client.list("load/")).map(({ key }) => key));
    const lost = acknowledged.filter((key) => !stored.has(key));
    const violations = this.#all.flatMap((pod) => pod.violations);
    const holds = this.#all.flatMap((pod) => pod.holds).sort((one, other) => one.from - other.from);
    const conflicts = holds.filter(
      ({ from, token }, index) => from < (holds[index - 1]?.until ?? 0) || token <= (holds[index - 1]?.token ?? 0),
    );
    deepStrictEqual({ lost, violations, conflicts }, { lost: [], violations: [], conflicts: [] });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.processes.endAll();
    this.#dns.close();
  }
}
