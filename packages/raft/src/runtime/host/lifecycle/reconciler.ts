/**
 * Keeps a host's groups in step with the group list, regardless of which host changed it. For each group that may be affected, it asks
 * reconcile-rules.ts for the next step, and records the result as the group's phase (group-phases.ts). group-starter.ts then starts the
 * queued groups. A replica ends in one of three ways, each with its own durable form:
 *
 * - A group that is being removed stops in the turn that applies that. Its stop report keeps it stopped (group-stopper.ts).
 * - Once the list has freed it, group-remover.ts deletes it, and the removal fence keeps it from returning (removal-fence.ts).
 * - A group that has moved away is closed (group-closer.ts), and exclusions.ts has its data deleted. Its own file records both.
 *
 * At startup, `findGroups` runs first, while group 0 opens the directory. `review` and `dropUnusableNodes` follow in either order.
 */

import { invariant } from "../../../core/invariants.js";
import type { Index } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import type { Ports } from "../../ports.js";
import type { ClosedGroups, FindGroup } from "../../process/data-directory.js";
import type { IdleData } from "../../process/many-groups.js";
import type { ProcessResources } from "../../process/process-resources.js";
import type { Task } from "../../task.js";
import type { Summoner } from "../../wire/messages.js";
import type { GroupCensus } from "../common/group-census.js";
import { listOf, type Root } from "../common/host-view.js";
import type { GroupList } from "../list/group-list.js";
import type { GroupRecord } from "../list/group-record.js";
import type { DescriptorReserve } from "./descriptor-reserve.js";
import { Exclusions } from "./exclusions.js";
import { GroupCloser } from "./group-closer.js";
import { isEmptied, readGroupFiles } from "./group-files.js";
import { ABSENT, type GroupPhases, hasNode, isClosed, isStarting, OPEN, onDiskIn, type Phase, reportIn } from "./group-phases.js";
import { GroupRemover } from "./group-remover.js";
import { GroupStarter } from "./group-starter.js";
import { type DurableStops, GroupStopper, isAboutToLoad, stopReportOf } from "./group-stopper.js";
import { findIdleData } from "./idle-data.js";
import type { LocalGroups } from "./local-groups.js";
import { type LocalView, type Step, stepFor } from "./reconcile-rules.js";
import type { RemovalFence } from "./removal-fence.js";
import { Reopenings } from "./reopenings.js";

/** While this many groups are `needed`, a message for a further one is forgotten, until Raft repeats it. */
const MAX_NEEDED = 10_000;

interface Parts<Machine extends StateMachine> extends Pick<Ports, "clock" | "disk"> {
  readonly root: Root;
  readonly census: Pick<GroupCensus, "nonMembers">;
  readonly local: LocalGroups<Machine>;
  readonly phases: GroupPhases;
  readonly reserve: DescriptorReserve;
  readonly fence: RemovalFence;
  readonly hostProcess: Pick<ProcessResources, "announceAbsence" | "directory" | "exchange" | "flush">;
  /** Every removal up to this index of the group list is now durable. */
  readonly onRemoved: (through: Index) => void;
  /** Returns once no restore writes the files of these groups. */
  readonly endFills: (isMeant: (group: number) => boolean) => Task<void>;
  /** There are further `stops`. */
  readonly onStopped: () => void;
}

export class Reconciler<Machine extends StateMachine> {
  readonly #exclusions: Exclusions<Machine>;
  readonly #parts: Parts<Machine>;
  readonly #phases: GroupPhases;
  readonly #starter: GroupStarter<Machine>;
  readonly #stopper: GroupStopper;
  readonly #remover: GroupRemover;
  readonly #closer: GroupCloser<Machine>;
  readonly #reopenings = new Reopenings();
  /** The groups that are being removed, and that are stopped once they have loaded their logs. */
  readonly #stoppedLater = new Set<number>();
  /** The nodes for whose state machines startup had no file descriptors, until `dropUnusableNodes`. */
  #shortOfDescriptors: Group[] = [];
  /** The list at the last review, and how far it had been applied. Null before the first review. */
  #reviewed: { readonly list: GroupList; readonly through: Index } | null = null;

  constructor(parts: Parts<Machine>) {
    const { clock, disk, root, hostProcess, census, local, phases, reserve, fence, endFills, onRemoved, onStopped } = parts;
    const reopenings = this.#reopenings;
    const eraser = { clock, disk, local, hostProcess };
    const stopper = new GroupStopper({ clock, disk, root, local, fence, onStopped });
    const starter = new GroupStarter({
      clock,
      disk,
      root,
      hostProcess,
      local,
      phases,
      reopenings,
      reserve,
      stopper,
      eraser,
      // These two parts need the starter, so they do not exist yet.
      freeName: (name) => this.#remover.freeName(name),
      onResuming: (group) => this.#exclusions.resuming(group),
    });
    this.#parts = parts;
    this.#phases = phases;
    this.#stopper = stopper;
    this.#starter = starter;
    this.#remover = new GroupRemover({ clock, disk, root, hostProcess, local, fence, starter, stopper, endFills, onRemoved });
    this.#closer = new GroupCloser({ clock, disk, root, hostProcess, census, local, phases, reopenings, starter });
    this.#exclusions = new Exclusions({ ...eraser, root, exchange: hostProcess.exchange, phases, reopenings, starter });
  }

