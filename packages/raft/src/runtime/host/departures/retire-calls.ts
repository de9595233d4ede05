/** `retire` and `cancelRetirement`. They only set and clear the mark in the list, and retirements.ts does the rest without them. */
import type { MemberId } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import type { ErrorReason } from "../../api/structured-error.js";
import { type GiveUp, type Settle, settleNow, unexplained, unknownOutcome } from "../../group/outcomes.js";
import { micros, refuseIfStopped, submitRead } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import { call, runTask, type Task } from "../../task.js";
import { hostsOf, hostsText, listOf, ownIdOf, pause, placementOf, type Root } from "../host-view.js";
import { MAX_REPLICAS } from "../list/capacity.js";
import { refused } from "../list/group-calls.js";
import type { Announcements } from "../placement/announcements.js";
import { hostIn, type PlacedHost, type Placement } from "../placement/placement.js";
import { proposePlacement, withStage } from "../placement/registrar.js";
import { backlogOfHost, hasAllReports, type RetirementProgress } from "../placement/status.js";

interface Parts {
  readonly root: Root;
  readonly announcements: Announcements;
  /** Waits briefly until the list records this host, or throws. */
  readonly recorded: (host: MemberId) => Task<Placement>;
}

export interface RetireRequest {
  readonly timeoutMs: number | undefined;
  readonly onProgress: ((progress: RetirementProgress) => void) | null;
}

interface Call {
  /** True once the caller has its result, after which the task must change nothing more. */
  isOver: boolean;
  /** What a timeout or an abort adds to its message. */
  state: string;
}

export class RetireCalls {
  readonly #root: Root;
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#root = parts.root;
    this.#parts = parts;
  }

  retire(name: string, { timeoutMs, onProgress }: RetireRequest, settle: Settle<true>): GiveUp | null {
    return this.#run((current) => this.#retire(name, onProgress, current), timeoutMs, settle);
  }

  cancel(name: string, timeoutMs: number | undefined, settle: Settle<true>): GiveUp | null {
    return this.#run((current) => this.#setStage(name, "active", current), timeoutMs, settle);
  }

  #run(body: (current: Call) => Task<unknown>, timeoutMs: number | undefined, settle: Settle<true>): GiveUp | null {
    const refusal = refuseIfStopped(this.#root);
    if (refusal !== null) return settleNow(settle, refusal);
    const current: Call = { isOver: false, state: "the call may still take effect, and can be repeated" };
    const timer = this.#root.timers.create();
    const finish = (error: RaftError | null): void => {
      if (current.isOver) return;
      current.isOver = true;
      timer.cancel();
      settle(error, error === null ? true : null);
    };
    if (timeoutMs !== undefined)
      timer.start(micros(timeoutMs), () =>
        finish(unknownOutcome("timeout", `timed out after ${timeoutMs} ms: ${current.state}`)),
      );
    runTask(
      () => body(current),
      (error) => finish(error === null || error instanceof RaftError ? error : unexplained()),
    );
    return (code) => finish(unknownOutcome(code, `the signal was aborted: ${current.state}`));
  }

  *#retire(name: string, onProgress: RetireRequest["onProgress"], current: Call): Task<void> {
    const { root, announcements } = this.#parts;
    const host = yield* this.#setStage(name, "retiring", current);
    const continues = `the retirement of ${name} continues in the background`;
    current.state = continues;
    let reported = "";
    for (; !current.isOver; yield* pause(root)) {
      if (host === ownIdOf(root) && root.state === "removed") return;
      const stop = refuseIfStopped(root);
      if (stop !== null)
        throw new RaftError(stop.code, `${stop.message}, but ${continues}`, { outcome: "unknown", retry: "elsewhere" });
      const placement = placementOf(root);
      const stage = placement === null ? "active" : hostIn(placement, host)?.stage;
      if (stage === undefined) return;
      if (stage === "active") {
        const cause = placement === null ? "placement was turned off" : "it was canceled";
        const detail = { outcome: "not-executed", retry: "never" } as const;
        throw new RaftError("changeCancelled", `the retirement of ${name} has stopped, because ${cause}`, detail);
      }
      const { groups: remaining, stuckGroups } = backlogOfHost(root, announcements, host);
      const progress = { remaining, stuckGroups };
      if (JSON.stringify(progress) === reported || (stuckGroups.length === 0 && !hasAllReports(root, announcements))) continue;
      reported = JSON.stringify(progress);
      const stuck = stuckGroups
        .slice(0, 5)
        .map(({ name: group, reason }) => (group === "" ? `; ${reason}` : `; ${shown(group)} cannot move, because ${reason}`));
      current.state = `${continues}, with ${remaining} ${remaining === 1 ? "group" : "groups"} left${stuck.join("")}`;
      onProgress?.(progress);
    }
  }

  /**
   * Returns the host's ID. The list accepts the change only if the placement is still the one that was checked. A cancellation is
   * recorded even for a host that is active, because the new revision supersedes a mark that is still being committed.
   */
  *#setStage(name: string, stage: "active" | "retiring", current: Call): Task<MemberId> {
    const root = this.#root;
    for (;;) {
      yield* call((done) => submitRead(root, "linearizable", undefined, done));
      const id = hostsOf(root).find((each) => memberName(each) === name);
      if (id === undefined)
        throw refused(
          "unknownMember",
          `${shown(name)} is not a host, or has already been retired: the hosts are ${hostsText(hostsOf(root))}`,
        );
      const placement = yield* this.#parts.recorded(id);
      const host = hostIn(placement, id);
      if (host === undefined || current.isOver || (host.stage !== "active" && stage === "retiring")) return id;
      if (host.stage === "leaving")
        throw refusal(
          `it is too late to cancel the retirement of ${name}, because the host is being removed`,
          "hostRetiring",
          name,
        );
      if (stage === "retiring") this.#checkRemaining(placement, host);
      try {
        if (yield* proposePlacement(root, withStage(placement, id, stage))) return id;
      } catch (error) {
        if (!(error instanceof RaftError) || error.code !== "leadershipLost") throw error;
      }
    }
  }

  /** Counts the voters of group 0, so that a host that was just added counts before the list has recorded it. */
  #checkRemaining(placement: Placement, { id }: PlacedHost): void {
    const list = listOf(this.#root);
    const voters = this.#root.running?.raft.configuration.voters ?? [];
    if (list === "notStarted" || (!voters.includes(id) && this.#parts.announcements.of(id)?.replicaCount === 0)) return;
    const { replicas } = placement;
    const name = memberName(id);
    const { length } = voters.filter((each) => each !== id && (hostIn(placement, each)?.stage ?? "active") === "active");
    const leaves = `retiring ${name} would leave ${length} ${length === 1 ? "host" : "hosts"}`;
    if (length < replicas)
      throw refusal(
        `${leaves} for ${replicas} replicas: first add a host under a new name (host.membership.add). If ${name} is permanently lost and must keep its name or address, remove it instead with host.membership.remove(${JSON.stringify(name)}), start it with an empty directory and the join option, and add it again`,
        "tooFewHosts",
        name,
      );
    if (list.size * replicas > length * MAX_REPLICAS)
      throw refusal(
        `${leaves} for ${list.size * replicas} replicas, but a host can run only ${MAX_REPLICAS}: first add a host (host.membership.add), or remove groups`,
        "tooFewHosts",
        name,
      );
  }
}

export function refusal(message: string, reason: ErrorReason, value?: string): RaftError {
  return new RaftError("invalidArgument", message, { outcome: "not-executed", retry: "never", reason, value });
}
