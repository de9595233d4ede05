/** Clusters of etcd or Quorate processes that are started with the same flags, and the tools that move data between them. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { type Child, CLI, freePorts, type Processes, present, until } from "@quorate/test-support";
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

export class Cluster {
  readonly members: readonly Member[];
  readonly children = new Map<Member, Child>();
  readonly #processes: Processes;
  readonly #tls: ConnectTlsOptions | undefined;

  private constructor(processes: Processes, members: readonly Member[], tls?: ConnectTlsOptions) {
    this.#processes = processes;
    this.members = members;
    this.#tls = tls;
  }

  static async plan(processes: Processes, size: number, tls?: ConnectTlsOptions): Promise<Cluster> {
    const [folder, ports] = [processes.folder(), await freePorts(3 * size)];
    const url = (index: number, isSecure = tls !== undefined): string => `http${isSecure ? "s" : ""}://127.0.0.1:${ports[index]}`;
    const members = Array.from({ length: size }, (_, index) => ({
      name: `m${index}`,
      directory: join(folder, `m${index}`),
      clientUrl: url(3 * index),
      peerUrl: url(3 * index + 1),
      metricsUrl: url(3 * index + 2, false),
    }));
    return new Cluster(processes, members, tls);
  }

  /** The same names and URLs with new data directories, as in a migration in place. */
  successor(): Cluster {
    const folder = this.#processes.folder();
    const members = this.members.map((member) => ({ ...member, directory: join(folder, member.name) }));
    return new Cluster(this.#processes, members, this.#tls);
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
    for (const member of this.members) await run(this.#processes, program, file, ...this.identityFlags(member));
  }

  launch(program: Program, member: Member, flags: readonly string[] = []): void {
    const { clientUrl, peerUrl } = member;
    const urls = [`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`, `--listen-peer-urls=${peerUrl}`];
    this.children.set(member, start(this.#processes, program, ...this.identityFlags(member), ...urls, ...flags));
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
      for (const child of this.children.values()) if (!child.running) throw new Error(`a member exited: ${child.errors}`);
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

  async kill(member: Member, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    const child = this.children.get(member);
    child?.kill(signal);
    await child?.ended;
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => this.kill(member)));
  }
}
