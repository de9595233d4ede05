/** What snapshot-work.ts provides to its helpers. Each helper picks the members that it uses. */
import type { Raft } from "../../../core/raft.js";
import type { Micros } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { GroupLog } from "../../log/group-log.js";
import type { Throttle } from "../../throttle.js";
import type { GroupContext, GroupPeers } from "../context.js";
import type { MachineRunner } from "../machine/machine-runner.js";
import type { Proposals } from "../proposals/proposals.js";
import type { Observation } from "./snapshot-policy.js";
import type { SnapshotStore } from "./snapshot-store.js";

/** The other components of the group. */
export interface SnapshotParts {
  readonly group: Pick<
    GroupContext<StateMachine>,
    "clock" | "fail" | "handleEvent" | "hostProcess" | "newMachine" | "number" | "options" | "publish" | "timers" | "warning"
  >;
  readonly proposals: Pick<Proposals, "skippedTo">;
  readonly raft: Raft;
  readonly driver: { feed(input: (raft: Raft, now: Micros) => void): void; stateReplaced(): void };
  readonly runner: MachineRunner<StateMachine>;
  readonly files: SnapshotStore;
  readonly log: GroupLog;
  readonly peers: Pick<GroupPeers, "free" | "reaches">;
  readonly suspendCampaigns: (isSuspended: boolean) => void;
}

/** Takes snapshots, and schedules access to the state machine. snapshot-work.ts implements and describes it. */
export interface Snapshotter {
  readonly isStopped: boolean;
  readonly throttle: Throttle;
  readonly neededBytes: number;
  observe(): Observation;
  isWriting(writer?: object | null): boolean;
  take(done?: (error: Error | null) => void): void;
  hurry(): void;
  sync(done?: () => void): boolean;
  releaseState(): void;
  orFail<T>(body: () => T, what?: string): T | null;
  readonly inTurn: (body: () => void) => void;
  whenIdle(body: () => void): void;
  resume(): void;
}
