/**
 * Decides what the group list should record of the placement. registrar.ts acts on it.
 *
 * 1. The number of replicas is recorded, changed or ended only while every host is connected and announces the same number.
 * 2. A voter of group 0 takes part only once it has announced itself.
 * 3. A host's zone is the host part of its address when it is first recorded. Only an explicit zone changes it afterwards, or
 *    a new address would move data.
 */
import { type Configuration, isPlaceholder } from "../../../core/membership/configuration.js";
import type { MemberId } from "../../../core/types.js";
import { parseAddress } from "../../api/address.js";
import type { PlacementNote } from "../../wire/host-notes.js";
import { hostsText } from "../common/host-view.js";
import type { PlacedHost, Placement } from "../list/placement.js";

/** What a host announces. Null if it is not connected, or has announced nothing since it started. */
export type Announced = (id: MemberId) => Pick<PlacementNote, "replicas" | "zone"> | null;

/** Returns `current` itself if nothing changes. `configuration` is the committed one of group 0. */
export function nextPlacement(current: Placement | null, configuration: Configuration, announced: Announced): Placement | null {
  const notes = configuration.members.map(({ id }) => announced(id));
  const isAgreed = notes.every((note) => note !== null && note.replicas === notes[0]?.replicas);
  const replicas = (isAgreed ? notes[0]?.replicas : current?.replicas) ?? 0;
  if (replicas === 0) return null;
  const known = current?.hosts ?? [];
  const hosts = hostsToRecord(known, configuration, announced);
  const isSame = hosts.length === known.length && hosts.every((host, at) => host === known[at]);
  return isSame && replicas === current?.replicas ? current : { replicas, hosts };
}

/** Keeps the object of each host that is unchanged. */
function hostsToRecord(known: readonly PlacedHost[], { members, voters }: Configuration, announced: Announced): PlacedHost[] {
  return members
    .filter(({ id }) => !isPlaceholder(id))
    .map(({ id, address }) => {
      const before = known.find((host) => host.id === id);
      const note = announced(id);
      const zone = note === null || note.zone === "" ? (before?.zone ?? parseAddress(address)?.host ?? address) : note.zone;
      const isVoter = voters.includes(id) && (before?.isVoter === true || note !== null);
      return zone === before?.zone && isVoter === before.isVoter
        ? before
        : { id, zone, isVoter, stage: before?.stage ?? "active" };
    });
}

/** What a host places new groups by while no number is recorded. */
export function provisionalPlacement(replicas: number, configuration: Configuration, announced: Announced): Placement {
  const hosts = hostsToRecord([], configuration, announced);
  return { replicas, hosts: hosts.map((host) => ({ ...host, isVoter: configuration.voters.includes(host.id) })) };
}

/** Why the cluster does not follow a host's option, which is 0 if it has none. */
export function disagreementWith(
  replicas: number,
  hosts: readonly MemberId[],
  announced: Announced,
  isDown: (id: MemberId) => boolean,
): string {
  const down = hosts.filter(isDown);
  const differing = hosts.filter((id) => !isDown(id) && (announced(id)?.replicas ?? 0) !== replicas);
  const setting = replicas === 0 ? "remove the placement option" : `set placement.replicas to ${replicas}`;
  const remedies = [
    ...(down.length > 0 ? [`start ${hostsText(down)} (not connected), or remove a lost host with host.membership.remove`] : []),
    ...(differing.length > 0 ? [`${setting} on ${hostsText(differing)}`] : []),
  ];
  if (remedies.length > 0) return `all hosts must be connected and have the same placement.replicas: ${remedies.join(", and ")}`;
  return "the leader of group 0 has not recorded it: check that it reaches every host";
}
