/** Takes `restoreGroup` through its steps: creating an empty group, filling it (restore-group.ts), and opening it again. */
import type { MemberRecord } from "../../core/membership/configuration.js";
import { RaftError } from "../api/errors.js";
import { checkName } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import { deadline, submitRead } from "../group/requests.js";
import type { SavedState } from "../group/snapshots/backup-file.js";
import { call, type Task } from "../task.js";
import { type GroupCalls, type Listed, refused } from "./group-calls.js";
import type { GroupList } from "./group-list.js";
import type { HostedGroup, LocalGroups } from "./local-groups.js";
import type { Reconciler } from "./reconciler.js";
import { awaitsRestore, fillGroup, restoreFailure, standInFor } from "./restore-group.js";

/** Loading a restored state takes as long as its size requires. */
const LOAD_TIMEOUT_MS = 86_400_000;

export class GroupRestorer<Machine extends StateMachine> {
  readonly #root: Group<GroupList>;
  readonly #local: LocalGroups<Machine>;
  readonly #calls: GroupCalls<Machine>;
  readonly #reconciler: Reconciler<Machine>;
  /** The names of the groups that are being restored. */
  readonly #restoring = new Set<string>();

  constructor(root: Group<GroupList>, local: LocalGroups<Machine>, calls: GroupCalls<Machine>, reconciler: Reconciler<Machine>) {
    this.#root = root;
    this.#local = local;
    this.#calls = calls;
    this.#reconciler = reconciler;
  }

  /** Creates a group from a backup, with this host as its only voter. Returns once the group serves. */
  *restore(name: string, state: SavedState): Task<HostedGroup<Machine>> {
    checkName("group", name);
    if (this.#restoring.has(name))
      throw refused("invalidArgument", `the group "${name}" is already being restored: await that call`);
    this.#restoring.add(name);
    /** The number of the group, once the list has it. */
    let created: number | undefined;
    try {
      yield* call((done) => submitRead(this.#root, "linearizable", undefined, done));
      const raft = this.#root.running?.raft;
      const own = raft?.configuration.members.find(({ id }) => id === raft.id);
      const { directory } = this.#reconciler;
      if (own === undefined || directory === null) throw refused("unknownMember", "this host is not a member: add it first");
      const group = yield* this.#createEmpty(name, own);
      created = group;
      const empty = yield* this.#opened(group);
      directory.setRecovered(group, yield* fillGroup(empty.node, own, state));
      yield* this.#reconciler.reopen(empty);
      const restored = yield* this.#opened(group, LOAD_TIMEOUT_MS);
      yield* call((done) => submitRead(restored.node, "linearizable", LOAD_TIMEOUT_MS, done));
      return restored;
    } catch (thrown) {
      if (created === undefined) throw thrown;
      throw restoreFailure(name, thrown, this.#local.isClosed || this.#local.isRemoved(created));
    } finally {
      this.#restoring.delete(name);
    }
  }

  /** Replaces the group of an interrupted restore, which may hold a part of another backup. */
  *#createEmpty(name: string, own: MemberRecord): Task<number> {
    const { group, isNew } = yield* call<Listed>((done) => this.#calls.list(name, standInFor(own), [own.id], undefined, done));
    if (isNew) return group;
    const hosted = yield* this.#opened(group);
    if (!awaitsRestore(hosted.node))
      throw new RaftError(
        "invalidArgument",
        `the group "${name}" exists, and a restore never overwrites data: choose another name, or call removeGroup first`,
        { outcome: "not-executed", retry: "never", reason: "groupExists", value: name },
      );
    yield* call((done) => this.#calls.remove(name, undefined, (error) => done(error, null)));
    return yield* this.#createEmpty(name, own);
  }

  #opened(group: number, timeoutMs?: number): Task<HostedGroup<Machine>> {
    return call((done) => this.#local.whenOpen(group, deadline(this.#root, timeoutMs), "not-executed", done));
  }
}
