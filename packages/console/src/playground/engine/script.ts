/**
 * Runs the script of a guided scenario. A script is a generator that injects faults and yields conditions to wait for. It can
 * delay and drop messages, but it never sets a node's state: the production code produces everything that the user sees.
 */
import type { ActionKind } from "../model/actions.js";
import type { Chapter } from "../model/frame.js";
import type { RuleId } from "../model/rules.js";
import { perform } from "./perform.js";
import type { NodeEvent, Raft } from "./raft.js";
import { write } from "./requests.js";
import type { Sandbox } from "./sandbox.js";
import type { MessageFilter } from "./wires.js";

export type Steps<Result = void> = Generator<() => boolean, Result, void>;
export type Script = (stage: Stage) => Steps;

export class Stage {
  readonly sandbox: Sandbox;
  readonly chapters: Chapter[] = [];
  /** Every event since the script began. */
  readonly seen: { readonly name: string; readonly event: NodeEvent }[] = [];
  /** If set, only the vote requests of these nodes are delivered. */
  candidates: string | null = null;
  /** Further messages to lose. */
  loses: MessageFilter | null = null;
  #steps: Steps | null;
  #condition: () => boolean = () => true;

  constructor(sandbox: Sandbox, script: Script) {
    this.sandbox = sandbox;
    this.#steps = script(this);
    sandbox.afterStep = () => this.#resume();
    sandbox.onEvent = (name, event) => this.seen.push({ name, event });
    sandbox.wires.loses = (message, from, to) =>
      message.type === "RequestPreVote" && this.candidates !== null
        ? !this.candidates.includes(from)
        : this.loses?.(message, from, to) === true;
    sandbox.guarded(() => this.#resume());
  }

  get isOver(): boolean {
    return this.#steps === null;
  }

  /** Ends the script and its interference with the network. Crashed nodes and partitions stay as they are. */
  stop(): void {
    if (this.#steps === null) return;
    this.#steps = null;
    this.sandbox.afterStep = null;
    this.sandbox.onEvent = null;
    this.sandbox.wires.loses = null;
    this.sandbox.wires.setDelays();
  }

  #resume(): void {
    while (this.#steps !== null && this.#condition()) {
      const next = this.#steps.next();
      if (next.done === true) this.stop();
      else this.#condition = next.value;
    }
  }

  // ---- For scripts ----

  /** The node's latest core, even if the node is down. */
  core(name: string): Raft {
    const core = this.sandbox.cores.get(name);
    if (core === undefined) throw new Error(`${name} has not started`);
    return core;
  }

  /** The terms of a node's entries, such as "1 1 2". */
  terms(name: string): string {
    const core = this.core(name);
    return Array.from({ length: core.lastLogIndex }, (_, position) => core.termAt(position + 1)).join(" ");
  }

  /** The first node that emitted a matching event, among the events from `since` on. */
  who(matches: (event: NodeEvent) => boolean, since = 0): string | undefined {
    return this.seen.find(({ event }, index) => index >= since && matches(event))?.name;
  }

  act(kind: ActionKind, target = ""): void {
    perform(this.sandbox, { kind, target });
  }

  *wait(milliseconds: number): Steps {
    let isDue = false;
    this.sandbox.scheduler.schedule(milliseconds * 1000, () => {
      isDue = true;
    });
    yield () => isDue;
  }

  /** Waits until the condition holds for each of the named nodes. */
  *all(names: string, holds: (core: Raft) => boolean): Steps {
    yield () =>
      names.split("").every((name) => {
        const core = this.sandbox.raftOf(name);
        return core !== null && holds(core);
      });
  }

  /** Begins a step of the guide. Playback pauses here, before whatever the script does next. */
  *say(rule: RuleId | null, text: string): Steps {
    // Let the current turn finish, so that its events and messages are visible.
    yield* this.wait(0.01);
    this.chapters.push({ at: this.sandbox.now, text, rule });
    yield* this.wait(0.5);
  }

  /** States the outcome. `holds` is whether the nodes' state really shows it. */
  conclude(rule: RuleId, holds: boolean, text: string): void {
    this.chapters.push({ at: this.sandbox.now, text, rule, holds });
  }

  /** Makes a node win the next election, by expiring its timer and losing the requests of all other candidates. */
  *elect(name: string): Steps {
    this.candidates = name;
    while (this.sandbox.raftOf(name)?.role !== "leader") {
      if (this.sandbox.raftOf(name)?.role !== "candidate") this.act("timeout", name);
      const until = this.sandbox.now + 80_000;
      this.sandbox.scheduler.schedule(80_000, () => {});
      yield () => this.sandbox.raftOf(name)?.role === "leader" || this.sandbox.now >= until;
    }
    // Let the new leader finish its turn.
    yield* this.wait(0.01);
  }

  *restart(name: string): Steps {
    this.act("restart", name);
    yield () => this.sandbox.raftOf(name) !== null;
  }

  /** Writes through a node, and waits until all the named nodes have applied the write. */
  *commit(name: string, appliedBy: string): Steps {
    const pending = write(this.sandbox, name);
    yield () => pending.state === "done";
    const index = this.core(name).commitIndex;
    yield* this.all(appliedBy, ({ lastApplied }) => lastApplied >= index);
  }

  /** From now on, a follower receives entries only up to its limit, which defaults to none. Heartbeats still arrive. */
  limitEntries(limits: Readonly<Record<string, number>>): void {
    this.loses = (message, _from, to) =>
      message.type === "AppendEntries" && message.prevLogIndex + message.entries.length > (limits[to] ?? 0);
  }
}
