/**
 * Starts clusters of fixtures/member.ts, with real processes, real disks and loopback sockets. The processes run the built
 * package, as a user's program does.
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  type Child,
  type InitialMembers,
  onLoopback,
  ProcessCluster,
  type Processes,
  portOf,
  until,
} from "@quorate/test-support";
import type { NodeStatus } from "../../src/index.js";

const FIXTURES = fileURLToPath(new URL("./fixtures/dist", import.meta.url));

export interface MemberOptions {
  /** Options of openRaftNode. */
  readonly options?: Readonly<Record<string, unknown>>;
  readonly environment?: Readonly<Record<string, string>>;
  /** A command that runs the member: its words come before `node`. */
  readonly under?: readonly string[];
}

export type Answer =
  | { readonly ok: true; readonly index: number; readonly term: number; readonly value: number }
  | { readonly ok: false; readonly code: string; readonly outcome: string; readonly message: string };

export class Cluster extends ProcessCluster {
  readonly #program: string;
  readonly #options: MemberOptions;

  private constructor(processes: Processes, members: InitialMembers, options: MemberOptions) {
    super(processes, members);
    this.#program = join(processes.withBundles(FIXTURES), "member.js");
    this.#options = options;
  }

  static async make(processes: Processes, names: readonly string[], options: MemberOptions = {}): Promise<Cluster> {
    return new Cluster(processes, await onLoopback(names), options);
  }

  /** The peer ports, in the order of `names`. */
  get ports(): readonly number[] {
    return this.names.map((name) => portOf(this.addresses(name).peer));
  }

  /** The record of its effects, over all its lives. */
  effects(name: string): string {
    return join(this.folder, `${name}.effects`);
  }

  /** Starts a member, once more if it ran before; does not wait for it. */
  start(name: string, more: MemberOptions = {}): Child {
    const command = [...(more.under ?? this.#options.under ?? []), process.execPath, this.#program, name];
    return this.spawn(name, command, {
      CLUSTER: this.peerList,
      DATA: this.directory(name),
      OPTIONS: JSON.stringify({ ...this.#options.options, ...more.options }),
      ...this.#options.environment,
      ...more.environment,
    });
  }

  async startAll(more: (name: string) => MemberOptions = () => ({})): Promise<void> {
    for (const name of this.names) this.start(name, more(name));
    for (const name of this.names) await waitOpen(this.member(name));
  }

  async restart(name: string, more: MemberOptions = {}): Promise<void> {
    this.start(name, more);
    await waitOpen(this.member(name));
  }

  /** Says a line and takes the first answer of that type; earlier lines of other types are dropped. */
  async ask<T>(name: string, line: string, type: string): Promise<T> {
    const member = this.member(name);
    member.send(line);
    return JSON.parse(await member.waitForLine((each) => each.startsWith(`{"type":"${type}"`), `an answer to "${line}"`)) as T;
  }

  status(name: string): Promise<NodeStatus> {
    return this.ask(name, "status", "status");
  }

  add(name: string, amount: number): Promise<Answer> {
    return this.ask(name, `add ${amount}`, "answer");
  }

  /** The value as a linearizable read sees it, asked again until it can be had: a read changes nothing. */
  async value(name: string): Promise<number> {
    let value = 0;
    await until(
      async () => {
        const answer = await this.ask<{ ok: boolean; value: number }>(name, "value", "value");
        value = answer.value;
        return answer.ok;
      },
      () => `a read on ${name}`,
    );
    return value;
  }

  /** Waits until all of `names` know one leader among them in one term. */
  async leader(names: readonly string[] = this.names): Promise<{ readonly name: string; readonly term: number }> {
    let found = { name: "", term: 0 };
    await until(
      async () => {
        const all = await Promise.all(names.map((name) => this.status(name)));
        found = { name: all[0]?.leader?.name ?? "", term: all[0]?.currentTerm ?? 0 };
        return (
          names.includes(found.name) &&
          all.every((each) => each.leader?.name === found.name && each.currentTerm === found.term) &&
          all.some((each) => each.id === found.name && each.role === "leader")
        );
      },
      () => `a leader of ${names.join(", ")}`,
    );
    return found;
  }

  /** Waits until all of `names` have applied what the furthest of them knows to be committed. */
  async caughtUp(names: readonly string[] = this.names): Promise<void> {
    await until(
      async () => {
        const all = await Promise.all(names.map((name) => this.status(name)));
        const furthest = Math.max(...all.map((each) => each.lastLogIndex));
        return all.every((each) => each.lastApplied === furthest);
      },
      () => `${names.join(", ")} to hold the same`,
    );
  }

  async closeAll(names: readonly string[] = this.names): Promise<void> {
    for (const name of names) this.member(name).send("close");
    for (const name of names) await this.member(name).ended;
  }
}

export async function waitOpen(member: Child): Promise<void> {
  await member.waitForLine((line) => line === '{"type":"open"}', "that it is open");
}

export const NAMES = ["a", "b", "c"] as const;
