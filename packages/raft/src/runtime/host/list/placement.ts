/**
 * The placement function, which gives a group's voters from its name and the hosts. There is no planner and no stored plan: every
 * host computes the same voters from the inputs in the group list.
 *
 * It ranks the hosts by rendezvous hashing, and fills the zones in rounds, one host each. Adding a host therefore moves replicas only
 * onto that host. The hash covers a host's name instead of its ID, so a host that returns with an empty disk gets its groups back.
 *
 * Hosts that disagreed would move a group back and forth, so the function is part of the peer protocol, and must not change.
 */
import type { MemberId } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import { mixed, mixedText } from "../../mix.js";

/** A retirement can be withdrawn until the host is `leaving`, which means that only its removal from group 0 remains. */
export const STAGES = ["active", "retiring", "leaving"] as const;

export interface PlacedHost {
  readonly id: MemberId;
  readonly zone: string;
  /** True if it votes in group 0, and has announced itself. */
  readonly isVoter: boolean;
  readonly stage: (typeof STAGES)[number];
}

/** The inputs of the placement function. */
export interface Placement {
  readonly replicas: number;
  /** Sorted by ID. */
  readonly hosts: readonly PlacedHost[];
}

export function takesGroups({ isVoter, stage }: PlacedHost): boolean {
  return isVoter && stage === "active";
}

export function hostIn({ hosts }: Placement, id: MemberId): PlacedHost | undefined {
  return hosts.find((host) => host.id === id);
}

export function retiringIn(placement: Placement | null): readonly MemberId[] {
  return placement?.hosts.filter(({ stage }) => stage !== "active").map(({ id }) => id) ?? [];
}

/** The hosts that take groups, in this group's order of preference. */
export function rankedHosts({ hosts }: Placement, name: string): readonly PlacedHost[] {
  const seed = mixedText(0, name);
  return hosts
    .filter(takesGroups)
    .map((host) => ({ host, rank: mixed(mixed(mixedText(seed, memberName(host.id)), seed), 0) }))
    .sort((a, b) => b.rank - a.rank || (a.host.id < b.host.id ? -1 : 1))
    .map(({ host }) => host);
}

/** The best of the ranked `candidates` among those whose zone has the fewest of `chosen`. */
export function nextInRank(candidates: readonly PlacedHost[], chosen: readonly PlacedHost[]): PlacedHost | undefined {
  let best: PlacedHost | undefined;
  let fewest = Number.POSITIVE_INFINITY;
  for (const host of candidates) {
    const inZone = chosen.reduce((count, { zone }) => count + Number(zone === host.zone), 0);
    if (inZone < fewest && !chosen.includes(host)) [best, fewest] = [host, inZone];
  }
  return best;
}

/**
 * A group's voters, best first. For a new group, `preferences` lists conditions in descending order of strictness, such as being up.
 * They decide which hosts are taken first, but never reduce their number.
 */
export function votersOf(
  placement: Placement,
  name: string,
  preferences: readonly ((id: MemberId) => boolean)[] = [],
): readonly MemberId[] {
  const ranked = rankedHosts(placement, name);
  const chosen: PlacedHost[] = [];
  for (const candidates of [...preferences.map((holds) => ranked.filter(({ id }) => holds(id))), ranked])
    while (chosen.length < placement.replicas) {
      const next = nextInRank(candidates, chosen);
      if (next === undefined) break;
      chosen.push(next);
    }
  return chosen.map(({ id }) => id);
}
