/**
 * Which version of the peer protocol each feature needs (docs/internals/wire-format.md). To add a message, a note or a format that an
 * older member must not receive, add a row with the next version, and call `supports` before using it. When the oldest release that
 * can join a cluster has a feature, raise `base` and delete the feature's row and checks.
 *
 * The layout of a handshake's opening must not change while a release that can join a cluster still offers an older version.
 */
import type { Configuration } from "../../core/membership/configuration.js";
import type { MemberId } from "../../core/types.js";
import type { PeerHello } from "../ports.js";

export const FEATURES = {
  /** Everything that release 0.14.0 supports. A peer that lacks it is refused, so no other code needs to ask. */
  base: 15,
  /** Entry format 4 of versioned machines: key paths and Temporal values. A leader asks `mayUseFormat4` (machine/versioned/applied.ts). */
  entryFormat4: 16,
  /** The note `keyPaths` (group/machine/code-versions.ts). */
  keyPaths: 16,
  /** The group list's record of the protocol version (host/common/host-protocol.ts). */
  protocolRecord: 16,
  /** The note `kindHistory` (host/objects/kind-guard.ts). */
  kindHistory: 16,
  /** Shards in the group list, and the calls that name an object (host/objects/object-finder.ts). */
  shards: 16,
  /** The notes `stuckQuery` and `stuckResponse` (host/health/stuck-surveys.ts). */
  stuckQuery: 16,
  /** The holds of a backup, and the transfers that capture a cut or restore an object (host/backups). */
  holds: 16,
} as const;

export type Feature = keyof typeof FEATURES;

const NEWEST = Math.max(...Object.values(FEATURES));

/** The remedy for a peer that lacks `base`. */
export const UPGRADE_STEP = "upgrade every member to release 0.14.0 first, or stop all members and upgrade them together";

/** Pass the result of `peers.helloOf`. A member that is not connected supports nothing, because it may have been rolled back. */
export function supports(peer: Pick<PeerHello, "version"> | null, feature: Feature): boolean {
  return peer !== null && peer.version >= FEATURES[feature];
}

/** The version that every member speaks, including the learners, or 0 if none is known. A member that is not connected counts as `ifDown`. */
export function lowestVersionIn(
  { id: own, configuration: { members } }: { readonly id: MemberId; readonly configuration: Configuration },
  peers: { helloOf(id: MemberId): PeerHello | null },
  ifDown: number,
): number {
  let lowest = members.length === 0 ? 0 : NEWEST;
  for (const { id } of members) if (id !== own) lowest = Math.min(lowest, peers.helloOf(id)?.version ?? ifDown);
  return lowest;
}
