/** Runs servers of the built program, and collects their status reports. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import {
  type Addresses,
  CLI,
  type InitialMembers,
  onLoopback,
  ProcessCluster,
  type Processes,
  until,
} from "@quorate/test-support";

export interface Reported {
  readonly role: string;
  readonly term: number;
  readonly leader: string | null;
  readonly state: string;
  readonly lastApplied: number;
  readonly snapshotIndex: number;
}

export interface ServersOptions {
  /** The initial members. Default: a, b and c. */
  readonly names?: readonly string[];
  /** Further arguments of `quorate serve`. */
  readonly words?: readonly string[];
}

export class Servers extends ProcessCluster {
  /** Further arguments of `quorate serve`, for servers that are started from now on. */
  words: readonly string[];
  readonly #reports = new Map<string, Reported>();
  /** Called for every report of a running server. */
  onReport: (name: string, report: Reported) => void = () => {};

  private constructor(processes: Processes, members: InitialMembers, options: ServersOptions) {
    super(processes, members);
    this.words = options.words ?? [];
  }

  static async make(processes: Processes, options: ServersOptions = {}): Promise<Servers> {
    return new Servers(processes, await onLoopback(options.names ?? ["a", "b", "c"]), options);
  }

  /** Starts all servers, and waits until they know their leader. */
  static async start(processes: Processes, options: ServersOptions = {}): Promise<Servers> {
    const servers = await Servers.make(processes, options);
    servers.startAll();
    await servers.settled(servers.names);
    return servers;
  }

  /** `program` may be another build. */
  start(name: string, program = CLI): void {
    const joins = this.names.includes(name) ? [] : ["--join", "--peer-address", this.addresses(name).peer];
    this.#reports.delete(name);
    const child = this.spawn(name, [...this.serveCommand(name, program), ...joins, "--json-status", ...this.words]);
    child.onLine((line) => {
      const report = parse(line);
      if (report === null || !child.running) return;
      this.#reports.set(name, report);
      this.onReport(name, report);
    });
  }

  startAll(program = CLI): void {
    for (const name of this.names) this.start(name, program);
  }

  /** Starts a new server, which waits to be added. */
  join(name: string, addresses: Addresses): void {
    this.addMember(name, addresses);
    this.start(name);
  }

  override async kill(name: string, signal?: NodeJS.Signals): Promise<number | null> {
    this.#reports.delete(name);
    const code = await super.kill(name, signal);
    this.#reports.delete(name);
    return code;
  }

  report(name: string): Reported | null {
    return this.#reports.get(name) ?? null;
  }

  /** The one that leads in the highest term that any server reports. */
  leader(): string | null {
    const leaders = [...this.#reports.keys()].filter((name) => this.isRunning(name) && this.report(name)?.role === "leader");
    leaders.sort((one, other) => (this.report(other)?.term ?? 0) - (this.report(one)?.term ?? 0));
    return leaders[0] ?? null;
  }

  async waitForLeader(): Promise<string> {
    let leader: string | null = null;
    await until(
      () => {
        leader = this.leader();
        return leader !== null;
      },
      () => `a leader; ${this.describe()}`,
    );
    return leader ?? "";
  }

  /** Waits until these servers agree on a leader. */
  async settled(names: readonly string[]): Promise<void> {
    await until(
      () => this.leader() !== null && names.every((name) => this.isRunning(name) && this.report(name)?.leader === this.leader()),
      () => `${names.join(", ")} to know their leader; ${this.describe()}`,
    );
  }

  /** Sends SIGKILL to the leader, and waits for the others to elect a new one. */
  async killLeader(): Promise<{ readonly killed: string; readonly rest: readonly string[] }> {
    const killed = await this.waitForLeader();
    await this.kill(killed);
    const rest = this.names.filter((name) => name !== killed);
    await this.settled(rest);
    return { killed, rest };
  }

  async restart(name: string): Promise<void> {
    this.start(name);
    await this.settled(this.names);
  }

  protected override describeMember(name: string): string {
    return `${JSON.stringify(this.report(name))} ${super.describeMember(name)}`;
  }

  /** Whether its directory shows that it died while it wrote a snapshot. */
  diedInSnapshot(name: string): boolean {
    return has(join(this.directory(name), "snapshots"), (file) => /^(taking|receiving)-\d+\.tmp$/.test(file));
  }

  /** … or while it prepared, filled or named a segment of the log. */
  diedInSegmentChange(name: string): boolean {
    return has(join(this.directory(name), "log"), (file) => file === "prepared.tmp");
  }
}

function has(folder: string, fits: (file: string) => boolean): boolean {
  return existsSync(folder) && readdirSync(folder).some(fits);
}

function parse(line: string): Reported | null {
  if (!line.startsWith("{")) return null;
  const value = JSON.parse(line) as { readonly type?: unknown } & Reported;
  return value.type === "status" ? value : null;
}
