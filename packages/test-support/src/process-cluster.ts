/**
 * The harness for a cluster of real processes. It knows each member's addresses, directory and latest process. A subclass adds
 * how to start its kind of member, and how to talk to it.
 */
import { join } from "node:path";
import { CLI } from "./bundles.js";
import { etcdArguments } from "./etcd.js";
import { freePorts } from "./ports.js";
import type { Child, Processes } from "./processes.js";

/** Each is host:port. */
export interface Addresses {
  readonly peer: string;
  readonly client: string;
}

/** The initial members, by name. */
export type InitialMembers = ReadonlyMap<string, Addresses>;

/** A program and its arguments. */
export type Command = readonly string[];

/** Reserves two loopback ports for each member. */
export async function onLoopback(names: readonly string[]): Promise<InitialMembers> {
  const ports = await freePorts(2 * names.length);
  const address = (index: number): string => `127.0.0.1:${ports[index]}`;
  return new Map(names.map((name, index) => [name, { peer: address(2 * index), client: address(2 * index + 1) }]));
}

export function portOf(address: string): number {
  return Number(address.slice(address.lastIndexOf(":") + 1));
}

export class ProcessCluster {
  /** The initial members. */
  readonly names: readonly string[];
  readonly folder: string;
  protected readonly processes: Processes;
  readonly #addresses: Map<string, Addresses>;
  readonly #children = new Map<string, Child>();
  readonly #killed = new WeakSet<Child>();

  constructor(processes: Processes, members: InitialMembers) {
    this.processes = processes;
    this.names = [...members.keys()];
    this.#addresses = new Map(members);
    this.folder = processes.folderOnDisk();
  }

  // ---- Addresses and directories ----

  /** Declares a member that joins later. */
  addMember(name: string, addresses: Addresses): void {
    this.#addresses.set(name, addresses);
  }

  addresses(name: string): Addresses {
    const addresses = this.#addresses.get(name);
    if (addresses === undefined) throw new Error(`the cluster has no member ${name}`);
    return addresses;
  }

  endpoint(name: string): string {
    return this.addresses(name).client;
  }

  /** The client addresses of the initial members. */
  get endpoints(): readonly string[] {
    return this.names.map((name) => this.endpoint(name));
  }

  /** The initial members, in the form that `--cluster` takes. */
  get peerList(): string {
    return this.names.map((name) => `${name}=${this.addresses(name).peer}`).join(",");
  }

  directory(name: string): string {
    return join(this.folder, name);
  }

  // ---- Command lines ----

  /** Runs the member with `quorate serve`. `program` may be another build. */
  serveCommand(name: string, program = CLI): Command {
    const flags = ["--cluster", this.peerList, "--data", this.directory(name), "--client-listen", this.endpoint(name)];
    return [process.execPath, program, "serve", "--name", name, ...flags];
  }

  etcdCommand(name: string, program = "etcd"): Command {
    const peerUrls = Object.fromEntries(this.names.map((each) => [each, `http://${this.addresses(each).peer}`]));
    const clientUrl = `http://${this.endpoint(name)}`;
    return [program, ...etcdArguments({ name, directory: this.directory(name), clientUrl, peerUrls })];
  }

  // ---- Processes ----

  /** Starts or restarts a member, and does not wait for it. */
  spawn(name: string, [program = "", ...args]: Command, environment: Readonly<Record<string, string>> = {}): Child {
    const child = this.processes.start(name, program, args, environment);
    this.#children.set(name, child);
    return child;
  }

  /** The member's latest process. */
  member(name: string): Child {
    const child = this.#children.get(name);
    if (child === undefined) throw new Error(`the member ${name} was never started`);
    return child;
  }

  isRunning(name: string): boolean {
    return this.#children.get(name)?.running === true;
  }

  /** Resolves with the exit code once the process has exited, or with null if the signal ended it. */
  async kill(name: string, signal: NodeJS.Signals = "SIGKILL"): Promise<number | null> {
    const child = this.member(name);
    if (signal === "SIGKILL") this.#killed.add(child);
    child.kill(signal);
    return (await child.ended).code;
  }

  /** Asks the member to shut down, and resolves with its exit code. */
  stop(name: string): Promise<number | null> {
    return this.kill(name, "SIGTERM");
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#children.keys()].map((name) => this.kill(name)));
  }

  pause(name: string): void {
    this.member(name).kill("SIGSTOP");
  }

  resume(name: string): void {
    this.member(name).kill("SIGCONT");
  }

  /** Throws if a member has exited, unless the test's own SIGKILL ended it. */
  checkAlive(): void {
    for (const [name, child] of this.#children)
      if (!child.running && !(this.#killed.has(child) && child.end?.signal === "SIGKILL"))
        throw new Error(`${name} has exited (${JSON.stringify(child.end)}):\n${this.describe()}`);
  }

  /** What each member has last reported, for the message of a failure. */
  describe(): string {
    return [...this.#children.keys()].map((name) => `${name}: ${this.describeMember(name)}`).join("\n");
  }

  protected describeMember(name: string): string {
    return this.member(name).errors.slice(-2000);
  }
}
