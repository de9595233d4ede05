/** What keeps a replica from serving. The status, the readiness check and the errors of requests all report these reasons. */
import type { NodeEvent } from "../../api/node.js";
import type { GroupContext } from "../context.js";
import { STATE_DROPPED } from "../machine/dropped-machine.js";
import type { RequestTarget } from "../requests.js";
import { recoveringIn } from "./status.js";

const MAX_OBSTACLES = 8;
/** The log counts as stalled when a write has waited this long, or for an election timeout if that is longer. */
const MIN_STALL_MS = 2000;

interface Subject
  extends Pick<RequestTarget, "clock" | "leader" | "options" | "refusal" | "running">,
    Pick<GroupContext, "warning"> {
  readonly hostProcess: { readonly diskShortage: string | null };
}

export class Health {
  readonly #group: Subject;
  /** The warnings since this node last knew a leader, oldest first. They explain why it cannot serve, and what to do. */
  #warnings: readonly string[] = [];
  #reportedRecovery: string | null = null;

  constructor(group: Subject) {
    this.#group = group;
  }

  /** Takes every event of the group, before its listeners do. */
  record(event: NodeEvent): void {
    if (event.type === "warning" && this.#group.leader() === null)
      this.#warnings = [...this.#warnings.filter((each) => each !== event.message), event.message].slice(-MAX_OBSTACLES);
    if (event.type === "leaderChanged" && event.leader !== null) this.forgetWarnings();
  }

  /** Call this when the absence of a leader no longer needs an explanation. */
  forgetWarnings(): void {
    this.#warnings = [];
  }

  /** Emits a warning if the recovery status has changed. */
  reportRecovery(): void {
    const recovering = this.#recovering;
    if (recovering === null || recovering === this.#reportedRecovery) return;
    this.#reportedRecovery = recovering;
    this.#group.warning(recovering);
  }

  /** Why the log is stalled, or null if it is not. The text is constant for one cause, so that repeats can be dropped. */
  get stall(): string | null {
    const { running, options, clock, hostProcess } = this.#group;
    const since = running?.driver.logStalledSince ?? null;
    const limitMs = Math.max(MIN_STALL_MS, options.electionTimeoutMs);
    if (since === null || clock.now() - since < limitMs * 1000) return null;
    const cause = hostProcess.diskShortage ?? "the disk is slow or does not respond";
    return running?.driver.outOfSpace ?? `the log is stalled, and a write has waited for more than ${limitMs} ms: ${cause}`;
  }

  /** All known reasons, for `status().obstacles`. */
  get obstacles(): readonly string[] {
    const { refusal, running } = this.#group;
    const current = [refusal, running?.driver.outOfSpace ?? this.stall];
    return [...new Set([...this.#warnings, ...current.filter((each) => each !== null)])];
  }

  /** The most urgent problem that needs an operator's attention, or null. A leader that is merely absent is not one. */
  get fault(): string | null {
    const { refusal, running } = this.#group;
    if (running?.runner.isDropped === true) return STATE_DROPPED;
    return running?.driver.outOfSpace ?? this.stall ?? refusal ?? this.#warnings.at(-1) ?? this.#recovering;
  }

  get #recovering(): string | null {
    const { running } = this.#group;
    return running === null ? null : recoveringIn(running.raft);
  }
}
