/** Puts one group of a simulated host under the checks of a single group: Raft's rules, the reference model and persistent state. */
import type { Configuration, MemberId, Message, Output, Raft, RaftStart } from "../../core/index.js";
import type { NodeEvent } from "../../runtime/index.js";
import type { Observer } from "../cluster.js";
import type { VirtualClock } from "../ports/virtual-clock.js";
import { Reference, TracedRaft, type TraceRecord } from "../reference/index.js";
import { PersistentStateChecker } from "./persistent-state-checker.js";
import { RaftRules } from "./raft-rules.js";
import { ruleObserver } from "./step-checks.js";

export class GroupChecks {
  readonly #complain: (text: string) => never;
  readonly #rules: RaftRules;
  readonly #observer: Observer;
  readonly #reference = new Reference();
  /** Each host's latest core. */
  readonly #cores = new Map<string, Raft>();
  /** True once a host has begun to fill the group from a backup. */
  isRestored = false;
  /** The initial member of a restored group that is starting for the first time. */
  #filled: MemberId | null = null;
  /** What the first of them has started with. */
  #backup: string | null = null;

  constructor(complain: (text: string) => never) {
    this.#complain = complain;
    this.#rules = new RaftRules(complain);
    this.#observer = ruleObserver(this.#rules, new PersistentStateChecker(complain));
  }

  /** Creates the group's next core on a host. A test may still call the core of a dead process, which affects nobody. */
  newRaft(
    host: string,
    clock: VirtualClock,
    start: RaftStart,
    founding: Configuration | null,
    stepped: (output: Output) => void,
  ): Raft {
    const previous = this.#cores.get(host);
    if (previous !== undefined) {
      // A host with an empty disk is another member, which has promised nothing.
      const isWiped = previous.id !== start.id;
      this.#record({ type: "stop", node: previous.id, forGood: isWiped });
      if (isWiped) this.#observer.wiped?.(host);
    }
    if (this.isRestored && previous === undefined && founding?.voters.includes(start.id) === true) this.#filled = start.id;
    const raft = new SteppedRaft(start, (record) => clock.isAlive && this.#record(record));
    raft.onStep = (output) => {
      stepped(output);
      if (clock.isAlive) this.#observer.stepped?.(host);
    };
    this.#cores.set(host, raft);
    this.#observer.started?.(host, raft);
    this.#observer.opened?.(host, raft);
    return raft;
  }

  event(host: string, event: NodeEvent): void {
    this.#observer.event?.(host, event, this.#cores.get(host) ?? null);
  }

  sent(from: string, to: string, message: Message): void {
    const raft = this.#cores.get(from) ?? this.#complain(`${from} sends ${message.type}, but has never started the group`);
    this.#observer.sent?.(from, to, message, raft);
  }

  #record(record: TraceRecord): void {
    const isRestored = record.type === "start" && record.node === this.#filled;
    if (isRestored) {
      this.#filled = null;
      const last = record.logStart.index + record.entries.length;
      const backup = `term ${record.currentTerm} and the entries up to ${last}`;
      this.#backup ??= backup;
      if (last === 0 || backup !== this.#backup)
        this.#complain(`${record.node} starts a restored group with ${backup}, but every initial member must have the backup`);
    }
    const refusal = isRestored ? this.#reference.acceptRestored(record) : this.#reference.accept(record);
    if (refusal !== null) this.#complain(`the reference model rejects a step: ${refusal}`);
  }
}

/** Reports its own steps, because checking all of a host's groups after each step of the host would take quadratic time. */
class SteppedRaft extends TracedRaft {
  onStep: ((output: Output) => void) | null = null;

  override take(): Output {
    const output = super.take();
    this.onStep?.(output);
    return output;
  }
}
