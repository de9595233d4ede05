/** Real nodes, replicas and hosts behind one interface, with the steps of docs/guides/disaster.md. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as current from "@quorate/raft";
import { freePorts, GENEROUS_MS, pause, present, until } from "@quorate/test-support";

export type Library = typeof current;
export type Kind = "node" | "replica" | "host";

/** A set of numbers, so that a write can be retried. With a path, the set is in that file. */
function numbers(path: string | null) {
  const state: { values: number[]; records: Record<string, string | undefined> } =
    path !== null && existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : { values: [], records: {} };
  const durable: current.DurableStorage = {
    open: () => Object.entries(state.records).map(([key, hex = ""]) => ({ key, value: Buffer.from(hex, "hex") })),
    transaction(body) {
      for (const { key, value } of body()) state.records[key] = value === null ? undefined : Buffer.from(value).toString("hex");
      writeFileSync(path ?? "", JSON.stringify(state));
    },
    sync: (done) => done(null),
    beginRestore: () => undefined,
    close: () => undefined,
  };
  return {
    values: () => [...new Set(state.values)].sort((a, b) => a - b),
    apply: (entries: readonly current.CommittedEntry[]) =>
      entries.map(({ data }) => Uint8Array.of(state.values.push(Number(Buffer.from(data).toString())))),
    snapshot: () => [Buffer.from(JSON.stringify(state.values))],
    restore: (chunk: Uint8Array) => void Object.assign(state, { values: JSON.parse(Buffer.from(chunk).toString()) }),
    ...(path !== null && { durable }),
  };
}

/** Padded, so that a few commands fill a segment of the log. */
const commandOf = (value: number): Uint8Array => Buffer.from(String(value).padEnd(4000));

type Machine = ReturnType<typeof numbers>;

interface Member {
  readonly host?: current.RaftHost<Machine>;
  node(group: string): Promise<current.RaftNode<Machine>>;
  close(): Promise<void>;
}

export const LEASES = { leases: true, electionTimeoutMs: 500 };
const OPTIONS = { ...LEASES, heartbeatIntervalMs: 50, snapshotLogEntries: 10, trailingEntries: 0, segmentBytes: 65_536 };

/** Repeats a call that an election has interrupted. */
async function retrying<T>(call: () => Promise<T>): Promise<T> {
  let outcome: { value: T } | current.RaftError | undefined;
  const settles = async (): Promise<boolean> => {
    outcome = await call().then(
      (value) => ({ value }),
      (error: current.RaftError) => error,
    );
    return !(outcome instanceof Error) || (outcome.retry ?? "never") === "never";
  };
  await until(settles, () => `a call to succeed: ${outcome instanceof Error && outcome.message}`);
  if (outcome instanceof Error) throw outcome;
  return present(outcome, "a result").value;
}

export class DrillCluster {
  readonly groups: readonly string[];
  readonly #kind: Kind;
  readonly #isOnDisk: boolean;
  readonly #folder: string;
  readonly #members = new Map<string, Member>();
  #addresses = new Map<string, string>();
  #initial = ["a", "b", "c"];
  #token = "first";
  /** The option `join` of every member. */
  #joins = false;

  constructor(kind: Kind, isOnDisk: boolean, folder: string) {
    this.#kind = kind;
    this.#isOnDisk = isOnDisk;
    this.#folder = folder;
    this.groups = kind === "host" ? ["orders", "users"] : ["only"];
  }

