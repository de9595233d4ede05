/**
 * The phase of each group on this host, and the legal transitions between phases.
 *
 *     absent ──► needed ──► queued ──► writingFile ──► loading ──► open ◄── openUnlisted
 *                stored ──► ▲ ▲ ▲           │           │   │        │
 *                           │ │ └─ retrying ◄───────────┘   │        ▼
 *                           │ └─── lacksDescriptors ◄───────┘     closed ◄── closedUnlisted
 *                           └────────────────────────────────────────┘
 *
 * The diagram shows the usual paths, and `NEXT_PHASES` has all of them. reconciler.ts moves a group up to `queued`, and
 * group-starter.ts from there to `open`, with descriptor-waitlist.ts for `lacksDescriptors`. group-closer.ts moves it to `closed`, as
 * exclusions.ts does for one that has failed. On its way back, it passes through `reopening` just before `open`. A group that is removed
 * from the list returns to `absent` from any phase. Any other transition violates an invariant.
 *
 * A new phase also needs a look at `onDiskIn` and `hasNode` below, and at the lists of phases in reconciler.ts.
 */
import { invariant } from "../../../core/invariants.js";
import type { GroupReport } from "../../wire/host-notes.js";
import type { GroupRecord } from "../list/group-record.js";

/** What the directory may hold of a group. `leftovers` are a folder or entries in the log, without the group's file. */
export type OnDisk = "nothing" | "leftovers" | "file";

/** A listed group that this host has to start. */
export interface Start {
  readonly record: GroupRecord;
  /** What the directory had before the first attempt. Once there has been one, the file may exist too. */
  readonly hadOnDisk: OnDisk;
  /** Why the last attempt failed. Null if there was none. */
  readonly failure: string | null;
  /** The report of a closed group that is being reopened. Null for any other group. */
  readonly report: GroupReport | null;
}

export type Phase =
  /** The host has nothing of the group, except perhaps its record in the list. This phase takes no memory. */
  | { readonly is: "absent" }
  /** The host is an initial member, or has received a Raft message for the group, but its list is behind. */
  | { readonly is: "needed" }
  /** Startup has found leftovers, or a restore has begun to fill the group, and the list has yet to say whether it exists. */
  | { readonly is: "stored" }
  /** It waits for the next batch. */
  | ({ readonly is: "queued" } & Start)
  /** Its batch is writing the groups' files. */
  | ({ readonly is: "writingFile" } & Start)
  /** It has a node, whose state machine and snapshots are being opened. */
  | ({ readonly is: "loading" } & Start)
  /** An attempt has failed, and the group waits for the retry timer. The other groups proceed meanwhile. */
  | ({ readonly is: "retrying" } & Start)
  /** Its on-disk state machine was closed again, and waits for file descriptors (descriptor-reserve.ts). */
  | ({ readonly is: "lacksDescriptors" } & Start)
  /** It is an object of a kind that this process does not have, so it never starts. Its data stays as it is. */
  | ({ readonly is: "lacksKind" } & Start)
  /** Startup has found its file and given it a node, but the list has not reached it yet. */
  | { readonly is: "openUnlisted" }
  /** It was closed, and its new node has not loaded the log. The group stays here if that fails. */
  | { readonly is: "reopening"; readonly report: GroupReport }
  /** It has a node, which follows its own lifecycle from now on (group/lifecycle.ts), even if it fails. */
  | { readonly is: "open" }
  /** The host is a former member, and keeps only what is on its disk, perhaps just a tombstone. `report` is what it knew last. */
  | { readonly is: "closed"; readonly report: GroupReport }
  /** Startup has found it closed, but the list has not reached it yet. */
  | { readonly is: "closedUnlisted"; readonly report: GroupReport };

type PhaseName = Phase["is"];

