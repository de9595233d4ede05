/** Callers that do not wait for each other, so that their rate can exceed the cluster's capacity. */
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { type ClientSession, openClientSession } from "../../../src/runtime/group/sessions/client-session.js";
import type { NodeHost, RaftError, StateMachine } from "../../../src/runtime/index.js";
import type { SlowCluster } from "./slow-cluster.js";

export interface LoadShape {
  readonly callers?: "one caller" | "100 tenants" | "many callers" | "sessions";
  readonly bytes?: number;
  /** The calls use several timeouts in turn. */
  readonly timeoutMs?: number | readonly number[];
}

type Send = (done: (error: RaftError | null) => void) => void;

const SESSIONS_PER_NODE = 100;
const TICK_MS = 20;

export class OpenLoad {
  readonly outcomes = { executed: 0, unknown: 0, "not-executed": 0 };
  /** The calls that were shed. They also count by their outcome. */
  shed = 0;
  pending = 0;
  /** The positions of the nodes that receive calls. */
  targets: readonly number[];
  readonly #cluster: SlowCluster;
  readonly #senders: Send[] = [];
  #sent = 0;

  constructor(
    cluster: SlowCluster,
    nodes: readonly NodeHost<StateMachine>[],
    { callers, bytes = 10, timeoutMs }: LoadShape = {},
  ) {
    this.#cluster = cluster;
    this.targets = [...nodes.keys()];
    const command = cluster.command(bytes);
    const caller = (): string => {
      if (callers === "100 tenants") return `tenant ${this.#sent % 100}`;
      return callers === "many callers" ? `caller ${this.#sent}` : "";
    };
    for (const node of nodes) {
      const sessions = callers === "sessions" ? this.#openSessions(node) : [];
      this.#senders.push((done) => {
        const session = sessions[Math.floor(this.#sent / this.targets.length) % SESSIONS_PER_NODE];
        const timeout = typeof timeoutMs === "object" ? timeoutMs[this.#sent % timeoutMs.length] : timeoutMs;
        if (session === undefined) submitProposal(node, command, timeout, done, caller());
        else session.propose(command, timeout, done);
      });
    }
  }

  #openSessions(node: NodeHost<StateMachine>): ClientSession<StateMachine>[] {
    const sessions: ClientSession<StateMachine>[] = [];
    for (let count = 0; count < SESSIONS_PER_NODE; count += 1)
      openClientSession(node, {}, (_error, session) => session !== null && sessions.push(session));
    this.#cluster.until("the sessions are open", () => sessions.length === SESSIONS_PER_NODE);
    return sessions;
  }

  burst(count: number): void {
    for (const end = this.#sent + count; this.#sent < end; this.#sent += 1) {
      this.pending += 1;
      this.#senders[this.targets[this.#sent % this.targets.length] ?? 0]?.((error) => {
        this.pending -= 1;
        this.outcomes[error?.outcome ?? "executed"] += 1;
        if (error?.reason === "shed") this.shed += 1;
      });
    }
  }

  /** Returns how many calls succeeded meanwhile, and how many ended with an unknown outcome. */
  offer(perSecond: number, seconds: number): { executed: number; unknown: number } {
    const { executed, unknown } = this.outcomes;
    const first = this.#sent;
    for (let ms = TICK_MS; ms <= seconds * 1000; ms += TICK_MS) {
      this.burst(first + Math.floor((perSecond * ms) / 1000) - this.#sent);
      this.#cluster.run(TICK_MS);
    }
    return { executed: this.outcomes.executed - executed, unknown: this.outcomes.unknown - unknown };
  }

  /** Waits for all calls, and returns how many have failed in total. */
  finish(): number {
    this.#cluster.until("all calls are settled", () => this.pending === 0, 70_000);
    return this.failed;
  }

  get failed(): number {
    return this.outcomes.unknown + this.outcomes["not-executed"];
  }
}