  directory(name: string): string {
    return join(this.#folder, `${this.#token}-${name}`);
  }

  file(group: string): string {
    return join(this.#folder, `${group}.backup`);
  }

  #record(name: string) {
    return { name, address: present(this.#addresses.get(name), name) };
  }

  member(name: string): Member {
    return present(this.#members.get(name), name);
  }

  async bootstrap(library: Library): Promise<void> {
    this.#addresses = new Map((await freePorts(3)).map((port, at) => ["abc".charAt(at), `127.0.0.1:${port}`]));
    await Promise.all(this.#initial.map((name) => this.open(name, library)));
    for (const group of this.groups) await retrying(async () => this.member("a").host?.createGroup(group));
  }

  async open(name: string, library = current, joins = this.#joins): Promise<void> {
    const directory = this.directory(name);
    const stateMachine = (_group = "", id = 0) => numbers(this.#isOnDisk ? join(directory, `database-${id}`) : null);
    const common = { ...OPTIONS, directory, address: this.#record(name).address, stateMachine };
    const cluster = this.#initial.map((each) => this.#record(each));
    const listed = { ...common, id: name, cluster, clusterToken: this.#token, join: joins };
    if (this.#kind === "node") {
      const node = await library.openRaftNode(listed);
      this.#members.set(name, { node: async () => node, close: () => node.close({ handOver: false }) });
    } else if (this.#kind === "replica") {
      const discover = [...this.#addresses.values()];
      const replica = await library.openReplica({ ...common, name, discover, insecure: true }, { log: () => undefined });
      this.#members.set(name, { node: () => replica.started, close: () => replica.close({ leave: false }) });
    } else {
      const host = await library.openRaftHost(listed);
      const node = async (group: string) => {
        await until(
          () => host.group(group) !== null,
          () => `${group} on ${name}`,
        );
        return present(host.group(group) ?? undefined, group);
      };
      this.#members.set(name, { host, node, close: () => host.close({ handOver: false }) });
    }
  }

  async stop(names: readonly string[] = [...this.#members.keys()]): Promise<void> {
    await Promise.all(names.map((name) => this.member(name).close()));
  }

  async destroy(...names: string[]): Promise<void> {
    await this.stop(names);
    for (const name of names) rmSync(this.directory(name), { recursive: true });
  }

  async write(name: string, values: readonly number[]): Promise<void> {
    for (const group of this.groups) {
      const node = await this.member(name).node(group);
      for (const value of values) await retrying(() => node.propose(commandOf(value)));
    }
  }

  /** Reads a group through a member, once that member is one of three voters. */
  async read(name: string, group: string): Promise<number[]> {
    const node = await this.member(name).node(group);
    const votes = (): boolean => {
      const { voters, members, incarnation, configuration } = node.status();
      const isVoter = members.some((member) => member.voter && member.incarnation === incarnation);
      return voters.length === 3 && isVoter && configuration.committed && !configuration.joint;
    };
    await until(votes, () => `${name} to vote: ${JSON.stringify(node.status())}`);
    return retrying(() => node.read((machine) => machine.values(), { consistency: "lease" }));
  }

  /** Changes the hosts first, and then each group. Replicas make their own changes. */
  async #change(through: string, change: (membership: current.Membership) => Promise<unknown>): Promise<void> {
    if (this.#kind === "replica") return;
    const member = this.member(through);
    const nodes = await Promise.all(this.groups.map((group) => member.node(group)));
    for (const { membership } of [...(member.host ? [member.host] : []), ...nodes])
      await retrying(() => change(membership)).catch((error: current.RaftError) => {
        // An attempt with an unknown outcome has made the change.
        if (error.code !== "alreadyMember" && error.code !== "unknownMember") throw error;
        return membership.wait({ timeoutMs: GENEROUS_MS });
      });
  }

  /** The member loses its disk, and is restarted at once, as by a supervisor. Only then does the operator replace it. */
  async replace(name: string, joins = this.#joins): Promise<void> {
    await this.destroy(name);
    await this.open(name, current, joins);
    const through = name === "a" ? "b" : "a";
    await this.#change(through, (membership) => membership.remove(name));
    await this.#change(through, (membership) => membership.add(this.#record(name)));
  }

  get isRebuilt(): boolean {
    return this.#token !== "first";
  }

  /** Writes new values through every member, whatever its state, until `stop`. `acknowledged` has them by group. */
  keepWriting(): { readonly acknowledged: ReadonlyMap<string, number[]>; stop(): Promise<unknown> } {
    const acknowledged = new Map(this.groups.map((group) => [group, [] as number[]]));
    let [next, isOver] = [1000, false];
    const write = async (name: string, group: string): Promise<void> => {
      for (; !isOver; await pause(50)) {
        const [member, value] = [this.member(name), next++];
        // A replica that waits to be admitted has no node yet, and neither has an empty host.
        const node =
          member.host === undefined
            ? await Promise.race([member.node(group), pause(50)]).catch(() => null)
            : member.host.group(group);
        await node?.propose(commandOf(value), { timeoutMs: 1000 }).then(
          () => acknowledged.get(group)?.push(value),
          () => undefined,
        );
      }
    };
    const done = Promise.all([...this.#members.keys()].flatMap((name) => this.groups.map((group) => write(name, group))));
    return {
      acknowledged,
      stop: () => {
        isOver = true;
        return done;
      },
    };
  }

  /** Starts a new cluster from the backup files, or from the directory that `fill` creates. */
  async rebuild(
    fill?: (directory: string, cluster: Parameters<Library["restoreDirectory"]>[2]) => Promise<unknown>,
  ): Promise<void> {
    this.#token = "second";
    this.#initial = ["a"];
    const cluster = { ...this.#record("a"), token: this.#token, ...LEASES };
    if (this.#kind !== "host")
      await (fill?.(this.directory("a"), cluster) ?? current.restoreDirectory(this.file("only"), this.directory("a"), cluster));
    this.#joins = true;
    // A new cluster of hosts starts with an empty directory, so it has to bootstrap once.
    await this.open("a", current, this.#kind !== "host");
    for (const group of this.groups) await this.member("a").host?.restoreGroup(group, this.file(group));
    if (this.#kind === "host") {
      await this.stop(["a"]);
      await this.open("a");
    }
    for (const name of ["b", "c"]) await this.open(name);
    await this.#change("a", (membership) => membership.add([this.#record("b"), this.#record("c")]));
  }
}
