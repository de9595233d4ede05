/** Inputs for the pure functions of placement. Each letter is a host, which is alone in its zone by default. */
import { type Configuration, type MemberRecord, NO_CONFIGURATION } from "../../../../src/core/membership/configuration.js";
import type { MemberId } from "../../../../src/core/types.js";
import type { PlacedHost, Placement } from "../../../../src/runtime/host/list/placement.js";
import { memberId } from "../../../../src/runtime/member-id.js";

/** A capital letter is an earlier incarnation of the same host. */
export const idOf = (name: string): MemberId => memberId(name.toLowerCase(), BigInt(name.charCodeAt(0)));
export const idsOf = (names: string): readonly MemberId[] => names.split("").map(idOf);

export function recordOf(letter: string): MemberRecord {
  const name = letter.toLowerCase();
  return { id: idOf(letter), name, address: `${name}:1` };
}

export function hostOf(name: string, more: Partial<PlacedHost> = {}): PlacedHost {
  return { id: idOf(name), zone: name, isVoter: true, stage: "active", ...more };
}

export function placementOn(names: string, retiring = ""): Placement {
  return {
    replicas: 3,
    hosts: names.split("").map((name) => hostOf(name, retiring.includes(name) ? { stage: "retiring" } : {})),
  };
}

export function configurationOf(voters: string, learners = ""): Configuration {
  const members = (voters + learners).split("").map(recordOf);
  members.sort((a, b) => (a.id < b.id ? -1 : 1));
  return { ...NO_CONFIGURATION, voters: idsOf(voters).toSorted(), learners: idsOf(learners).toSorted(), members };
}
