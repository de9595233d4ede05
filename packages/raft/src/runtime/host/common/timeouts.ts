/** A host's timeouts, in election timeouts, so that one option scales them all. Their relations are checked at load time. */
import { invariant } from "../../../core/invariants.js";

export const TIMEOUTS = {
  // Routing.
  /** A call waits this long for a replica without a leader, for a host that is down, or for a query's result. */
  routePatience: 2,
  /** A replica holds a watch's query for this long, which is also what a lost message costs. */
  watchHold: 10,
  /** A survey answers lookups for this long. */
  surveyAge: 30,
  /** A survey ends after this time, because a silent host then counts as down for its groups too. */
  survey: 1,

  // Replicas.
  /** A start that replaces a kind waits this long for a majority of the hosts to confirm the list. It may need an election. */
  listAtStart: 5,
  /** Long enough for a leader to repeat its notice of the removal, and for a new leader to resume a move that adds this host. */
  closeWhenSilent: 10,
  /** A replica that was told of its removal expects no further message, and a full host needs its space. */
  closeWhenDismissed: 3,
  /** How often a former member asks whether it may delete its data. */
  exclusionRound: 2,
  /** A purge waits this long for the groups that are starting, or whose data is about to be deleted. */
  purgeSettle: 20,
  /** All stop reports are sent and judged again after this time, because the hosts may have changed. */
  stopReportRepeat: 10,
  /** How long an obstacle to a rebuild may last. An election, or a change in progress, takes less. */
  rebuildObstacle: 10,
  /** How long placement leaves a group alone after a rebuild has asked to remove a replica. */
  rebuildRemovalHold: 20,
  /** Like `rebuildRemovalHold`, after the rebuild has asked to add the replica again. */
  rebuildAdditionHold: 3,

  // Placement and health.
  /** A call waits this long for the list to record a cluster that has just started, or a host that has just joined. */
  placementRecord: 10,
  /** A disagreement on the option is normal while hosts start, so it becomes a warning only after this time. */
  placementGrace: 10,
  /** A move may stall for this long. Each failure of a group doubles that, in case its snapshot is slow to load. */
  moveStall: 30,
  /** The first backoff of all groups from the target of a failed move. */
  moveHostBackoff: 10,
  /** The first backoff of the group whose move has failed. */
  moveGroupBackoff: 20,
  /** An obstacle is reported once it has lasted this long. An election, or a quick restart, needs no advice. */
  stuck: 10,
  /** A host attracts leaders once it has been up for this long, so that a crash loop attracts none. */
  stableHost: 20,
  /** The timeout of a transfer that balances the leaders. */
  leaderTransfer: 5,
  /** Readiness gives up on replicas without a leader once no other has caught up for this long. */
  readyWithoutLeader: 10,
  /** Like `readyWithoutLeader`, for a replica whose leader may be on an unreachable host. */
  readyWithoutHost: 60,

  // Departures.
  /** The time between two checks of a retirement, each of which makes every host report on all its groups. */
  retirementCheck: 2,
  /** Like `retirementCheck`, while groups hold up the retirement, which can last for days. */
  blockedRetirementCheck: 10,
  /** Like `retirementCheck`, for a replacement of hosts that waits for its new hosts. */
  stagedRemovalCheck: 5,
  /** A forced removal waits this long for leaders, so that it does not report healthy groups as lost. */
  forcedRemoval: 3,
  /** The change of hosts itself gets at least this long, however long its check took. */
  minHostChange: 2,
  /** A host is idle once its program has made no routed call for this long. */
  lameDuckIdle: 10,
  /** A program can also make calls that no load balancer controls, so the wait for an idle host ends after this time. */
  lameDuckLimit: 30,
  /** A request to leave service expires after this time. */
  lameDuckRequest: 5,

  // Backups.
  /** The groups that have failed are tried again after a pause that is long enough for an election. */
  backupRetry: 2,
  /** How often the caller of a transfer pings its job. */
  transferPing: 1,
  /** Each side of a transfer gives up after this time without a note, if the other host is down. */
  transferHostDown: 3,
  /** Like `transferHostDown`, if the other host is up. Chunks can queue for a long time on a slow link. */
  transferSilence: 30,
  /** A restore waits this long for the group that has its name to stop. */
  restoreStop: 30,
  /** After this time, the leader of group 0 drops the reservations of a host that is down. */
  orphanedReservation: 10,
  /** After this time, the leader of group 0 ends the hold of a host that is down. Creations wait meanwhile. */
  orphanedHold: 2,
  /** How long a restored group may take to elect a leader, once it is loaded. */
  restoredElection: 60,
} as const;

const FORMER_MEMBER_DELETES = TIMEOUTS.closeWhenSilent + TIMEOUTS.exclusionRound;

const RELATIONS = {
  "a dismissed replica closes no later than a silent one": TIMEOUTS.closeWhenDismissed <= TIMEOUTS.closeWhenSilent,
  "a purge outwaits a former member's deletion": TIMEOUTS.purgeSettle > FORMER_MEMBER_DELETES,
  "placement adds a rebuilt replica only after its deletion": TIMEOUTS.rebuildRemovalHold > FORMER_MEMBER_DELETES,
  "one group's failed move holds up the others for less time": TIMEOUTS.moveHostBackoff < TIMEOUTS.moveGroupBackoff,
  "readiness waits longer for an unreachable host": TIMEOUTS.readyWithoutLeader < TIMEOUTS.readyWithoutHost,
  "a host can become idle before the wait for it ends": TIMEOUTS.lameDuckIdle < TIMEOUTS.lameDuckLimit,
  "a host stays out of service through the last two surveys and the change":
    TIMEOUTS.lameDuckRequest > 2 * TIMEOUTS.survey + TIMEOUTS.minHostChange,
  "a transfer survives a lost ping": 2 * TIMEOUTS.transferPing < Math.min(TIMEOUTS.transferHostDown, TIMEOUTS.transferSilence),
};
for (const [relation, holds] of Object.entries(RELATIONS)) invariant(holds, "a host's timeouts keep their relations", relation);
