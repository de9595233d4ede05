/**
 * Tells the leader which version of a `defineMachine` definition each member runs, so that the leader knows when it may migrate.
 *
 * Announcements only decide when a migration starts. They are not needed for safety, because a member whose code is older than the
 * state notices that itself. They therefore stay out of the log, which also keeps them from outliving the process that made them.
 */
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import type { CodeVersion } from "../../api/executor.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";

const UNVERSIONED: CodeVersion = { version: 0, allowed: 0 };
/** The newest format of log entries that every supported peer protocol version can apply. */
const ENTRY_FORMAT = 2;

type Context = Pick<GroupContext, "clock" | "hostProcess" | "number" | "options">;

export class CodeVersions {
  readonly #group: Context;
  readonly #raft: Raft;
  readonly #own: CodeVersion;
  readonly #announced = new Map<MemberId, { readonly boot: number; readonly code: CodeVersion }>();
  #sentTerm = 0;
  #sentAt = 0;

  constructor(group: Context, raft: Raft, own: CodeVersion = UNVERSIONED) {
    this.#group = group;
    this.#raft = raft;
    this.#own = { ...own, entryFormat: ENTRY_FORMAT };
  }

  /** Sends the announcement ahead of a message to the leader. It is repeated, because a lost connection may drop it. */
  announceTo(to: MemberId): void {
    const { leaderId, currentTerm } = this.#raft;
    if (to !== leaderId) return;
    const { clock, options, hostProcess, number } = this.#group;
    const now = clock.now();
    if (currentTerm === this.#sentTerm && now - this.#sentAt < options.electionTimeoutMs * 1000) return;
    const { peers } = hostProcess;
    const connection = peers.connectionTo(to, "main");
    if (connection === null) return;
    this.#sentTerm = currentTerm;
    this.#sentAt = now;
    peers.send(connection, encodeNote(number, { kind: "codeVersion", code: this.#own }));
  }

  record(from: MemberId, boot: number, code: CodeVersion): void {
    this.#announced.set(from, { boot, code });
    const { members } = this.#raft.configuration;
    if (this.#announced.size <= members.length) return;
    for (const id of this.#announced.keys()) if (!members.some((member) => member.id === id)) this.#announced.delete(id);
  }

  /** Returns null for a member that is not connected or has restarted since it announced, because it may have been rolled back. */
  of(member: MemberId): CodeVersion | null {
    if (member === this.#raft.id) return this.#own;
    const hello = this.#group.hostProcess.peers.helloOf(member);
    if (hello === null) return null;
    const known = this.#announced.get(member);
    return known?.boot === hello.boot ? { ...known.code, entryFormat: ENTRY_FORMAT } : null;
  }
}