  get stops(): DurableStops {
    return this.#stopper;
  }

  /** Called at startup, before the log is read. Gives a node to each group that has a file and is not closed, and passes it to `find`. */
  *findGroups(find: FindGroup): Task<ClosedGroups> {
    const { disk, local, fence, reserve } = this.#parts;
    const found = yield* readGroupFiles(disk);
    fence.load(found.fences);
    for (const group of yield* this.#stopper.load()) this.#remover.hold(group, { node: null, mayHaveFile: true });
    const files = found.files.filter(({ record }) => !this.#stopper.has(record.group));
    const closed = new Map<number, () => Task<void>>();
    for (const { record, closedWith, tombstone } of files) {
      if (tombstone !== null) local.tombstones.set(record.group, tombstone);
      this.#phases.enter(
        record.group,
        closedWith === null ? { is: "openUnlisted" } : { is: "closedUnlisted", report: closedWith },
      );
      if (closedWith !== null) closed.set(record.group, () => local.findClosed(record, find));
    }
    for (const group of found.folders) this.#noteLeftovers(group);
    const nodes = files.filter(({ closedWith }) => closedWith === null).map(({ record }) => local.add(record).node);
    this.#shortOfDescriptors = yield* reserve.findAtStartup(nodes, find);
    return closed;
  }

  /** Call this once group 0 is open, and before the other groups are opened. It takes away the nodes that cannot run. */
  dropUnusableNodes(): void {
    for (const hosted of [...this.#parts.local.all]) this.#starter.dropIfKindIsMissing(hosted);
    for (const { number } of this.#shortOfDescriptors.splice(0)) this.#starter.postponeAtStartup(number);
  }

  /** The log has been read by now, and may have entries of groups whose file is gone. */
  #beforeFirstReview(): void {
    for (const group of this.#parts.hostProcess.directory?.unclaimed() ?? []) this.#noteLeftovers(group);
    this.#starter.makeGroupsFolder();
  }

  #noteLeftovers(group: number): void {
    if (this.#phases.of(group).is === "absent" && !this.#stopper.has(group)) this.#phases.enter(group, { is: "stored" });
  }

  /** Call this after every turn of group 0, and when it has installed a snapshot. It is cheap if the list has not changed. */
  review(): void {
    const { root, local } = this.#parts;
    const list = listOf(root);
    if (list === "notStarted" || root.hasStopped) return;
    const previous = this.#reviewed;
    const isSameList = list === previous?.list;
    if (isSameList && list.knownThrough === previous.through) return;
    this.#reviewed = { list, through: list.knownThrough };
    if (previous === null) this.#beforeFirstReview();
    const waiting = this.#phases.groupsIn("needed", "stored", "openUnlisted", "closedUnlisted");
    // A list that was restored from a snapshot does not know which groups it has lost, so all are checked.
    const mayBeLost = isSameList ? [] : [...this.#phases.all, ...local.foreign.numbers];
    this.#reconcile(new Set([...waiting, ...mayBeLost, ...list.takeChanges()]), list);
  }

  #reconcile(groups: Iterable<number>, list: GroupList): void {
    const { local } = this.#parts;
    const freed = [...this.#stopper.takeFreed(list)];
    for (const group of groups) {
      if (list.hasRemoved(group)) local.foreign.end(group);
      // After a restart, the list may still have a group that this host has stopped.
      if (this.#stopper.has(group)) continue;
      const [phase, node] = [this.#phases.of(group), local.get(group)?.node];
      if (list.isRemoving(group) && isAboutToLoad(phase, node)) {
        this.#stoppedLater.add(group);
        continue;
      }
      this.#stoppedLater.delete(group);
      const report = list.isRemoving(group) ? stopReportOf(group, phase, node) : null;
      const isEnded = this.#advance(group, list) === "remove";
      if (isEnded) this.#remover.hold(group, { node: local.end(group), mayHaveFile: onDiskIn(phase) === "file" });
      invariant(
        report === null || local.get(group) === undefined,
        "a group is reported only once it has stopped",
        () => `group ${group}`,
      );
      if (report !== null) this.#stopper.add(report);
      else if (isEnded) freed.push(group);
    }
    for (const group of freed) invariant(list.hasFreed(group), "only a freed group is deleted", () => `group ${group}`);
    local.waiters.settleRemoved();
    this.#remover.remove(freed, list.lastRemoval);
    this.#starter.schedule();
  }

  /**
   * A Raft message has arrived for a group that does not run here, as when a leader adds this host. The message is dropped, but Raft
   * repeats it. Only this host's own list can say that the group exists, because the sender may not have heard of its removal.
   */
  onMessageFor(group: number, summoner: Summoner | null): void {
    if (summoner !== "leader" && isEmptied(this.#parts.local.tombstones.get(group))) return;
    // A message can arrive before the first turn of group 0, and only a review finds the groups that have leftovers.
    this.review();
    const list = listOf(this.#parts.root);
    if (list === "notStarted" || this.#stopper.has(group)) return;
    const phase = this.#phases.of(group);
    if (phase.is === "absent" && this.#phases.count("needed") < MAX_NEEDED) this.#phases.enter(group, { is: "needed" });
    else if (!isClosed(phase) || this.#reopenings.isBackingOff(group, this.#parts.clock.now())) return;
    const step = this.#advance(group, list, summoner !== null);
    if (step === "open" && isClosed(phase) && summoner !== null) this.#reopenings.begin(group, summoner);
    this.#starter.schedule();
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    this.review();
    if (this.#stoppedLater.size > 0 && this.#reviewed !== null) this.#reconcile([...this.#stoppedLater], this.#reviewed.list);
    this.#closer.tick();
    this.#exclusions.tick();
  }

  /** Moves a group to the phase that the list calls for. After `remove`, the caller must dispose of its node and files. */
  #advance(group: number, list: GroupList, isSummoned = false): Step {
    const { local, fence } = this.#parts;
    const phase = this.#phases.of(group);
    const record = list.get(group);
    const step = stepFor(group, list, {
      presence: presenceIn(phase),
      isNeeded:
        isSummoned || phase.is === "needed" || isStarting(phase) || (record !== undefined && local.startsAsMember(record)),
      fence: fence.highest,
    });
    const next = phaseAfter(step, phase, record);
    if (step === "remove") this.#reopenings.forget(group);
    if (next !== phase) this.#phases.enter(group, next);
    if (next.is === "queued") this.#starter.skipIfKindIsMissing(next);
    return step;
  }

  /** The number of groups that this host is about to give a node. */
  get backlog(): number {
    return this.#phases.count("queued", "writingFile", "retrying", "lacksDescriptors", "lacksKind");
  }

  /** Why the data of a group cannot be deleted, or the group cannot be started or reopened. */
  failureOf(group: number): string | null {
    const isDeleting = this.#parts.local.tombstones.get(group)?.data === "obsolete";
    return isDeleting ? this.#exclusions.failureOf(group) : (this.#phases.failureOf(group) ?? this.#reopenings.failureOf(group));
  }

  /** The groups whose last attempt to start has failed. */
  *unstarted(): Iterable<GroupRecord> {
    for (const start of this.#phases.startsIn("queued", "writingFile", "loading", "retrying", "lacksDescriptors", "lacksKind"))
      if (start.failure !== null) yield start.record;
  }

  /** Whether groups that existed at this index of the list have yet to be opened here. Those that wait for a retry do not count. */
  isOpening(through: Index): boolean {
    const { root, local } = this.#parts;
    const list = listOf(root);
    if (list === "notStarted") return true;
    const withoutNode = this.#phases.groupsIn("needed", "stored", "queued", "writingFile");
    const withNode = [...local.all].filter(({ state }) => state === "opening").map(({ record }) => record.group);
    return [...withoutNode, ...withNode].some((group) => group <= through && list.has(group));
  }

  /** See `HostPurge`. */
  idleData(): readonly IdleData[] {
    if (this.#parts.local.isClosed) throw new Error("the host is closing");
    // A read of the list can complete before the review that follows its turn.
    this.review();
    return findIdleData(this.#parts, this.#remover.undeleted);
  }

  eraseNames(): Task<void> {
    return this.#remover.eraseNames();
  }

  /** Returns once all pending writes have finished. */
  *close(): Task<void> {
    for (const part of [this.#starter, this.#remover, this.#stopper]) yield* part.close();
  }
}

function presenceIn(phase: Phase): LocalView["presence"] {
  if (hasNode(phase)) return "hosted";
  if (isClosed(phase)) return "closed";
  return onDiskIn(phase) === "nothing" ? "none" : "stored";
}

/** `record` is undefined if the list lacks the group. Returns `phase` itself if nothing changes. */
function phaseAfter(step: Step, phase: Phase, record: GroupRecord | undefined): Phase {
  // Every review asks again about a group that is `needed`, but not about one that is `absent`.
  if (step === "wait") return phase.is === "absent" ? { is: "needed" } : phase;
  // The group was removed, or the host has nothing of it.
  if (record === undefined) return ABSENT;
  if (phase.is === "openUnlisted") return OPEN;
  if (phase.is === "closedUnlisted" && step === "none") return { ...phase, is: "closed" };
  // The rules say `open` until the group has a node, but the starter already has it.
  if (step !== "open" || isStarting(phase)) return phase;
  return { is: "queued", record, hadOnDisk: onDiskIn(phase), failure: null, report: reportIn(phase) };
}
