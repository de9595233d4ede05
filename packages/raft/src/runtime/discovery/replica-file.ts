/**
 * The `replica` file holds what a replica must remember before its node exists: its identity, its bootstrap promises, and the
 * cluster that it has committed to. It is replaced atomically.
 *
 * The file has the common header (docs/internals/disk-format.md) with the magic `QURP` and format 1, followed by `fields`
 * below. `hasNode` is set before the node sends its first message. If it is set and the identity file is missing, the replica
 * has lost its votes, and refuses to start. A missing `replica` file is rebuilt from the identity file, which is how static and
 * recovered directories are taken over.
 */
import { ByteReader, DecodeError, decoding } from "../../core/bytes.js";
import { hexadecimal } from "../cluster-id.js";
import { crc32c } from "../crc32c.js";
import { encodeChecked } from "../log/checked-fields.js";
import { ifThere, readWhole } from "../log/read.js";
import { replaceFile } from "../log/replace-file.js";
import { incarnationText, newIncarnation } from "../member-id.js";
import type { Disk, Random } from "../ports.js";
import { checkNotBlocked } from "../process/block.js";
import { readIdentity } from "../process/identity.js";
import { perform, type Task } from "../task.js";
import { big64, flag, notEmpty, optional, struct, text } from "../wire/fields.js";
import { UNPROMISED } from "./bootstrap.js";
import { type AcceptorState, acceptorState, type ClusterSeed, clusterSeed, idOf } from "./probe.js";

export interface ReplicaState {
  /** The member name. It is unique to this directory, so that an empty disk is a new member whatever the replica is called. */
  readonly name: string;
  readonly incarnation: bigint;
  readonly settings: string;
  /** The peer address that the replica used last. */
  readonly address: string | null;
  readonly acceptor: AcceptorState;
  /** Never changes once it is set. */
  readonly cluster: ClusterSeed | null;
  /** True once the node's own files exist. From then on, their absence is data loss. */
  readonly hasNode: boolean;
}

const PATH = "replica";
const MAGIC = 0x50525551;
const FORMAT = 1;
const MAX_BYTES = 8192;

const fields = struct<ReplicaState>({
  name: notEmpty(64),
  incarnation: big64,
  settings: text(32),
  address: optional(notEmpty(256)),
  acceptor: acceptorState,
  cluster: optional(clusterSeed),
  hasNode: flag,
});

export function writeReplicaFile(disk: Disk, state: ReplicaState): Task<void> {
  const bytes = encodeChecked(MAGIC, FORMAT, (writer) => fields.write(writer, state));
  return replaceFile(disk, PATH, bytes);
}

/** Reads the file, or creates it. The caller holds the directory lock. */
export function* openReplicaFile(disk: Disk, random: Random, prefix: string, settings: string): Task<ReplicaState> {
  yield* checkNotBlocked(disk);
  // After a kill, the latest version of the file may be visible but not durable. It must be durable before anyone relies on it.
  yield* perform((done) => disk.syncDirectory("", done));
  const identity = yield* readIdentity(disk);
  const stored = yield* readReplicaFile(disk);
  if (stored !== null) {
    if (stored.hasNode && identity === null)
      throw new Error(
        `${disk.location} has lost its log, and with it the votes of ${stored.name}: move the directory's contents aside, and the replica joins as a new member`,
      );
    if (stored.settings === settings) return stored;
    if (stored.cluster !== null)
      throw new Error(
        `${disk.location} was created with a different cluster token or different lease settings (leases, or the ` +
          "election timeout if leases are enabled): restore the original settings. To join another cluster instead, " +
          `use an empty directory, and keep this one, which belongs to the member ${stored.name}`,
      );
    // An accepted proposal names a cluster with the old settings, and must not be proposed to replicas with the new ones.
    if (stored.acceptor.accepted === null) return { ...stored, settings };
  }
  const blank = { settings, address: null, acceptor: UNPROMISED, cluster: null, hasNode: false };
  let state: ReplicaState;
  if (identity === null) {
    const incarnation = newIncarnation(random);
    state = { ...blank, name: `${prefix}-${incarnationText(incarnation).slice(0, 8)}`, incarnation };
  } else {
    // The directory comes from a static cluster, a restore or a recovery. A replica that has data never bootstraps.
    const { name, incarnation, clusterId, founders, joined } = identity;
    const soleInitialMember = founders.length === 0 && joined === null ? idOf(identity) : null;
    const cluster = { id: hexadecimal(clusterId), initialVoters: [], soleInitialMember };
    state = { ...blank, name, incarnation, cluster, hasNode: true };
  }
  yield* writeReplicaFile(disk, state);
  return state;
}

export function* readReplicaFile(disk: Disk): Task<ReplicaState | null> {
  const bytes = yield* ifThere(readWhole(disk, PATH, MAX_BYTES));
  if (bytes === null) return null;
  const decoded = decoding(() => {
    const reader = new ByteReader(bytes);
    if (reader.u32() !== MAGIC) throw new DecodeError("is not a replica file");
    const format = reader.u16();
    if (format !== FORMAT) throw new DecodeError(`has format ${format}, which needs a newer version`);
    const length = reader.u32();
    const checksum = reader.u32();
    const body = reader.raw(length);
    if (crc32c(body) !== checksum) throw new DecodeError("fails its checksum");
    return fields.read(new ByteReader(body));
  });
  if (decoded.ok) return decoded.value;
  throw new Error(
    `${disk.location}/${PATH} cannot be read (it ${decoded.reason}). If the other replicas are healthy, move the directory's contents aside, and this one joins as a new member. Otherwise move only this file aside`,
  );
}
