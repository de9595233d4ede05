/** What the ring shows. The playground fills it from simulated nodes, and the console from real ones. */

export type RoleView = "leader" | "follower" | "preCandidate" | "candidate" | "learner";

/** Only a node that is "up" shows its role. */
export type Condition = "up" | "starting" | "joining" | "outside" | "paused" | "down" | "unreachable";

export interface NodeView {
  /** Unique within the cluster. */
  readonly name: string;
  /** Shown in place of a name that is too long. */
  readonly label?: string;
  readonly condition: Condition;
  /** Null if unknown. */
  readonly role: RoleView | null;
  readonly currentTerm: number | null;
  /** Null if the node has not voted in this term, and absent if unknown. */
  readonly votedFor?: string | null;
  /** The fraction of the election timeout that is left, from 0 to 1. Absent if the timer is stopped or unknown. */
  readonly timer?: number;
  /** Short warnings, such as "slow disk". */
  readonly notes?: readonly string[];
}

export interface MessageView {
  readonly id: number;
  readonly from: string;
  readonly to: string;
  /** From 0 at the sender to 1 at the receiver. */
  readonly progress: number;
  readonly kind: "vote" | "append" | "heartbeat" | "other";
  readonly isResponse: boolean;
  /** One or two characters on the marker. */
  readonly symbol: string;
  /** The accessible name, such as "RequestVote from a to b". */
  readonly title: string;
}

export interface ClusterView {
  readonly nodes: readonly NodeView[];
  /** Pairs of nodes that cannot communicate, in one direction or both. */
  readonly brokenLinks?: readonly (readonly [string, string])[];
  readonly messages?: readonly MessageView[];
}

const ROLE_LABELS: Readonly<Record<RoleView, string>> = {
  leader: "Leader",
  follower: "Follower",
  preCandidate: "Pre-candidate",
  candidate: "Candidate",
  learner: "Learner",
};

const CONDITION_LABELS: Readonly<Record<Condition, string>> = {
  up: "Up",
  starting: "Starting",
  joining: "Joining",
  outside: "Not a member",
  paused: "Paused",
  down: "Down",
  unreachable: "Unreachable",
};

/** The node's role, or the reason why it has none. */
export function statusLabel({ condition, role }: NodeView): string {
  return condition === "up" && role !== null ? ROLE_LABELS[role] : CONDITION_LABELS[condition];
}