const NEXT_PHASES: Readonly<Record<PhaseName, readonly PhaseName[]>> = {
  absent: ["needed", "stored", "queued", "openUnlisted", "closedUnlisted"],
  needed: ["queued", "absent"],
  stored: ["queued", "absent"],
  queued: ["writingFile", "retrying", "lacksKind", "closed", "absent"],
  writingFile: ["loading", "retrying", "closed", "absent"],
  loading: ["open", "reopening", "queued", "lacksDescriptors", "absent"],
  reopening: ["open", "closed", "absent"],
  retrying: ["queued", "closed", "absent"],
  lacksDescriptors: ["queued", "closed", "absent"],
  lacksKind: ["closed", "absent"],
  // Startup gives every stored group a node before it knows which lack descriptors.
  openUnlisted: ["open", "lacksDescriptors", "lacksKind", "absent"],
  open: ["lacksDescriptors", "lacksKind", "closed", "absent"],
  // A tombstone replaces the report.
  closed: ["queued", "closed", "absent"],
  closedUnlisted: ["closed", "queued", "absent"],
};

export const ABSENT: Phase = { is: "absent" };
/** Nearly all groups are open, and share this object. */
export const OPEN: Phase = { is: "open" };

type IndexedName = Exclude<PhaseName, "absent" | "open">;
type StartName = Extract<Phase, Start>["is"];

export class GroupPhases {
  readonly #phases = new Map<number, Phase>();
  /** The groups in each transient phase, in the order in which they entered it. Only `enter` changes them. */
  readonly #indexes = new Map<PhaseName, Set<number>>();

  of(group: number): Phase {
    return this.#phases.get(group) ?? ABSENT;
  }

  enter(group: number, next: Phase): void {
    const { is } = this.of(group);
    invariant(NEXT_PHASES[is].includes(next.is), "a host's group follows its phases", `group ${group}: ${is} to ${next.is}`);
    this.#indexes.get(is)?.delete(group);
    if (next.is === "absent") return void this.#phases.delete(group);
    this.#phases.set(group, next);
    if (next.is !== "open") this.#indexes.getOrInsertComputed(next.is, () => new Set()).add(group);
  }

  /** Why the last attempt to start a group has failed. Null if there was none, or the group has started. */
  failureOf(group: number): string | null {
    const phase = this.of(group);
    return isStarting(phase) ? phase.failure : null;
  }

  /** What this host knew of a group when it closed it. Null unless the group is closed, or has yet to load its log again. */
  closedReportOf(group: number): GroupReport | null {
    return reportIn(this.of(group));
  }

  *closedReports(): Iterable<GroupReport> {
    for (const groups of this.#indexes.values())
      for (const group of groups) {
        const report = this.closedReportOf(group);
        if (report !== null) yield report;
      }
  }

  /** The groups that are not absent. */
  get all(): Iterable<number> {
    return this.#phases.keys();
  }

  count(...names: readonly IndexedName[]): number {
    return names.reduce((sum, name) => sum + (this.#indexes.get(name)?.size ?? 0), 0);
  }

  *groupsIn(...names: readonly IndexedName[]): Iterable<number> {
    for (const name of names) yield* this.#indexes.get(name) ?? [];
  }

  *startsIn(...names: readonly StartName[]): Iterable<Start> {
    for (const group of this.groupsIn(...names)) {
      const phase = this.of(group);
      if (isStarting(phase)) yield phase;
    }
  }
}

/** Whether the group is anywhere between `queued` and `open`, excluding the latter. */
export function isStarting(phase: Phase): phase is Extract<Phase, Start> {
  return "record" in phase;
}

/**
 * The most that the directory may hold of a group, which decides what its removal cleans up. Too much only costs a rename that finds
 * no file, whereas too little would leave the file of a removed group behind.
 */
export function onDiskIn(phase: Phase): OnDisk {
  if ((phase.is === "queued" && phase.failure === null) || phase.is === "lacksKind") return phase.hadOnDisk;
  if (phase.is === "absent" || phase.is === "needed") return "nothing";
  return phase.is === "stored" ? "leftovers" : "file";
}

export function reportIn(phase: Phase): GroupReport | null {
  return "report" in phase ? phase.report : null;
}

export function isClosed({ is }: Phase): boolean {
  return is === "closed" || is === "closedUnlisted";
}

export function hasNode({ is }: Phase): boolean {
  return is === "loading" || is === "openUnlisted" || is === "reopening" || is === "open";
}
