/** Whether this member knows a leader. The node's events keep it up to date, so that calls need not read the whole status. */
import type { NodeEvent, NodeStatus } from "@quorate/raft";
import type { LeaderState } from "../api/index.js";

export class LeaderWatch implements LeaderState {
  hasLeader = false;
  /** When this member became the leader, by `performance.now()`. Null while it is not. */
  leaderSince: number | null = null;
  /** The number of leader changes seen, including a leader's return after a time without one. */
  changes = 0;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;
  readonly #timeoutMs: number;
  readonly #listeners: (() => void)[] = [];

  /** The leader counts as lost once there has been none for `timeoutMs`. */
  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  get isLeader(): boolean {
    return this.leaderSince !== null;
  }

  onLost(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Sets the initial state, from the node's status at the time its events were subscribed to. */
  begin({ leader, role }: NodeStatus): void {
    this.#setRole(role);
    if (leader !== null) this.#set(true);
  }

  follow(event: NodeEvent, status: () => NodeStatus): void {
    if (event.type === "roleChanged") this.#setRole(event.role);
    else if (event.type === "dropped") this.#setRole(status().role);
    if (event.type === "leaderChanged") this.#set(event.leader !== null);
    else if (event.type === "dropped" && this.hasLeader !== (status().leader !== null)) this.#set(!this.hasLeader);
  }

  /** Events can still follow, because a leader steps down while it closes. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #setRole(role: NodeStatus["role"]): void {
    this.leaderSince = role === "leader" ? (this.leaderSince ?? performance.now()) : null;
  }

  #set(hasLeader: boolean): void {
    clearTimeout(this.#timer);
    this.hasLeader = hasLeader;
    if (hasLeader) this.changes += 1;
    else if (!this.#isStopped) this.#timer = setTimeout(() => this.#lost(), this.#timeoutMs).unref();
  }

  #lost(): void {
    for (const listener of this.#listeners) listener();
  }
}
