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
import type { MemberId } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import { type GiveUp, notExecuted, type Settle, settleNow, unexplained, unknownOutcome } from "../../group/outcomes.js";
import { micros, refuseIfStopped, submitRead } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import { call, runTask, type Task } from "../../task.js";
import type { RebuildNote, RebuildQuery, RebuildStatus, RebuildStep } from "../../wire/notes.js";
import {
  electionTimeouts,
  hostsOf,
  hostsText,
  isRemoved,
  listOf,
  ownIdOf,
  pause,
  type Root,
  sendToHost,
  started,
} from "../host-view.js";
import { refused } from "../list/group-calls.js";
import type { RebuildSteps } from "./rebuild-steps.js";

/** How many election timeouts an obstacle may last. An election, or a change in progress, takes less. */
const BLOCKED_TIMEOUTS = 10;

interface Parts {
  readonly root: Root;
  readonly steps: Pick<RebuildSteps, "respond">;
}

interface Rebuild {
  readonly name: string;
  readonly host: string;
  step: RebuildStep;
  /** True once the caller has its result. */
  isOver: boolean;
  /** What the step waits for. */
  state: string;
}

/** The latest response of each party to a step. */
type Responses = Partial<Record<"leader" | "replica", RebuildStatus>>;

export class RebuildCalls {
  readonly #parts: Parts;
  /** By the request ID of each step in progress. */
  readonly #responses = new Map<number, Responses>();
  /** The names of the groups that this host is rebuilding a replica of. */
  readonly #groups = new Set<string>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  rebuild(name: string, host: string, timeoutMs: number | undefined, settle: Settle<true>): GiveUp | null {
    const { root } = this.#parts;
    const refusal = refuseIfStopped(root);
    if (refusal !== null) return settleNow(settle, refusal);
    if (this.#groups.has(name))
      return settleNow(settle, transient("changePending", `a replica of "${name}" is already being rebuilt: wait for that`));
    const rebuild: Rebuild = { name, host, step: "check", isOver: false, state: "the list of groups has not been read" };
    const timer = root.timers.create();
    const finish = (error: RaftError | null): void => {
      if (rebuild.isOver) return;
      rebuild.isOver = true;
      timer.cancel();
      settle(error, error === null ? true : null);
    };
    const giveUp = (code: Parameters<GiveUp>[0] | "timeout", cause: string): void =>
      finish(
        rebuild.step === "check"
          ? notExecuted(code, `${cause}, and nothing was changed: ${rebuild.state}`)
          : unknownOutcome(code, `${cause}, but the rebuild continues while this host runs: ${rebuild.state}`),
      );
    if (timeoutMs !== undefined) timer.start(micros(timeoutMs), () => giveUp("timeout", `timed out after ${timeoutMs} ms`));
    this.#groups.add(name);
    runTask(
      () => this.#run(rebuild),
      (error) => {
        this.#groups.delete(name);
        if (error !== null && rebuild.isOver && rebuild.step !== "check") root.warning(error.message);
        finish(error === null || error instanceof RaftError ? error : unexplained());
      },
    );
    return (code) => giveUp(code, "the signal was aborted");
  }

  received(from: MemberId, note: RebuildNote): void {
    const { root, steps } = this.#parts;
    if (note.kind === "rebuildQuery") for (const response of steps.respond(note)) sendToHost(root, from, response);
    else Object.assign(this.#responses.get(note.requestId) ?? {}, { [note.party]: note.status });
  }

  *#run(rebuild: Rebuild): Task<void> {
    const { root } = this.#parts;
    const { name, host } = rebuild;
    yield* call((done) => submitRead(root, "linearizable", undefined, done));
    const list = listOf(root);
    const subject = list === "notStarted" ? undefined : list.find(name)?.group;
    if (subject === undefined) throw notFound(name);
    const member = hostsOf(root).find((id) => memberName(id) === host);
    if (member === undefined)
      throw refused("unknownMember", `${shown(host)} is not a host: the hosts are ${hostsText(hostsOf(root))}`);
    const { isLearner } = yield* this.#repeat(rebuild, { subject, member });
    for (const step of ["remove", isLearner === true ? "addLearner" : "addVoter"] as const) {
      if (rebuild.isOver && step === "remove") return;
      rebuild.step = step;
      yield* this.#repeat(rebuild, { subject, member });
    }
  }

  /** Repeats the current step until both parties have done it, and returns the leader's response. */
  *#repeat(rebuild: Rebuild, { subject, member }: Pick<RebuildQuery, "subject" | "member">): Task<RebuildStatus> {
    const { root, steps } = this.#parts;
    const { name, host, step } = rebuild;
    const requestId = started(root).running.driver.newRequestId();
    const query: RebuildQuery = { kind: "rebuildQuery", requestId, subject, member, step };
    const responses: Responses = {};
    this.#responses.set(requestId, responses);
    try {
      for (let unblockedAt = root.clock.now(); ;) {
        for (const id of hostsOf(root)) if (id !== ownIdOf(root)) sendToHost(root, id, query);
        for (const response of steps.respond(query)) this.received(member, response);
        yield* pause(root);
        const stop = refuseIfStopped(root);
        if (stop !== null) throw failureOf(rebuild, stop.code, stop.message);
        if (isRemoved(root, subject)) throw notFound(name);
        if (!hostsOf(root).includes(member)) throw refused("unknownMember", `${host} was removed during the rebuild`);
        // Before anything has changed, a party that does not respond is an obstacle. Later, the rebuild waits for it.
        const silent = (reason: string): RebuildStatus => ({
          is: step === "check" ? "blocked" : "busy",
          reason,
          isLearner: false,
        });
        const leader = responses.leader ?? silent("the group has no leader: start a majority of its voters");
        const replica = responses.replica ?? silent(`${host} does not respond: start it`);
        const open = [leader, replica].filter(({ is }) => is !== "done");
        const worst = open.find(({ is }) => is === "refused") ?? open.find(({ is }) => is === "blocked") ?? open[0];
        if (worst === undefined || (rebuild.isOver && step === "check")) return leader;
        rebuild.state = worst.reason;
        if (worst.is === "refused") throw failureOf(rebuild, "invalidArgument", worst.reason);
        if (worst.is === "busy") unblockedAt = root.clock.now();
        else if (root.clock.now() - unblockedAt >= electionTimeouts(root, BLOCKED_TIMEOUTS))
          throw failureOf(rebuild, worst === responses.replica ? "failed" : "votersNotReady", worst.reason);
      }
    } finally {
      this.#responses.delete(requestId);
    }
  }
}

function notFound(name: string): RaftError {
  const detail = { outcome: "not-executed", retry: "never", reason: "groupNotFound", value: name } as const;
  return new RaftError("invalidArgument", `there is no group ${shown(name)}`, detail);
}

function transient(code: RaftError["code"], message: string): RaftError {
  return new RaftError(code, message, { outcome: "not-executed", retry: "now" });
}

function failureOf({ name, host, step }: Rebuild, code: RaftError["code"], cause: string): RaftError {
  const subject = `the replica of "${name}" on ${host}`;
  const retry = code === "invalidArgument" ? "never" : "now";
  if (step === "check")
    return new RaftError(code, `${subject} cannot be rebuilt, because ${cause}`, { outcome: "not-executed", retry });
  const remedy = `If the group still lists ${host}, repeat the call. Otherwise add ${host} to the group again, which placement does by itself`;
  return new RaftError(code, `the rebuild of ${subject} has stopped, because ${cause}. ${remedy}`, { outcome: "unknown", retry });
}
