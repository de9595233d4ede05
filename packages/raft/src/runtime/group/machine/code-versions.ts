/**
 * What the members of a `defineMachine` group tell each other, so that the leader knows who can run commands, and when it may migrate:
 * the version of their code, its key paths, that they are closing, and that the leader's migration has failed. A member whose code is
 * unfit announces that it is closing, because it can neither take over nor count toward a migration.
 *
 * Key paths are sent whole, because a correct deploy can change their text, and therefore a digest. They are sent only until the state
 * has recorded them, and once per term and connection.
 *
 * Announcements are not needed for safety, because a member whose code does not match the state notices that itself. They therefore
 * stay out of the log, which also keeps them from outliving the process that made them.
 */
import { hasQuorum } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId, Term } from "../../../core/types.js";
import { type CodeVersion, type Executor, neededVersion, type PathRecord, pendingMigration } from "../../api/executor.js";
import { supports } from "../../wire/features.js";
import type { MigrationFailure } from "../../wire/notes.js";
import { MAX_FAILURE_CHARACTERS } from "../../wire/notes.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";

type Context = Pick<GroupContext, "clock" | "hostProcess" | "isClosing" | "number" | "options" | "refusal">;

export class CodeVersions {
  readonly #group: Context;
  readonly #raft: Raft;
  readonly #executor: () => Executor;
  readonly #own: CodeVersion;
  /** `code` is null if the member is closing. */
  readonly #announced = new Map<MemberId, { readonly boot: number; readonly code: CodeVersion | null }>();
  /** The announced key paths that conflict with this member's. Null until there are any, which saves memory in each group. */
  #conflicts: Map<MemberId, { readonly boot: number; readonly records: readonly PathRecord[] }> | null = null;
  #sentTerm = 0;
  #sentAt = 0;
  #sentUnfit = false;
  #toldOfClosing: Set<MemberId> | null = null;
  #failure: (MigrationFailure & { readonly term: Term }) | null = null;

  constructor(group: Context, raft: Raft, executor: () => Executor) {
    this.#group = group;
    this.#raft = raft;
    this.#executor = executor;
    this.#own = executor().code;
  }

