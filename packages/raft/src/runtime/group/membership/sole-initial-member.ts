/**
 * Keeps a cluster from growing while its leader would bootstrap a second one after losing its disk.
 *
 * If there are several initial members, the others recognize one that returns without its disk (static-bootstrap.ts). A sole
 * initial member has only its options then, which are the same as at its first start. Nothing that it stores beforehand can help,
 * and waiting for a peer fails in a partition. So its options must change before there are other voters.
 *
 * The leader decides, also for a change that another member forwards. The core knows nothing of `force` or of this refusal, so
 * they travel as notes.
 */
import { changed, type MembershipChange } from "../../../core/membership/membership-change.js";
import type { ChangeRequest } from "../../../core/message.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { GROUP } from "../../log/group-log.js";
import { memberName } from "../../member-id.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";
import { notExecuted } from "../outcomes.js";

/** Each `forceChange` note directly precedes its request, so only a few are ever remembered at once. */
const MAX_FORCED = 64;

export function wouldBootstrapAgain({ number, options }: Pick<GroupContext, "number" | "options">): boolean {
  return number === GROUP && !options.join && options.cluster.length === 1 && options.keepsDisk !== true;
}

export function joinRequired(leader: MemberId): RaftError {
  const name = memberName(leader);
  return notExecuted(
    "invalidArgument",
    `${name} is the cluster's only initial member, and runs without the join option. If it lost its disk, it would bootstrap a second cluster, and the writes that it acknowledged there would be lost. Restart ${name} with join: true (--join), which does not affect its data, and add the voter again. To accept the risk instead, pass force: true (--force)`,
    { reason: "missingOption", option: "join" },
  );
}

type Context = Pick<GroupContext, "hostProcess" | "number" | "options">;

export class GrowthGuard {
  readonly #group: Context;
  readonly #raft: Raft;
  #forced: readonly { readonly from: MemberId; readonly requestId: number }[] = [];

  constructor(group: Context, raft: Raft) {
    this.#group = group;
    this.#raft = raft;
  }

  /** Whether this member leads, and the change needs `force`. An invalid change is left to the core, which says what is wrong. */
  refuses(change: MembershipChange): boolean {
    const { role, configuration } = this.#raft;
    if (role !== "leader" || !wouldBootstrapAgain(this.#group) || change.kind !== "members") return false;
    return change.add.length + change.promote.length > 0 && typeof changed(configuration, change) !== "string";
  }

  /** Call this before the request is forwarded to the leader. */
  announceForce(requestId: number): void {
    const { leaderId } = this.#raft;
    if (leaderId !== null && this.#group.number === GROUP) this.#send(leaderId, "forceChange", requestId);
  }

  recordForce(from: MemberId, requestId: number): void {
    this.#forced = [...this.#forced, { from, requestId }].slice(-MAX_FORCED);
  }

  /** Returns true if it has refused the request, which must then not reach the core. */
  intercept(from: MemberId, { requestId, change }: ChangeRequest): boolean {
    const isForced = this.#forced.some((each) => each.from === from && each.requestId === requestId);
    if (isForced || !this.refuses(change)) return false;
    this.#send(from, "joinRequired", requestId);
    this.#group.hostProcess.flush();
    return true;
  }

  #send(to: MemberId, kind: "forceChange" | "joinRequired", requestId: number): void {
    const { peers } = this.#group.hostProcess;
    const connection = peers.connectionTo(to, "main");
    if (connection !== null) peers.send(connection, encodeNote(GROUP, { kind, requestId }));
  }
}
