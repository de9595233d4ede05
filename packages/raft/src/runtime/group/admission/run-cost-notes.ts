/**
 * Only a versioned leader runs commands, so it tells its followers what one costs. They keep that figure across an election, so
 * that a new leader is not flooded with their backlog. Without it, they limit only the work that they can measure.
 */
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";
import { type Cost, type CostEstimate, ZERO_COST } from "./cost.js";

type Context = Pick<GroupContext, "hostProcess" | "number">;

export class RunCostNotes {
  readonly #group: Context;
  readonly #raft: Raft;
  readonly #run: CostEstimate;
  #cost = ZERO_COST;
  /** The members that have been sent `#cost`. A lost note is not repeated, because any load soon produces the next. */
  readonly #notified = new Set<MemberId>();

  constructor(group: Context, raft: Raft, run: CostEstimate) {
    this.#group = group;
    this.#raft = raft;
    this.#run = run;
  }

  /** Called ahead of each message, so that a note wakes nobody. */
  sending(to: MemberId): void {
    const { cost } = this.#run;
    if (cost === ZERO_COST || this.#raft.role !== "leader") return;
    const { peers } = this.#group.hostProcess;
    if (cost !== this.#cost) this.#notified.clear();
    this.#cost = cost;
    const connection = this.#notified.has(to) ? null : peers.connectionTo(to, "main");
    if (connection === null) return;
    this.#notified.add(to);
    const note = { kind: "runCost", mean: Math.round(cost.mean), proven: Math.round(cost.proven) } as const;
    peers.send(connection, encodeNote(this.#group.number, note));
  }

  received(from: MemberId, cost: Cost): void {
    if (from === this.#raft.leaderId) this.#run.adopt(cost);
  }
}