  /** Sends the announcement ahead of a message to the leader. It is repeated, because a lost connection may drop it. */
  announceTo(to: MemberId): void {
    if (this.#group.isClosing) return this.#announceClosing(to);
    const { leaderId, currentTerm } = this.#raft;
    if (to !== leaderId) return;
    const { clock, options } = this.#group;
    const now = clock.now();
    // The leader recognizes an outdated member by its version.
    const isUnfit = this.#group.refusal !== null && neededVersion(this.#executor()) <= this.#own.version;
    const isRecent = currentTerm === this.#sentTerm && now - this.#sentAt < options.electionTimeoutMs * 1000;
    if (isRecent && isUnfit === this.#sentUnfit) return;
    if (currentTerm !== this.#sentTerm && !this.#sendPaths(to)) return;
    if (!this.#send(to, isUnfit ? { kind: "replicaClosing" } : { kind: "codeVersion", code: this.#own })) return;
    this.#sentUnfit = isUnfit;
    this.#sentTerm = currentTerm;
    this.#sentAt = now;
  }

  /** Returns false if the paths are due, but could not be sent. */
  #sendPaths(to: MemberId): boolean {
    const records = this.#executor().unrecordedPaths?.() ?? [];
    if (records.length === 0 || !supports(this.#group.hostProcess.peers.helloOf(to), "keyPaths")) return true;
    return this.#send(to, { kind: "keyPaths", records });
  }

  /** Any member may be the next leader, and must then not hand its leadership back. */
  #announceClosing(to: MemberId): void {
    this.#toldOfClosing ??= new Set();
    if (!this.#toldOfClosing.has(to) && this.#send(to, { kind: "replicaClosing" })) this.#toldOfClosing.add(to);
  }

  #send(to: MemberId, note: Parameters<typeof encodeNote>[1]): boolean {
    const { hostProcess, number } = this.#group;
    const { peers } = hostProcess;
    const connection = peers.connectionTo(to, "main");
    return connection !== null && peers.send(connection, encodeNote(number, note));
  }

  /** `code` is null if the member is closing. */
  record(from: MemberId, boot: number, code: CodeVersion | null): void {
    this.#announced.set(from, { boot, code });
    if (this.#raft.role === "leader") this.#sendFailure(from);
    const { members } = this.#raft.configuration;
    if (this.#announced.size <= members.length) return;
    for (const id of this.#announced.keys()) if (!members.some((member) => member.id === id)) this.#announced.delete(id);
  }

  recordPaths(from: MemberId, boot: number, announced: readonly PathRecord[]): void {
    const records = announced.filter((each) => this.#executor().conflictsWith?.(each) === true);
    for (const id of this.#conflicts?.keys() ?? []) if (id === from || !this.#raft.progress.has(id)) this.#conflicts?.delete(id);
    if (records.length === 0) return;
    this.#conflicts ??= new Map();
    this.#conflicts.set(from, { boot, records });
  }

  /** The member's key paths for this version, or null unless they conflict with this member's. */
  #conflictOf(member: MemberId, version: number): string | null {
    const known = this.#conflicts?.get(member);
    if (known === undefined || known.boot !== this.#group.hostProcess.peers.helloOf(member)?.boot) return null;
    return known.records.find((each) => each.version === version)?.paths ?? null;
  }

  /** Whether a quorum of voters could serve a state of this version with these conflicting paths, or by default with this member's. */
  hasQuorumFor(version: number, paths: string | null = null): boolean {
    const agrees = (id: MemberId): boolean => (this.of(id)?.version ?? 0) >= version && this.#conflictOf(id, version) === paths;
    return hasQuorum(this.#raft.configuration, agrees);
  }

  /** Whether the member has other key paths for this version than this member, and shares them with a quorum. */
  outvotes(member: MemberId, version: number): boolean {
    const paths = this.#conflictOf(member, version);
    return paths !== null && this.hasQuorumFor(version, paths);
  }

  hasOtherPaths(member: MemberId, version: number): boolean {
    return this.#conflictOf(member, version) !== null;
  }

  get hasConflicts(): boolean {
    return (this.#conflicts?.size ?? 0) > 0;
  }

  /** The member has greeted this one. A host can open a replica again without restarting. */
  greeted(member: MemberId): void {
    // The announcement may have been lost with the previous connection.
    if (member === this.#raft.leaderId) this.#sentTerm = 0;
    if (this.#announced.get(member)?.code === null) this.#announced.delete(member);
  }

  /** Returns null for a member that is closing, is not connected, or has restarted since it announced, because it may have been rolled back. */
  of(member: MemberId): CodeVersion | null {
    if (member === this.#raft.id) return this.#own;
    const hello = this.#group.hostProcess.peers.helloOf(member);
    const known = this.#announced.get(member);
    return hello !== null && known?.boot === hello.boot ? known.code : null;
  }

  /** Whether the member has announced that it is closing, and has not been seen to start again. */
  isClosing(member: MemberId): boolean {
    const known = this.#announced.get(member);
    return known?.code === null && known.boot === (this.#group.hostProcess.peers.helloOf(member)?.boot ?? known.boot);
  }

  /** Whether the member is closing, outdated, unfit or ahead. Code that is newer than this member's may have any migration. */
  leadsLast(member: MemberId): boolean {
    const executor = this.#executor();
    if (member === this.#raft.id) return executor.refusal !== null || pendingMigration(executor) !== null;
    const code = this.of(member);
    if (code === null) return this.isClosing(member);
    return code.allowed >= executor.nextMigration || code.version < neededVersion(executor);
  }

  // ---- A failed migration ----

  /** The error of the migration that this member waits for, if the current leader has failed to run it. */
  get migrationFailure(): string | null {
    const failure = this.#failure;
    const isCurrent = failure?.term === this.#raft.currentTerm && failure.version === pendingMigration(this.#executor());
    return isCurrent ? failure.message : null;
  }

  /** This leader's migration has failed. Reads wait for it on every member, so all are told, and again whenever they announce. */
  reportFailure({ version, message }: MigrationFailure): void {
    if (this.migrationFailure !== null) return;
    this.#failure = {
      version,
      message: message.slice(0, MAX_FAILURE_CHARACTERS).replace(/\p{Surrogate}/gu, "\ufffd"),
      term: this.#raft.currentTerm,
    };
    for (const id of this.#raft.progress.keys()) this.#sendFailure(id);
    this.#group.hostProcess.flush();
  }

  recordFailure(from: MemberId, failure: MigrationFailure): void {
    if (from === this.#raft.leaderId) this.#failure = { ...failure, term: this.#raft.currentTerm };
  }

  #sendFailure(to: MemberId): void {
    const failure = this.#failure;
    if (failure !== null && this.migrationFailure !== null) this.#send(to, { kind: "migrationFailed", failure });
  }
}
