/**
 * `rebuildReplica`, which takes one replica through three steps:
 *
 * 1. `check`: the group's leader and the replica's host say whether the rebuild can succeed. Nothing changes.
 * 2. `remove`: the leader removes the replica, and its host deletes the data, as any former member does (lifecycle/exclusions.ts).
 * 3. `addVoter` or `addLearner`: the leader gives the replica its role back.
 *
 * The calling host repeats the current step to all hosts, until the leader and the replica's host both report it done (rebuild-steps.ts).
 * So a new leader, or a host that has restarted, needs no record of the rebuild. Each step is safe by itself. After the check, the
 * rebuild goes on even if its caller stops waiting, so that the group is not left with one replica less.
 */

import { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import { type GiveUp, notExecuted, type Settle, unknownOutcome } from "../../group/outcomes.js";
import { refuseIfStopped } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { AbortableCall, Interruption } from "../../process/abortable-call.js";
import { causeText, optionalDeadline, startCall, throwIfStopped } from "../../process/abortable-call.js";
import type { Exchange } from "../../process/exchange.js";
import type { Task } from "../../task.js";
import { asError } from "../../task.js";
import type { RebuildStatus, ResponseTo } from "../../wire/host-notes.js";
import { electionTimeouts, hostsOf, hostsText, isRemoved, type Root, readList } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { RebuildQuery } from "./rebuild-steps.js";

interface Parts {
  readonly root: Root;
  readonly exchange: Exchange;
}

interface Rebuild {
  readonly name: string;
  readonly host: string;
  step: RebuildQuery["step"];
  /** What the step waits for. */
  state: string;
}

type Target = Pick<RebuildQuery, "subject" | "member">;

export class RebuildCalls {
  readonly #parts: Parts;
  /** The names of the groups that this host is rebuilding a replica of. */
  readonly #groups = new Set<string>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  rebuild(name: string, host: string, timeoutMs: number | undefined, settle: Settle<true>): GiveUp {
    const { root } = this.#parts;
    const rebuild: Rebuild = { name, host, step: "check", state: "the list of groups has not been read" };
    const explain = (cause: Interruption): RaftError =>
      rebuild.step === "check"
        ? notExecuted(cause, `${causeText(cause, timeoutMs)}, and nothing was changed: ${rebuild.state}`)
        : unknownOutcome(
            cause,
            `${causeText(cause, timeoutMs)}, but the rebuild continues while this host runs: ${rebuild.state}`,
          );
    return startCall(root, { expiresAt: optionalDeadline(root, timeoutMs), explain }, (call) => this.#run(call, rebuild), settle);
  }

  *#run(call: AbortableCall, rebuild: Rebuild): Task<true> {
    const { root } = this.#parts;
    const { name, host } = rebuild;
    throwIfStopped(root);
    if (this.#groups.has(name))
      throw notExecuted("changePending", `a replica of "${name}" is already being rebuilt: wait for that`);
    this.#groups.add(name);
    try {
      const subject = (yield* readList(call, root)).find(name)?.group;
      if (subject === undefined) throw notFound(name);
      const member = hostsOf(root).find((id) => memberName(id) === host);
      if (member === undefined)
        throw notExecuted("unknownMember", `${shown(host)} is not a host: the hosts are ${hostsText(hostsOf(root))}`);
      const { isLearner } = yield* this.#repeat(call, rebuild, { subject, member });
      return yield* call.detached((own) => this.#replace(own, call, rebuild, { subject, member }, isLearner));
    } finally {
      if (rebuild.step === "check") this.#groups.delete(name);
    }
  }

  /** Steps 2 and 3. Once `caller` has stopped waiting, a failure becomes a warning. */
  *#replace(call: AbortableCall, caller: AbortableCall, rebuild: Rebuild, target: Target, isLearner: boolean): Task<true> {
    try {
      for (const step of ["remove", isLearner ? "addLearner" : "addVoter"] as const) {
        rebuild.step = step;
        yield* this.#repeat(call, rebuild, target);
      }
      return true;
    } catch (error) {
      if (caller.hasEnded) this.#parts.root.warning(asError(error).message);
      throw error;
    } finally {
      this.#groups.delete(rebuild.name);
    }
  }

  /** Repeats the current step until both parties have done it, and returns the leader's response. */
  *#repeat(call: AbortableCall, rebuild: Rebuild, target: Target): Task<RebuildStatus> {
    const { root, exchange } = this.#parts;
    const { name, host, step } = rebuild;
    // Before anything has changed, a party that does not respond is an obstacle. Later, the rebuild waits for it.
    const silent = (reason: string): RebuildStatus => ({ is: step === "check" ? "blocked" : "busy", reason, isLearner: false });
    const silentReplica = silent(`${host} does not respond: start it`);
    const latest = { leader: silent("the group has no leader: start a majority of its voters"), replica: silentReplica };
    let [isDone, unblockedAt] = [false, root.clock.now()];
    const afterRound = (): void => {
      const stop = refuseIfStopped(root);
      if (stop !== null) throw failureOf(rebuild, stop.code, stop.message);
      if (isRemoved(root, target.subject)) throw notFound(name);
      if (!hostsOf(root).includes(target.member)) throw notExecuted("unknownMember", `${host} was removed during the rebuild`);
      const open = [latest.leader, latest.replica].filter(({ is }) => is !== "done");
      const worst = open.find(({ is }) => is === "refused") ?? open.find(({ is }) => is === "blocked") ?? open[0];
      isDone = worst === undefined;
      if (worst === undefined) return;
      rebuild.state = worst.reason;
      if (worst.is === "refused") throw failureOf(rebuild, "invalidArgument", worst.reason);
      const hasReplicaFailed = worst === latest.replica && worst !== silentReplica;
      if (worst.is === "busy") unblockedAt = root.clock.now();
      else if (root.clock.now() - unblockedAt >= electionTimeouts(root, TIMEOUTS.rebuildObstacle))
        throw failureOf(rebuild, hasReplicaFailed ? "failed" : "votersNotReady", worst.reason);
    };
    const onResponse = ({ party, status }: ResponseTo<"rebuildQuery">): void => {
      latest[party] = status;
    };
    const rounds = { hosts: () => hostsOf(root), onResponse, afterRound, isComplete: () => isDone };
    yield* exchange.ask(call, { kind: "rebuildQuery", ...target, step }, rounds);
    return latest.leader;
  }
}

function notFound(name: string): RaftError {
  const detail = { outcome: "not-executed", retry: "never", reason: "groupNotFound", value: name } as const;
  return new RaftError("invalidArgument", `there is no group ${shown(name)}`, detail);
}

function failureOf({ name, host, step }: Rebuild, code: RaftError["code"], cause: string): RaftError {
  const subject = `the replica of "${name}" on ${host}`;
  const retry = code === "invalidArgument" ? "never" : "now";
  if (step === "check")
    return new RaftError(code, `${subject} cannot be rebuilt, because ${cause}`, { outcome: "not-executed", retry });
  const remedy = `If the group still lists ${host}, repeat the call. Otherwise add ${host} to the group again, which placement does by itself`;
  return new RaftError(code, `the rebuild of ${subject} has stopped, because ${cause}. ${remedy}`, { outcome: "unknown", retry });
}
