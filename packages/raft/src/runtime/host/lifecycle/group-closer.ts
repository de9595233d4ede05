/**
 * Closes the groups that have moved away from this host, so that a move frees memory. Closing must be reversible, because this host
 * decides alone. exclusions.ts then asks the group's leader whether the data may be deleted.
 *
 * 1. A group is closed once a committed configuration excludes this host, and no leader has contacted it for ten election timeouts,
 *    or for three if it knows of its removal, and has not been reopened.
 * 2. Closing deletes nothing. The snapshots stay in the group's folder, and the term, the vote and the entries stay in the shared
 *    log, which carries them forward (log/carry-forward.ts).
 * 3. A leader's message or a request for a vote reopens the group (reconcile-rules.ts, reopenings.ts), so a group that needs this host
 *    after all gets it back. To Raft, that is a restart.
 * 4. After closing a group, the host records that in the group's file, with the last known voters, so that it stays closed across
 *    a restart. A crash before that write is harmless: startup opens the group, and rule 1 closes it again.
 */

import { invariant } from "../../../core/invariants.js";
import type { Micros } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import { canUnload } from "../../group/unloading.js";
import type { Ports } from "../../ports.js";
import type { ProcessResources } from "../../process/process-resources.js";
import { call, type Task } from "../../task.js";
import type { GroupCensus } from "../common/group-census.js";
import { reportOf } from "../common/group-reports.js";
import { electionTimeouts, groupsText, type Root } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { nextTurn } from "./batch-worker.js";
import { type GroupFile, writeClosedFiles } from "./group-files.js";
import type { GroupPhases } from "./group-phases.js";
import type { GroupStarter } from "./group-starter.js";
import type { HostedGroup, LocalGroups } from "./local-groups.js";
import type { Reopenings } from "./reopenings.js";

const MAX_BATCH = 64;

interface Parts<Machine extends StateMachine> extends Pick<Ports, "clock" | "disk"> {
  readonly root: Root;
  readonly hostProcess: Pick<ProcessResources, "directory">;
  readonly census: Pick<GroupCensus, "nonMembers">;
  readonly phases: Pick<GroupPhases, "enter" | "of">;
  readonly local: Pick<LocalGroups<Machine>, "get" | "isStopped" | "tombstones" | "unload">;
  readonly reopenings: Pick<Reopenings, "silenceFactorOf" | "wasReopened">;
  readonly starter: Pick<GroupStarter<Machine>, "runBatch">;
}

export class GroupCloser<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  /** When each group was first seen to exclude this host, or has last heard from a leader. */
  #silentSince = new Map<Group, Micros>();
  #nextReviewAt: Micros = 0;
  #isClosing = false;

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
  }

  /** Called once per heartbeat interval. Groups that are waiting to start get their turn between two batches. */
  tick(): void {
    const { root, clock, local, starter } = this.#parts;
    if (this.#isClosing || clock.now() < this.#nextReviewAt || local.isStopped) return;
    this.#silentSince = this.#review();
    const due = [...this.#silentSince.keys()].filter((node) => this.#isDue(node));
    if (due.length <= MAX_BATCH) this.#nextReviewAt = clock.now() + electionTimeouts(root, 1);
    const batch = due.slice(0, MAX_BATCH).flatMap(({ number }) => local.get(number) ?? []);
    if (batch.length === 0) return;
    this.#isClosing = true;
    const records = batch.map(({ record }) => record);
    const ended = (error: Error | null): void => {
      this.#isClosing = false;
      if (error === null || local.isStopped) return;
      const groups = groupsText(records.map(({ name }) => name));
      root.warning(`the closing of ${groups} could not be recorded, and will be repeated after a restart: ${error.message}`);
    };
    starter.runBatch(records, () => this.#closeBatch(batch), ended);
  }

  #review(): Map<Group, Micros> {
    const { census, clock } = this.#parts;
    const excluded = [...census.nonMembers].filter((node) => this.#isExcluded(node));
    return new Map(excluded.map((node) => [node, Math.max(this.#silentSince.get(node) ?? clock.now(), heardAt(node))]));
  }

  /**
   * Until its removal is committed, `reachable` includes this host, and the others may need it (dissertation 4.2.2). A member that
   * awaits repair is closed too, because only then can the shared log move its entries. It neither votes nor campaigns, and if it
   * has lost the entry that added it again, the leader reopens it.
   */
  #isExcluded(node: Group): boolean {
    const raft = node.running?.raft;
    if (raft === undefined) return false;
    return raft.isDismissed || raft.isBehindTombstone || !raft.reachable.some(({ id }) => id === raft.id);
  }

  #isDue(node: Group): boolean {
    const { root, clock, phases, local, reopenings } = this.#parts;
    const since = Math.max(this.#silentSince.get(node) ?? clock.now(), heardAt(node));
    const hasJustLeft = node.running?.raft.isDismissed === true && !reopenings.wasReopened(node.number);
    const timeouts = hasJustLeft
      ? TIMEOUTS.closeWhenDismissed
      : TIMEOUTS.closeWhenSilent * reopenings.silenceFactorOf(node.number);
    if (clock.now() - since < electionTimeouts(root, timeouts)) return false;
    const hosted = local.get(node.number);
    const isOpen = hosted?.node === node && hosted.state === "open" && phases.of(node.number).is === "open";
    return isOpen && this.#isExcluded(node) && canUnload(node);
  }

  *#closeBatch(batch: readonly HostedGroup<Machine>[]): Task<void> {
    const { clock, disk, phases, local, hostProcess } = this.#parts;
    const files: GroupFile[] = [];
    for (const hosted of batch) {
      // Closing a state machine can be slow, so each group has its own turn. A leader may have added this host meanwhile.
      yield* nextTurn(clock);
      const { node, record } = hosted;
      if (local.isStopped || !this.#isDue(node)) continue;
      const closedWith = { ...reportOf(node), isRunning: false };
      const tombstone = local.tombstones.get(record.group) ?? null;
      this.#silentSince.delete(node);
      phases.enter(record.group, { is: "closed", report: closedWith });
      const nextRequestId = yield* call<number>((done) => local.unload(hosted, (next) => done(null, next)));
      hostProcess.directory?.closeGroup(record.group, nextRequestId);
      files.push({ record, closedWith, tombstone });
    }
    // A group that is reopened or removed meanwhile waits for this batch, and then replaces or removes its file.
    for (const { group } of files.map(({ record }) => record))
      invariant(local.get(group) === undefined, "a running group is never recorded as closed", `group ${group}`);
    if (files.length > 0 && !local.isStopped) yield* writeClosedFiles(disk, files);
  }
}

function heardAt({ running }: Group): Micros {
  return running?.raft.leaderHeardAt ?? 0;
}
