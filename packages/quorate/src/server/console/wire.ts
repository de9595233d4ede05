/**
 * The JSON that the console's page and server exchange. Every call is a POST to /console/api/<name>. The page is served by the
 * same build, so only `MemberReport`, which members request from each other, must stay compatible between versions.
 *
 * Keys and values are base64, because they need not be text. Member and lease IDs are hexadecimal.
 */

/** One second of a member's activity. */
export interface Sample {
  /** Seconds since the epoch. */
  readonly time: number;
  readonly term: number;
  readonly appliedPerSecond: number;
  /** The mean duration of the log's syncs, or null if there was none. */
  readonly syncMs: number | null;
  readonly memoryBytes: number;
  readonly dataBytes: number | null;
}

export interface DiscoveryAlarm {
  readonly type: string;
  readonly message: string;
}

/** What only a member itself knows. */
export interface MemberDetails {
  readonly version: string;
  readonly uptimeMs: number;
  readonly state: string;
  readonly role: "leader" | "follower" | "preCandidate" | "candidate";
  readonly term: number;
  readonly leader: string | null;
  readonly leaderHeardMs: number | null;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly lastLogIndex: number;
  readonly snapshotIndex: number;
  /** Why the member is not ready, or null if it is. */
  readonly notReady: string | null;
  readonly recovering: string | null;
  readonly alarms: readonly DiscoveryAlarm[];
  /** The mean duration of the log's syncs in the last second that had any. */
  readonly syncMs: number | null;
  readonly memoryBytes: number;
  readonly memoryLimitBytes: number;
  readonly dataBytes: number | null;
  readonly quotaBytes: number;
}

/** A member's view of a peer. */
export interface Link {
  readonly name: string;
  readonly connected: boolean;
  /** The time since the peer's last message, accurate to a second. Null if there was none. */
  readonly silentMs: number | null;
  /** Known only to the leader. */
  readonly matchIndex: number | null;
}

export interface MemberReport {
  readonly id: string;
  readonly nowMs: number;
  readonly details: MemberDetails;
  readonly links: readonly Link[];
  readonly samples: readonly Sample[];
}

export interface MemberState {
  readonly id: string;
  readonly name: string;
  readonly address: string;
  readonly clientUrl: string | null;
  readonly voter: boolean;
  /** False if the member was added but has never connected. */
  readonly started: boolean;
  /** The member responds to the serving member, or is in contact with one that does. */
  readonly up: boolean;
  readonly details: MemberDetails | null;
  /** Why there are no details. */
  readonly noDetails: string | null;
  /** How many of the leader's log entries the member lacks. */
  readonly lag: number | null;
  /** For a member with details, the time since it heard from the leader. Otherwise, since any member heard from it. */
  readonly lastContactMs: number | null;
  /** Between the serving member and this member's peer port. */
  readonly roundTripMs: number | null;
  readonly disconnectedFrom: readonly string[];
  /** On the serving member's clock. */
  readonly samples: readonly Sample[];
}

export interface StoreAlarm {
  readonly memberId: string;
  readonly type: "NOSPACE" | "CORRUPT";
}

/** A node of `quorate dev`. */
export interface DevProcess {
  readonly name: string;
  readonly phase: "running" | "paused" | "stopping" | "stopped" | "dead";
}

export type ProcessAction = "kill" | "restart" | "stop" | "cont";

/** Who is looking at the page. Every user may ask for this. */
export interface Viewer {
  /** Null if authentication is disabled, and on the local socket, which needs no login. */
  readonly user: string | null;
  /** The viewer may see the cluster and all keys, and take actions. */
  readonly isRoot: boolean;
  readonly nowMs: number;
}

export interface ClusterState {
  readonly nowMs: number;
  readonly actions: boolean;
  readonly usesDiscovery: boolean;
  /** Why the serving member is not ready, or null if it is. */
  readonly notReady: string | null;
  readonly discoveryAlarms: readonly DiscoveryAlarm[];
  /** The name of the serving member. Like `clusterId`, it is null until the member's node has started. */
  readonly servedBy: string | null;
  readonly clusterId: string | null;
  readonly leader: string | null;
  readonly revision: number | null;
  readonly alarms: readonly StoreAlarm[];
  /** The new voters that a membership change is waiting for. */
  readonly joining: readonly string[];
  readonly members: readonly MemberState[];
  /** Null unless the cluster runs under `quorate dev`. */
  readonly processes: readonly DevProcess[] | null;
}

/** The first bytes of a key or a value, and its full size. */
export interface Excerpt {
  readonly bytes: string;
  readonly size: number;
}

export interface KeyVersion {
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly lease: string | null;
  readonly value: Excerpt;
}

export interface KeyRow extends Omit<KeyVersion, "value"> {
  readonly key: string;
  /** Null if the values before it on the page are too large. */
  readonly value: Excerpt | null;
}

export interface KeyPage {
  readonly rows: readonly KeyRow[];
  /** The first key of the next page. */
  readonly next: string | null;
  /** The number of keys on this and all later pages. Null if `through` made counting unnecessary. */
  readonly count: number | null;
}

