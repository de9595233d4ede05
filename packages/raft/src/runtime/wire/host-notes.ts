/**
 * The notes that processes exchange through ../process/exchange.ts. They are sent as group 0. A standalone node uses only the
 * purge notes. A row defines a note's number, layout and type. A new one also needs a row in features.ts.
 */
import { MAX_MEMBERS } from "../../core/membership/configuration-codec.js";
import { MAX_STUCK_ERROR_LENGTH } from "../api/executor.js";
import { MAX_GROUP_NAME_BYTES, MAX_ZONE_BYTES } from "../api/options.js";
import {
  blob,
  type Fields,
  flag,
  listOf,
  type NoteRow,
  type NotesIn,
  note,
  oneOf,
  optional,
  struct,
  text,
  u8,
  u32,
  u32List,
  u64,
  type ValueOf,
} from "./fields.js";
import { MAX_MEMBER_ID_BYTES } from "./messages.js";
import { MAX_FAILURE_CHARACTERS, TOMBSTONE } from "./notes.js";

/** A rollback to an even earlier set of kinds counts as a new deploy. */
export const MAX_KIND_HISTORY = 8;
const MAX_KINDS = 65_536;

export const MAX_STUCK_GROUPS = 10;
export const MAX_REASON_CHARACTERS = 300;
export const MAX_REPORTS = 100;
export const MAX_QUERIED = 1024;
export const MAX_STUCK_ITEMS = 1000;

const memberId = text(MAX_MEMBER_ID_BYTES);
const memberIds = listOf(memberId, MAX_MEMBERS, "members");
const reason = text(4 * MAX_REASON_CHARACTERS);

/** A group's voters, according to one host's log. */
export type GroupReport = ValueOf<typeof groupReport>;
const groupReport = struct({
  group: u32,
  /** False if the group has stopped on that host. */
  isRunning: flag,
  /** The end of that log, which shows whose configuration is the latest. */
  lastIndex: u64,
  lastTerm: u64,
  voters: memberIds,
  votersOutgoing: memberIds,
});

/** Promises that a host never runs a group again (host/groups/removal-verdict.ts). The disk format uses it too. */
export type StopReport = ValueOf<typeof stopReport>;
export const stopReport = struct({
  group: u32,
  /** Null if the host knows nothing of the group's log. */
  log: optional<GroupReport>(groupReport),
  /**
   * False if the host may have acknowledged entries that `log` does not cover, as when its log is damaged or was never loaded.
   */
  isComplete: flag,
  /** The leader that may still hold a lease on the host's promise: "" if that could be any, and null if there is none. */
  promisedTo: optional(memberId),
});

/** The groups that one host leads, and that still have to move. */
export type Backlog = ValueOf<typeof backlog>;
const backlog = struct({
  groups: u32,
  /** How many of them cannot move, and a sample of those. */
  stuck: u32,
  stuckGroups: listOf(struct({ name: text(MAX_GROUP_NAME_BYTES), reason }), MAX_STUCK_GROUPS, "groups"),
});

export type RebuildStatus = ValueOf<typeof rebuildStatus>;
const rebuildStatus = struct({
  /** A step that is `busy` will end by itself. One that is `blocked` may, and one that is `refused` will not. */
  is: oneOf(["done", "busy", "blocked", "refused"]),
  /** Why the step is not done. */
  reason,
  /** Only in the leader's response to a check. */
  isLearner: flag,
});

/** A place that a member could not purge (`OutOfReach`). */
export type PurgeFinding = ValueOf<typeof purgeFinding>;
const purgeFinding = struct({
  kind: oneOf(["member", "replica", "file", "database", "session"]),
  message: text(4 * MAX_FAILURE_CHARACTERS),
});

/** An event or a timer that keeps failing (`StuckItem`). */
const stuckItem = struct({
  name: text(MAX_GROUP_NAME_BYTES),
  what: oneOf(["event", "timer"]),
  id: u64,
  handler: text(MAX_GROUP_NAME_BYTES),
  since: u64,
  attempts: u32,
  error: text(4 * MAX_STUCK_ERROR_LENGTH),
});

