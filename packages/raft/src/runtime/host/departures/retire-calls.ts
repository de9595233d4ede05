/** `retire` and `cancelRetirement`. They only set and clear the mark in the list, and retirements.ts does the rest without them. */

import type { MemberId } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { invalid, shown } from "../../api/given-options.js";
import { type GiveUp, notExecuted, type Settle, unknownOutcome } from "../../group/outcomes.js";
import { refuseIfStopped } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { AbortableCall, Interruption, Limit } from "../../process/abortable-call.js";
import { causeText, optionalDeadline, startCall } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { hostsOf, hostsText, listOf, ownIdOf, placementOf, type Root, readList } from "../common/host-view.js";
import { hostIn, type PlacedHost, type Placement } from "../list/placement.js";
import { MAX_REPLICAS } from "../placement/capacity.js";
import type { Placer } from "../placement/placer.js";
import { proposePlacement, withStage } from "../placement/registrar.js";
import { backlogOfHost, hasAllReports, type RetirementProgress } from "../placement/status.js";

interface Parts {
  readonly root: Root;
  readonly placer: Pick<Placer, "announcements" | "recorded">;
}

export interface RetireRequest {
  readonly timeoutMs: number | undefined;
  readonly onProgress: ((progress: RetirementProgress) => void) | null;
}

const UNDECIDED = "the call may still take effect, and can be repeated";

export class RetireCalls {
  readonly #root: Root;
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#root = parts.root;
    this.#parts = parts;
  }

  retire(name: string, { timeoutMs, onProgress }: RetireRequest, settle: Settle<true>): GiveUp {
    const state = { text: UNDECIDED };
    const body = (call: AbortableCall): Task<true> => this.#retire(call, name, onProgress, state);
    return startCall(this.#root, this.#limit(timeoutMs, state), body, settle);
  }

  cancel(name: string, timeoutMs: number | undefined, settle: Settle<true>): GiveUp {
    const body = (call: AbortableCall): Task<MemberId> => this.#setStage(call, name, "active");
    return startCall(this.#root, this.#limit(timeoutMs, { text: UNDECIDED }), body, (error) =>
      settle(error, error === null || null),
    );
  }

  /** `state.text` is what a timeout or an abort adds to its message. */
  #limit(timeoutMs: number | undefined, state: { readonly text: string }): Limit {
    const explain = (cause: Interruption): RaftError => unknownOutcome(cause, `${causeText(cause, timeoutMs)}: ${state.text}`);
    return { expiresAt: optionalDeadline(this.#root, timeoutMs), explain };
  }

  *#retire(call: AbortableCall, name: string, onProgress: RetireRequest["onProgress"], state: { text: string }): Task<true> {
    const { root, placer } = this.#parts;
    const { announcements } = placer;
    const host = yield* this.#setStage(call, name, "retiring");
    const continues = `the retirement of ${name} continues in the background`;
    state.text = continues;
    for (let reported = ""; ; yield* call.pause()) {
      if (host === ownIdOf(root) && root.state === "removed") return true;
      const stop = refuseIfStopped(root);
      if (stop !== null)
        throw new RaftError(stop.code, `${stop.message}, but ${continues}`, { outcome: "unknown", retry: "elsewhere" });
      const placement = placementOf(root);
      const stage = placement === null ? "active" : hostIn(placement, host)?.stage;
      if (stage === undefined) return true;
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
      state.text = `${continues}, with ${remaining} ${remaining === 1 ? "group" : "groups"} left${stuck.join("")}`;
      onProgress?.(progress);
    }
  }

  /**
   * Returns the host's ID. The list accepts the change only if the placement is still the one that was checked. A cancellation is
   * recorded even for a host that is active, because the new revision supersedes a mark that is still being committed.
   */
  *#setStage(call: AbortableCall, name: string, stage: "active" | "retiring"): Task<MemberId> {
    const root = this.#root;
    for (;;) {
      yield* readList(call, root);
      const id = hostsOf(root).find((each) => memberName(each) === name);
      if (id === undefined)
        throw notExecuted(
          "unknownMember",
          `${shown(name)} is not a host, or has already been retired: the hosts are ${hostsText(hostsOf(root))}`,
        );
      const placement = yield* this.#parts.placer.recorded(call, id);
      const host = hostIn(placement, id);
      if (host === undefined || (host.stage !== "active" && stage === "retiring")) return id;
      if (host.stage === "leaving")
        throw invalid(`it is too late to cancel the retirement of ${name}, because the host is being removed`, {
          reason: "hostRetiring",
          value: name,
        });
      if (stage === "retiring") this.#checkRemaining(placement, host);
      try {
        if (yield* call.detached(() => proposePlacement(root, withStage(placement, id, stage)))) return id;
      } catch (error) {
        if (!(error instanceof RaftError) || error.code !== "leadershipLost") throw error;
      }
    }
  }

  /** Counts the voters of group 0, so that a host that was just added counts before the list has recorded it. */
  #checkRemaining(placement: Placement, { id }: PlacedHost): void {
    const list = listOf(this.#root);
    const voters = this.#root.running?.raft.configuration.voters ?? [];
    if (list === "notStarted" || (!voters.includes(id) && this.#parts.placer.announcements.of(id)?.replicaCount === 0)) return;
    const { replicas } = placement;
    const name = memberName(id);
    const { length } = voters.filter((each) => each !== id && (hostIn(placement, each)?.stage ?? "active") === "active");
    const leaves = `retiring ${name} would leave ${length} ${length === 1 ? "host" : "hosts"}`;
    if (length < replicas)
      throw invalid(
        `${leaves} for ${replicas} replicas: first add a host under a new name (host.membership.add). If ${name} is permanently lost and must keep its name or address, remove it instead with host.membership.remove(${JSON.stringify(name)}), start it with an empty directory and the join option, and add it again`,
        { reason: "tooFewHosts", value: name },
      );
    if (list.size * replicas > length * MAX_REPLICAS)
      throw invalid(
        `${leaves} for ${list.size * replicas} replicas, but a host can run only ${MAX_REPLICAS}: first add a host (host.membership.add), or remove groups`,
        { reason: "tooFewHosts", value: name },
      );
  }
}