export interface KeyHistory {
  /** Newest first, and empty if the key does not exist. Only the current value is complete. */
  readonly versions: readonly KeyVersion[];
  /** Why the list ends. */
  readonly end: "created" | "compacted" | "more";
}

export interface ContenderRow {
  readonly value: string;
  readonly token: number;
  readonly lease: string;
  /** Until the lease expires, unless it is renewed. */
  readonly leftMs: number | null;
  /** Null if the process left no record, or the viewer may not read it. */
  readonly owner: { readonly host: string; readonly pid: number; readonly since: string } | null;
}

export interface LockRow {
  readonly kind: "lock" | "semaphore" | "once" | "job";
  readonly name: string;
  readonly holders: Listing<ContenderRow>;
  readonly waiters: Listing<ContenderRow>;
}

export interface LeaseRow {
  readonly id: string;
  readonly ttlSeconds: number;
  readonly leftMs: number;
  readonly keyCount: number;
  readonly firstKey: Excerpt | null;
}

/** One attempt of a job. */
export interface RunRow {
  readonly tick: string;
  readonly attempt: number;
  readonly isManual: boolean;
  readonly state: string;
  readonly runner: string;
  readonly startedAt: string;
  readonly finishedAt: string | null;
  readonly error: string | null;
}

/** Skipped ticks that have not succeeded since. */
export interface GapRow {
  readonly from: string;
  /** The first tick after them, or null if they include the latest tick. */
  readonly until: string | null;
}

export interface HistoryRow extends RunRow {
  /** The gaps between the previous scheduled run and this one, oldest first. */
  readonly gaps: readonly GapRow[];
}

export interface JobRow {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  /** How many processes have scheduled the job. */
  readonly processes: number;
  readonly lastRun: RunRow | null;
  readonly lastSuccessAt: string | null;
  readonly retryAt: string | null;
  /** The first tick from now on, even if the job is paused. */
  readonly nextTick: string | null;
  /** The first tick that no success has covered. */
  readonly dueAt: string | null;
  readonly isLate: boolean;
  readonly hasFailed: boolean;
  readonly pausedAt: string | null;
}

/** The jobs that need attention. */
export interface JobProblems {
  /** Their last attempt has ended without success. */
  readonly failed: Listing<string>;
  /** They are long past a tick that has not succeeded. */
  readonly late: Listing<string>;
  readonly paused: Listing<string>;
}

export interface JobDetails extends JobRow {
  /** The gaps since the last scheduled run, oldest first. */
  readonly gaps: readonly GapRow[];
  /** Newest first. */
  readonly runs: readonly HistoryRow[];
}

/** The first rows of a list. */
export interface Listing<Row> {
  readonly rows: readonly Row[];
  readonly total: number;
}

export interface Holders {
  readonly locks: Listing<LockRow>;
  readonly leases: Listing<LeaseRow>;
}

/** The request and response of each call that changes nothing. */
export interface Queries {
  /** The other calls take the token in the Authorization header. */
  login: [{ user: string; password: string }, { token: string }];
  viewer: [Record<string, never>, Viewer];
  /** `seconds`: how many of the latest samples to include. */
  member: [{ seconds: number }, MemberReport];
  cluster: [{ seconds: number }, ClusterState];
  /** `through`: the `next` of an earlier response for the same page. `hidesOwn` omits the keys under `_quorate/`. */
  keys: [{ prefix: string; from: string | null; through: string | null; hidesOwn?: boolean | undefined }, KeyPage];
  /** The `from` of the page before the one that starts at `from`, or null if that is the first page. */
  "previous-keys": [{ prefix: string; from: string; hidesOwn?: boolean | undefined }, string | null];
  /** Starts at `revision`, or at the current one for 0. The response is null if the key's `modRevision` is still `known`. */
  history: [{ key: string; revision: number; known: number | null }, KeyHistory | null];
  /** `filter` is base64, because it is matched against keys. */
  holders: [{ filter: string }, Holders];
  jobs: [{ filter: string }, Listing<JobRow>];
  "job-problems": [Record<string, never>, JobProblems];
  job: [{ name: string }, JobDetails | null];
}

/** The request of each call that needs actions to be enabled. After a status of 5xx, the action may still take effect. */
export interface Actions {
  /** Fails unless the key is still at `modRevision`, which is 0 for a new key. */
  put: { key: string; value: string; modRevision: number };
  delete: { key: string; modRevision: number };
  /** Succeeds once a process has started the run. With `seen`, fails unless that is still the latest attempt of the tick. */
  "run-job": { name: string; tick: string | null; seen?: Pick<RunRow, "startedAt" | "state"> | null | undefined };
  "pause-job": { name: string; isPaused: boolean };
  /** Fails unless the key that this lease created at `token` still exists. */
  unlock: { lease: string; token: number };
  transfer: { name: string };
  "add-member": { address: string; learner: boolean };
  "promote-member": { id: string };
  "remove-member": { id: string };
  disarm: StoreAlarm;
  process: { action: ProcessAction; name: string };
  /** The response is the backup file. */
  backup: Record<string, never>;
}
