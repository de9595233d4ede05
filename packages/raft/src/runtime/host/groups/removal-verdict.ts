/**
 * Decides whether a group that is being removed can still serve, from the reports of the hosts that have stopped it for good.
 *
 * 1. The hosts that count must block the voters in the newest report: the other voters are no majority. A leader with those voters can
 *    then neither commit nor confirm a read. Nor can one with later voters, because a majority of the earlier ones had to accept that
 *    change first, and a host that counts would have reported it.
 * 2. Both halves of a joint configuration must be blocked. If it was committed, the new voters can continue alone, and if it was not,
 *    the old ones can.
 * 3. A host counts only if its report covers everything that it has acknowledged. Once all hosts have stopped, every host counts, so
 *    that a group that opens nowhere can be removed. That group could run only on hosts that were removed with `force`.
 * 4. A host that has promised a lease counts only once the lease has expired, or its holder has stopped too.
 *
 * A voter that is no longer a host never counts without a report, because it may be running behind a partition.
 */
import type { Configuration } from "../../../core/membership/configuration.js";
import { majority } from "../../../core/membership/quorum.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { GroupReport, StopReport } from "../../wire/host-notes.js";
import { laterOf, reportOfUnstarted } from "../common/group-reports.js";
import type { GroupRecord } from "../list/group-record.js";
import { isStandInOf } from "../list/stand-in.js";

export interface ReceivedStop {
  readonly report: StopReport;
  readonly receivedAt: Micros;
}

export interface StopEvidence {
  readonly record: GroupRecord;
  readonly stops: ReadonlyMap<MemberId, ReceivedStop>;
  readonly hosts: readonly MemberId[];
  /** A promise that was reported at or before this time has expired. */
  readonly promisesExpiredBy: Micros;
}

export type StopVerdict =
  | { readonly is: "stopped" }
  /** It can commit nothing, but a leader may serve lease reads for up to an election timeout. */
  | { readonly is: "leased" }
  /** The reports of these hosts may settle it. */
  | { readonly is: "waiting"; readonly hosts: readonly MemberId[] }
  /** All hosts have stopped it, but its other voters may be a majority. */
  | { readonly is: "lost"; readonly voters: readonly MemberId[] };

export function judgeStop({ record, stops, hosts, promisesExpiredBy }: StopEvidence): StopVerdict {
  const newest = newestIn(record, stops);
  const silent = hosts.filter((id) => !stops.has(id));
  const counted = [...stops].filter(([, { report }]) => report.isComplete || silent.length === 0);
  const isReleased = ({ report: { promisedTo }, receivedAt }: ReceivedStop): boolean =>
    promisedTo === null || stops.has(promisedTo) || receivedAt <= promisesExpiredBy;
  const released = counted.filter(([, stop]) => isReleased(stop)).map(([id]) => id);
  if (blocks(released, newest)) return { is: "stopped" };
  const stopped = counted.map(([id]) => id);
  if (blocks(stopped, newest)) return { is: "leased" };
  const voters = [...new Set([...newest.voters, ...newest.votersOutgoing])];
  if (silent.length === 0) return { is: "lost", voters: voters.filter((voter) => !isAmong(voter, stopped)) };
  const silentVoters = silent.filter((id) => voters.some((voter) => isAmong(voter, [id])));
  // If those cannot block it, any silent host may know that the group has moved.
  return { is: "waiting", hosts: blocks([...stopped, ...silentVoters], newest) ? silentVoters : silent };
}

/** A member that was added later knows no voters until it receives a configuration. Its log is still under the initial one. */
function newestIn(record: GroupRecord, stops: StopEvidence["stops"]): GroupReport {
  let newest = reportOfUnstarted(record);
  for (const { report } of stops.values()) if (report.log !== null) newest = laterOf(newest, report.log);
  return newest.voters.length > 0 ? newest : reportOfUnstarted(record);
}

function blocks(
  stopped: readonly MemberId[],
  { voters, votersOutgoing }: Pick<Configuration, "voters" | "votersOutgoing">,
): boolean {
  const isBlocked = (half: readonly MemberId[]): boolean =>
    half.filter((voter) => !isAmong(voter, stopped)).length < majority(half.length);
  return isBlocked(voters) && isBlocked(votersOutgoing);
}

/** The host that restores a group takes the place of its stand-in without asking anybody. */
function isAmong(voter: MemberId, hosts: readonly MemberId[]): boolean {
  return hosts.some((id) => id === voter || isStandInOf(voter, id));
}
