/** Clusters of etcd or Quorate processes that are started with the same flags, and the tools that move data between them. */
import { spawnSync } from "node:child_process";
import {
  type Child,
  CLI,
  freePorts,
  type InitialMembers,
  onLoopback,
  ProcessCluster,
  type Processes,
  present,
  until,
} from "@quorate/test-support";
import { MemberClient } from "../../src/cli/calls/member-client.js";
import { type ConnectAuthOptions, type ConnectTlsOptions, clientCredentials } from "../../src/client/index.js";
import { Maintenance } from "../../src/protocol/gen/maintenance_pb.js";

/** A program and its first arguments. */
export type Program = readonly [string, ...string[]];

export const QUORATE: Program = [process.execPath, CLI];

/** The programs of one version of etcd. Before 3.5, etcdctl also did the work of etcdutl. */
export interface EtcdPrograms {
  readonly etcd: string;
  readonly etcdctl: string;
  readonly etcdutl: string;
}

export function versionOf(program: string): string | undefined {
  return /\d+\.\d+\.\d+/.exec(spawnSync(program, ["--version"], { encoding: "utf8" }).stdout ?? "")?.[0];
}

export interface Outcome {
  readonly code: number | null;
  readonly out: string;
  readonly errors: string;
}

export async function outcomeOf(child: Child): Promise<Outcome> {
  const { code } = await child.ended;
  return { code, out: child.lines.join("\n"), errors: child.errors };
}

export function start(processes: Processes, [command, ...first]: Program, ...words: readonly string[]): Child {
  return processes.start(words[0] ?? command, command, [...first, ...words], { ETCDCTL_API: "3" });
}

/** Returns the standard output, or throws if the program fails. */
export async function run(processes: Processes, program: Program, ...words: readonly string[]): Promise<string> {
  const { code, out, errors } = await outcomeOf(start(processes, program, ...words));
  if (code !== 0) throw new Error(`${[...program, ...words].join(" ")} exited with ${code}: ${errors}`);
  return out;
}

export interface Member {
  readonly name: string;
  readonly directory: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly metricsUrl: string;
}

export class Cluster extends ProcessCluster {
  readonly members: readonly Member[];
  readonly #metricsPorts: readonly number[];
  readonly #tls: ConnectTlsOptions | undefined;

  private constructor(processes: Processes, members: InitialMembers, metricsPorts: readonly number[], tls?: ConnectTlsOptions) {
    super(processes, members);
    this.#metricsPorts = metricsPorts;
    this.#tls = tls;
    const scheme = tls === undefined ? "http" : "https";
    this.members = [...members].map(([name, { client, peer }], index) => ({
      name,
      directory: this.directory(name),
      clientUrl: `${scheme}://${client}`,
      peerUrl: `${scheme}://${peer}`,
      metricsUrl: `http://127.0.0.1:${metricsPorts[index]}`,
    }));
  }

  static async plan(processes: Processes, size: number, tls?: ConnectTlsOptions): Promise<Cluster> {
    const names = Array.from({ length: size }, (_, index) => `m${index}`);
    return new Cluster(processes, await onLoopback(names), await freePorts(size), tls);
  }

  /** The same names and URLs with new data directories, as in a migration in place. */
  successor(): Cluster {
    const members = new Map(this.names.map((name) => [name, this.addresses(name)]));
    return new Cluster(this.processes, members, this.#metricsPorts, this.#tls);
  }

  get first(): Member {
    return present(this.members[0], "a member");
  }

  get initialCluster(): string {
    return this.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  }

  /** The flags that `etcd`, `etcdutl snapshot restore` and `quorate import` have in common. */
  identityFlags({ name, directory, peerUrl }: Member): readonly string[] {
    return [
      `--name=${name}`,
      `--data-dir=${directory}`,
      `--initial-cluster=${this.initialCluster}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
  }

  /** Runs `etcdutl snapshot restore` or `quorate import` for every member. */
  async restore(program: Program, file: string): Promise<void> {
    for (const member of this.members) await run(this.processes, program, file, ...this.identityFlags(member));
  }

  launch(program: Program, member: Member, flags: readonly string[] = []): void {
    const { clientUrl, peerUrl } = member;
    const urls = [`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`, `--listen-peer-urls=${peerUrl}`];
    this.spawn(member.name, [...program, ...this.identityFlags(member), ...urls, ...flags]);
  }

  async start(
    program: Program,
    flags: (member: Member) => readonly string[] = () => [],
    auth?: ConnectAuthOptions,
  ): Promise<void> {
    for (const member of this.members) this.launch(program, member, flags(member));
    await this.leader(auth);
  }

  client({ clientUrl }: Member, auth?: ConnectAuthOptions): Promise<MemberClient> {
    const settings = { timeoutMs: 60_000, credentials: clientCredentials(this.#tls), auth };
    return MemberClient.open(clientUrl.replace("http://", ""), settings);
  }

  /** Waits until all members agree on a leader. */
  async leader(auth?: ConnectAuthOptions): Promise<Member> {
    let leader: Member | undefined;
    let problem = "";
    const statusOf = async (member: Member) => {
      using client = await this.client(member, auth);
      return await client.rpc(Maintenance.method.status, {});
    };
    const agree = async (): Promise<boolean> => {
      this.checkAlive();
      const statuses = await Promise.all(this.members.map(statusOf)).catch((error: unknown) => {
        problem = String(error);
        return [];
      });
      leader = this.members[statuses.findIndex(({ header }) => statuses.every((each) => each.leader === header?.memberId))];
      return leader !== undefined;
    };
    await until(agree, () => `a leader: ${problem}`, 120_000, 100);
    return present(leader, "a leader");
  }
}