export const HOST_NOTES = {
  // Surveys (host/locating/group-surveys.ts).
  /** Asks for all groups. */
  groupsRequest: request(75, "groupsResponse", {}),
  groupsQuery: request(79, "groupsResponse", { groups: u32List(MAX_QUERIED) }),
  /**
   * Asks for the groups that the recipient leads, with all their members in place of the voters. It reports only leaders that
   * were confirmed after it had applied this index of the list.
   */
  leadersQuery: request(83, "groupsResponse", { revision: u64 }),
  /** Precedes a response. */
  replicaCount: note(80, { count: u32 }),
  /** `remaining` counts the reports in later notes. */
  groupsResponse: response(76, { remaining: u32, reports: listOf<GroupReport>(groupReport, MAX_REPORTS, "groups") }),

  /** The sender will never again serve a group that was removed at or before this index of the group list. */
  removedThrough: note(78, { index: u64 }),
  groupsStopped: note(110, { reports: listOf<StopReport>(stopReport, MAX_REPORTS, "groups") }),

  /** A host's announcement (host/placement/announcements.ts). */
  placement: note(82, {
    /** The note applies only to the process that sent it. */
    boot: u64,
    /** The sender's option: 0 and "" if it is not set. */
    replicas: u8,
    zone: text(MAX_ZONE_BYTES),
    /** Always true. Release 0.14.0 places nothing on a host that sends false. */
    hasCurrentFormat: flag,
    /** The revision of the placement for which the backlogs are complete, or 0. */
    revision: u64,
    replicaCount: u32,
    leaders: u32,
    backlog,
    /** For each retiring host, the part of the backlog that lists it. */
    retiring: listOf(struct({ id: memberId, backlog }), MAX_MEMBERS, "hosts"),
  }),

  /** The sender's directory has the format of release 0.14.0. Only release 0.14.0 acts on it (host/common/format-notices.ts). */
  currentFormat: note(100, {}),
  /** The kinds of object of the sender's recent starts, latest first (host/objects/kind-rules.ts). */
  kindHistory: note(103, {
    starts: listOf(listOf(text(MAX_GROUP_NAME_BYTES), MAX_KINDS, "kinds"), MAX_KIND_HISTORY, "sets of kinds"),
  }),

  /** Asks a host that is about to be removed to report not ready (host/departures/lame-duck.ts). */
  leave: note(101, {}),
  /** Responds that the sender no longer gets calls. */
  idle: note(102, {}),

  /**
   * Asks the leaders of these groups whether the sender may delete its data (host/lifecycle/exclusions.ts). Only a yes is sent.
   */
  exclusionQuery: request(105, "excluded", { groups: u32List(MAX_QUERIED) }),
  excluded: response(106, { subject: u32, tombstone: TOMBSTONE }),

  /** Asks a group's leader, and the host `member`, for one step of rebuilding that host's replica (host/rebuilding). */
  rebuildQuery: request(107, "rebuildResponse", {
    subject: u32,
    member: memberId,
    step: oneOf(["check", "remove", "addVoter", "addLearner"]),
  }),
  rebuildResponse: response(108, { party: oneOf(["leader", "replica"]), status: rebuildStatus }),

  /** One step of a transfer (host/backups/transfers.ts). Its chunks are numbered from 1, and a ping repeats the latest number. */
  transferRequest: request(120, "transferReply", {
    sequence: u32,
    /** What the transfer does with its group (host/backups/jobs.ts). */
    job: oneOf(["backup", "localBackup", "fill", "fillAndLoad", "serve", "cut", "capture", "object"]),
    subject: u32,
    step: oneOf(["chunk", "ping", "cancel"]),
    data: blob,
  }),
  /** `busy` only responds to a ping. With `failed`, the data is the reason. */
  transferReply: response(121, { sequence: u32, status: oneOf(["more", "done", "busy", "failed"]), data: blob }),

  /** Asks a member to purge its directory (process/purge/purge-calls.ts). `findings` is null until it has finished. */
  purgeRequest: request(130, "purgeResponse", {}),
  purgeResponse: response(131, { findings: optional(listOf<PurgeFinding>(purgeFinding, MAX_REPORTS, "findings")) }),

  /** Asks for the failing events and timers of the groups that the recipient leads (host/health/stuck-surveys.ts). */
  stuckQuery: request(190, "stuckResponse", { group: text(MAX_GROUP_NAME_BYTES), object: text(MAX_GROUP_NAME_BYTES) }),
  stuckResponse: response(191, { truncated: flag, items: listOf(stuckItem, MAX_STUCK_ITEMS, "items") }),
};

type Table = typeof HOST_NOTES;
export type HostNote = NotesIn<Table>;
export type NoteOfKind<Kind extends HostNote["kind"]> = Extract<HostNote, { readonly kind: Kind }>;
export type RequestKind = {
  [Kind in keyof Table]: Table[Kind] extends { readonly response: string } ? Kind : never;
}[keyof Table];
export type ResponseTo<Kind extends RequestKind> = NoteOfKind<Table[Kind]["response"]>;

export type PlacementNote = NoteOfKind<"placement">;

function response<Body extends object>(number: number, fields: Fields<Body>): NoteRow<{ requestId: number } & Body> {
  return note(number, { requestId: u64, ...fields } as Fields<{ requestId: number } & Body>);
}

/** Like a response, a request starts with its ID. `answer` is the key of its response's row. */
function request<const Answer extends string, Body extends object>(number: number, answer: Answer, fields: Fields<Body>) {
  return { ...response(number, fields), response: answer };
}
