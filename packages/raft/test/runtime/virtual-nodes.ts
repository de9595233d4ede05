/** A cluster of single-group nodes that count their commands, in a virtual world. */
import type { Index } from "../../src/core/index.js";
import { checkNodeOptions } from "../../src/runtime/api/options.js";
import { submitProposal } from "../../src/runtime/group/requests.js";
import {
  NodeHost,
  type ProposeResult,
  type RaftError,
  type RaftNodeOptions,
  type StateMachine,
} from "../../src/runtime/index.js";
import { memberName } from "../../src/runtime/member-id.js";
import { DEFAULT_OPTIONS, type VirtualProcess, VirtualWorld } from "./virtual-world.js";

/** Counts the commands that it applies. */
export class Tally implements StateMachine {
  count = 0;
  apply(entries: readonly { readonly index: Index; readonly data: Uint8Array }[]): readonly Uint8Array[] {
    return entries.map(() => {
      this.count += 1;
      return Uint8Array.of(this.count & 255);
    });
  }
  *snapshot(): Iterable<Uint8Array> {
    yield Uint8Array.of(this.count & 255);
  }
  restore(chunk: Uint8Array): void {
    this.count = chunk[0] ?? 0;
  }
}

export interface VirtualNode extends VirtualProcess {
  host: NodeHost<Tally>;
}

export type Settled = { readonly error: RaftError | null; readonly result: ProposeResult | null };

export class VirtualNodes extends VirtualWorld<VirtualNode> {
  readonly nodes: readonly VirtualNode[] = this.processes;
  /** Overrides the derived cluster ID in later starts. */
  clusterId: string | undefined;
  readonly #options: Partial<RaftNodeOptions<Tally>>;
  readonly #optionsOf: (name: string) => Partial<RaftNodeOptions<Tally>>;

  constructor(
    names: readonly string[],
    options: Partial<RaftNodeOptions<Tally>> = {},
    each: (name: string) => Partial<RaftNodeOptions<Tally>> = () => ({}),
  ) {
    super();
    this.#options = options;
    this.#optionsOf = each;
    for (const name of names) this.add(name);
    for (const name of names) this.start(name);
  }

  node(name: string): VirtualNode {
    return this.at(name);
  }

  start(name: string): void {
    const node = this.node(name);
    const options: RaftNodeOptions<Tally> = {
      id: name,
      cluster: this.nodes.map((each) => ({ name: each.name, address: each.address })),
      directory: name,
      stateMachine: () => new Tally(),
      ...DEFAULT_OPTIONS,
      ...this.#options,
      ...this.#optionsOf(name),
    };
    const checked = { ...checkNodeOptions(options), clusterId: this.clusterId };
    node.host = new NodeHost<Tally>(checked, this.boot(node), options.stateMachine);
    node.host.onEvent = (event) => node.events.push(event);
    node.host.open(() => undefined);
  }

  /** Runs until there is a leader that all nodes know. */
  lead(): string {
    this.until("a leader that all follow", () => this.leader !== null);
    return this.leader ?? "";
  }

  /** The leader that all live nodes follow, or null if they disagree. */
  get leader(): string | null {
    const alive = this.nodes.filter(({ clock }) => clock.isAlive);
    const known = new Set(alive.map(({ host }) => host.running?.raft.leaderId ?? null));
    const [only] = [...known];
    return known.size === 1 && only !== null && only !== undefined ? memberName(only) : null;
  }

  propose(name: string, timeoutMs = 5000): { settled: Settled | null } {
    const outcome: { settled: Settled | null } = { settled: null };
    submitProposal(this.node(name).host, Uint8Array.of(1), timeoutMs, (error, result) => {
      outcome.settled = { error, result };
    });
    return outcome;
  }

  /** Starts sequential writes at this node. Returns a handle to inspect and stop them. */
  writing(name: string): { readonly done: () => number; readonly failed: readonly RaftError[]; stop(): void } {
    let done = 0;
    let stopped = false;
    const failed: RaftError[] = [];
    const next = (): void => {
      if (stopped) return;
      submitProposal(this.node(name).host, Uint8Array.of(1), 5000, (error, result) => {
        if (result !== null) done += 1;
        else if (error !== null) failed.push(error);
        this.scheduler.schedule(5000, next);
      });
    };
    next();
    return {
      done: () => done,
      failed,
      stop: () => {
        stopped = true;
      },
    };
  }
}
