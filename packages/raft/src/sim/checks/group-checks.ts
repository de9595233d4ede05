/** Puts one group of a simulated host under the checks of a single group: Raft's rules, the reference model and persistent state. */
import type { Configuration, MemberId, Message, Output, Raft, RaftStart } from "../../core/index.js";
import { standInFor } from "../../runtime/host/list/stand-in.js";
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
  /** Set while the group is being restored: the member whose log will hold the backup. */
  #restorer: MemberId | null = null;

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
    const raft = new SteppedRaft(start, (record) => clock.isAlive && this.#record(record));
    raft.onStep = (output) => {
      stepped(output);
      if (clock.isAlive) this.#observer.stepped?.(host);
    };
    if (previous === undefined && isRestorer(raft.id, founding)) this.#restorer = raft.id;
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
    const isRestored =
      record.type === "start" && record.node === this.#restorer && record.logStart.index + record.entries.length > 0;
    if (isRestored) {
      this.#restorer = null;
      this.#rules.restoredAt = record.entries.at(-1)?.index ?? 0;
    }
    const refusal = isRestored ? this.#reference.acceptRestored(record) : this.#reference.accept(record);
    if (refusal !== null) this.#complain(`the reference model rejects a step: ${refusal}`);
  }
}

/** Whether the group was created with the stand-in for this member. */
function isRestorer(id: MemberId, founding: Configuration | null): boolean {
  return founding?.members.some((member) => member.id === standInFor({ ...member, id }).voters[0]) === true;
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
