/**
 * Probes: single request-response exchanges on the peer port, which work between replicas that share no cluster yet. Both sides
 * describe themselves in a `Report`. A request can also carry a bootstrap step (bootstrap.ts), and a leader's response carries its
 * verdict on the caller.
 *
 * Each probe has its own authenticated connection, and uses the handshake envelope with kind 4 (docs/internals/wire-format.md).
 * Its last fields are optional, and trailing bytes are ignored, so that later versions can add more.
 */
import { ByteReader, ByteWriter, decoding } from "../../core/bytes.js";
import type { MemberId } from "../../core/types.js";
import { memberId, memberName } from "../member-id.js";
import { big64, type Field, flag, listOf, notEmpty, optional, struct, text, u64 } from "../wire/fields.js";

/** The limit keeps a probe within the size of a handshake. */
export const MAX_INITIAL_VOTERS = 5;

/** A replica's identity and peer address. */
export interface Contact {
  readonly name: string;
  readonly incarnation: bigint;
  readonly address: string;
}

/** What defines a cluster. */
export interface ClusterSeed {
  /** 32 hexadecimal digits. */
  readonly id: string;
  /** The voters of configuration 0. Empty if the cluster was not bootstrapped by discovery. */
  readonly initialVoters: readonly Contact[];
  /** The member that bootstrapped the cluster alone, without discovery. Null if there was none, or if it is unknown. */
  readonly soleInitialMember: MemberId | null;
}

/**
 * Whether two clusters were bootstrapped separately by members with the same name. A static cluster's ID is a hash of its
 * options, so all single-member stores with default options have the same ID, although their logs are unrelated.
 */
export function haveCollidingIds(one: ClusterSeed | null, other: ClusterSeed | null): boolean {
  const [ours, theirs] = [one?.soleInitialMember ?? null, other?.soleInitialMember ?? null];
  return ours !== null && theirs !== null && ours !== theirs && memberName(ours) === memberName(theirs);
}

/** Ballots are ordered by round, and then by proposer. */
export interface Ballot {
  readonly round: number;
  readonly proposer: string;
}

export interface Proposal {
  readonly ballot: Ballot;
  readonly cluster: ClusterSeed;
}

/** The durable state of a replica as a bootstrap acceptor. */
export interface AcceptorState {
  readonly promised: Ballot | null;
  readonly accepted: Proposal | null;
}

export interface Report extends Contact {
  /** A hash of the options that all replicas of a cluster must share. */
  readonly settings: string;
  /** Null while the replica belongs to no cluster. */
  readonly cluster: ClusterSeed | null;
  /** The address of a leader that the replica has recently heard from. */
  readonly leader: string | null;
  readonly isLeaving: boolean;
  /** Absent in an observer's report (working-cluster.ts). It is encoded at the end of the probe. */
  readonly details?: ReportDetails;
}

export interface ReportDetails {
  /** A random number that distinguishes two processes running on copies of one data directory. */
  readonly processId: bigint;
  /** A hash of `clusterToken` alone. */
  readonly token: string;
  /** True while the replica checks that it has moved, and is not a copy (relocation.ts). */
  readonly isRelocating: boolean;
  /** True if the replica has evidence that a majority of the voters has lost its disks. */
  readonly needsRecovery: boolean;
}

export interface ProbeRequest {
  readonly from: Report;
  readonly prepare: Ballot | null;
  readonly accept: Proposal | null;
}

/** The leader's assessment of a member (policy.ts). */
export interface Verdict {
  readonly isReady: boolean;
  readonly mustStay: boolean;
}

export interface ProbeResponse {
  readonly from: Report;
  /** Null unless the request carried a bootstrap step and the replica can take part in a bootstrap. */
  readonly acceptor: AcceptorState | null;
  /** Null unless the replica leads the caller's cluster. */
  readonly verdict: Verdict | null;
}

export function idOf({ name, incarnation }: Pick<Contact, "name" | "incarnation">): MemberId {
  return memberId(name, incarnation);
}

const name = notEmpty(64);
const address = notEmpty(256);
const hash = text(32);
const contact = { name, incarnation: big64, address };
const ballot = struct<Ballot>({ round: u64, proposer: name });

export const clusterSeed = struct<ClusterSeed>({
  id: hash,
  initialVoters: listOf(struct<Contact>(contact), MAX_INITIAL_VOTERS, "initial voters"),
  soleInitialMember: optional(notEmpty(128)),
});
const proposal = struct<Proposal>({ ballot, cluster: clusterSeed });
export const acceptorState = struct<AcceptorState>({ promised: optional(ballot), accepted: optional(proposal) });

const details = struct<ReportDetails>({ processId: big64, token: hash, isRelocating: flag, needsRecovery: flag });
const report = struct<Omit<Report, "details">>({
  ...contact,
  settings: hash,
  cluster: optional(clusterSeed),
  leader: optional(address),
  isLeaving: flag,
});

interface Codec<T> {
  encode(value: T): Uint8Array;
  /** Returns null for malformed input. Trailing bytes are ignored, so that later versions can append fields. */
  decode(bytes: Uint8Array): T | null;
}

function codecOf<T extends { readonly from: Report }>(field: Field<T>): Codec<T> {
  return {
    encode(value) {
      const writer = new ByteWriter();
      field.write(writer, value);
      if (value.from.details !== undefined) details.write(writer, value.from.details);
      return writer.finish();
    },
    decode(bytes) {
      const decoded = decoding(() => {
        const reader = new ByteReader(bytes);
        const value = field.read(reader);
        return reader.remaining === 0 ? value : { ...value, from: { ...value.from, details: details.read(reader) } };
      });
      return decoded.ok ? decoded.value : null;
    },
  };
}

export const requestCodec = codecOf(
  struct<ProbeRequest>({ from: report, prepare: optional(ballot), accept: optional(proposal) }),
);
export const responseCodec = codecOf(
  struct<ProbeResponse>({
    from: report,
    acceptor: optional(acceptorState),
    verdict: optional(struct<Verdict>({ isReady: flag, mustStay: flag })),
  }),
);
