/** What the caller of a host's removal is told. The harmless remedy comes first, and a loss only together with its condition. */

import type { MemberId } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { notExecuted } from "../../group/outcomes.js";
import { memberName } from "../../member-id.js";
import { groupsText, hostsText } from "../common/host-view.js";
import { type Round, remedyFor } from "./releases.js";

const GROUPS_PER_WARNING = 100;

export function obstacleText(leaving: readonly MemberId[], round: Round, isPlaced: boolean): string {
  const { needed, unconfirmed, down } = round;
  const hosts = hostsText(leaving);
  const move = isPlaced
    ? "move the groups away with host.retire (quorate member retire)"
    : "replace the departing and the missing voters through host.group(name).membership (quorate member with --group)";
  const others = down.filter((id) => !leaving.includes(id));
  return needed.length > 0
    ? `removing ${hosts} would leave ${groupsText(needed)} without a quorum: ${others.length > 0 ? `start ${hostsText(others)}, or ` : ""}${move}`
    : `no leader of ${groupsText(unconfirmed)} has confirmed that a quorum remains without ${hosts}: ${remedyFor(unconfirmed[0] ?? "", round)}`;
}

export function refusalOfRemoval(leaving: readonly MemberId[], round: Round, isPlaced: boolean): RaftError {
  return notExecuted(
    "votersNotReady",
    `${obstacleText(leaving, round, isPlaced)}. Only if a group's majority is permanently lost, give that group up with force: [name] (--force-group NAME)`,
    { retry: "never", reason: "groupsStranded", value: [...round.needed, ...round.unconfirmed] },
  );
}

/** The groups that have not released the hosts were given up with `force`. All of them are named, so that they can be restored. */
export function warningsOfRemoval(leaving: readonly MemberId[], round: Round, isPlaced: boolean): readonly string[] {
  const removing = `removing ${hostsText(leaving)}`;
  const lost = [...round.needed, ...round.unconfirmed];
  const warnings: string[] = [];
  for (let from = 0; from < lost.length; from += GROUPS_PER_WARNING) {
    const groups = groupsText(lost.slice(from, from + GROUPS_PER_WARNING), GROUPS_PER_WARNING);
    warnings.push(
      `${removing} gives up ${groups}: keep all data directories, and restore any group that stays without a leader (docs/guides/disaster.md)`,
    );
  }
  if (round.weakened.length === 0) return warnings;
  const commands = leaving.map((id) => `quorate member replace --all-groups --remove ${memberName(id)}`).join(" and ");
  const effect = isPlaced
    ? "short of a voter, until placement has replaced it"
    : `with a voter that will never return: on another voter of each group, run ${commands}, or use host.group(name).membership`;
  return [...warnings, `${removing} leaves ${groupsText(round.weakened)} ${effect}`];
}
