/** Takes `restoreGroup` through its steps: creating an empty group, filling it (fill-group.ts), and opening it again. */
import type { MemberRecord } from "../../../core/membership/configuration.js";
import { RaftError } from "../../api/errors.js";
import { checkGroupName } from "../../api/options.js";
import type { StateMachine } from "../../api/state-machine.js";
import { deadline, submitRead } from "../../group/requests.js";
import type { SavedState } from "../../group/snapshots/backup-file.js";
import type { Directory } from "../../process/data-directory.js";
import { asError, call, type Task } from "../../task.js";
import { isBeingRemoved } from "../departures/marks.js";
import { isRemoved, type Root } from "../host-view.js";
import type { HostedGroup, LocalGroups } from "../lifecycle/local-groups.js";
import type { Reconciler } from "../lifecycle/reconciler.js";
import { hostIn } from "../placement/placement.js";
import type { Placer } from "../placement/placer.js";
import { fillGroup, interruption } from "./fill-group.js";
import { type GroupCalls, type Listed, refused, retiringHost } from "./group-calls.js";
import { awaitsRestore, standInFor } from "./stand-in.js";

/** Loading a restored state takes as long as its size requires. */
const LOAD_TIMEOUT_MS = 86_400_000;

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  readonly local: LocalGroups<Machine>;
  readonly calls: GroupCalls<Machine>;
  readonly reconciler: Reconciler<Machine>;
  readonly placer: Placer;
  readonly directory: () => Directory | null;
}

export class GroupRestorer<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  /** The names of the groups that are being restored. */
  readonly #restoring = new Set<string>();

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
  }

  /** Creates a group from a backup. Returns once the group serves and, with placement, has all its voters. */
  *restore(name: string, state: SavedState): Task<HostedGroup<Machine>> {
    const restored = yield* this.#restoreHere(name, state);
    yield* this.#parts.placer.grown(restored.node);
    return restored;
  }

  /** Returns once the group serves, with this host as its only voter. */
  *#restoreHere(name: string, state: SavedState): Task<HostedGroup<Machine>> {
    const { root, local, reconciler, placer } = this.#parts;
    checkGroupName(name);
    if (this.#restoring.has(name))
      throw refused("invalidArgument", `the group "${name}" is already being restored: await that call`);
    this.#restoring.add(name);
    /** The number of the group, once the list has it. */
    let created: number | undefined;
    try {
      // The read brings the members of the cluster and the list up to date.
      yield* call((done) => submitRead(root, "linearizable", undefined, done));
      const raft = root.running?.raft;
      const own = raft?.configuration.members.find(({ id }) => id === raft.id);
      const directory = this.#parts.directory();
      if (own === undefined || directory === null) throw refused("unknownMember", "this host is not a member: add it first");
      // Until a number is recorded, nothing could give the group its other voters.
      if (placer.isOn && hostIn(yield* placer.recorded(own.id), own.id)?.stage !== "active") throw retiringHost(name);
      if (isBeingRemoved(root, own.id)) throw retiringHost(name);
      const group = yield* this.#createEmpty(name, own);
      created = group;
      const empty = yield* this.#opened(group);
      directory.setRecovered(group, yield* fillGroup(empty.node, own, state));
      yield* reconciler.reloadRestored(empty);
      const restored = yield* this.#opened(group, LOAD_TIMEOUT_MS);
      // The read completes once the group has elected this host, and applied the backup's entries.
      yield* call((done) => submitRead(restored.node, "linearizable", LOAD_TIMEOUT_MS, done));
      return restored;
    } catch (thrown) {
      if (created === undefined) throw thrown;
      // A restored group can remove itself at once, and a loop over many backups must be able to tell that from a failure.
      if (isRemoved(root, created)) throw interruption(name, thrown, "groupNotFound");
      throw restoreFailure(name, thrown, local.isClosed);
    } finally {
      this.#restoring.delete(name);
    }
  }

  /** Replaces the group of an interrupted restore, which may hold a part of another backup. */
  *#createEmpty(name: string, own: MemberRecord): Task<number> {
    const { calls } = this.#parts;
    const { group, isNew } = yield* call<Listed>((done) => calls.addToList({ name }, standInFor(own), [own.id], undefined, done));
    if (isNew) return group;
    const hosted = yield* this.#opened(group);
    if (!awaitsRestore(hosted.node))
      throw new RaftError(
        "invalidArgument",
        `the group "${name}" exists, and a restore never overwrites data: choose another name, or call removeGroup first`,
        { outcome: "not-executed", retry: "never", reason: "groupExists", value: name },
      );
    yield* call((done) => calls.remove(name, {}, (error) => done(error, null)));
    return yield* this.#createEmpty(name, own);
  }

  #opened(group: number, timeoutMs?: number): Task<HostedGroup<Machine>> {
    const { root, local } = this.#parts;
    return call((done) => local.waiters.whenOpen(group, deadline(root, timeoutMs), "not-executed", done));
  }
}

/**
 * The error of a restore whose group has been created. The outcome of the step that failed says nothing about the whole restore.
 * `isInterrupted` means that its host was closed.
 */
export function restoreFailure(name: string, thrown: unknown, isInterrupted: boolean): RaftError {
  if (isInterrupted) return interruption(name, thrown);
  const message = `the group "${name}" could not be restored: ${asError(thrown).message}. Fix the cause, and call restoreGroup again on this host`;
  return new RaftError(thrown instanceof RaftError ? thrown.code : "failed", message, {
    outcome: "unknown",
    retry: thrown instanceof RaftError ? thrown.retry : "elsewhere",
    cause: thrown,
  });
}
