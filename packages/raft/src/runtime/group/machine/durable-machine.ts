/**
 * The metadata that a node stores in an on-disk state machine: the applied index, the configuration at that index, and the
 * sessions. The machine stores these opaque records in the same transaction as its own data, so after a crash they always
 * identify the index that the data reflects.
 *
 * The `checkpoint` record holds version u8, cluster id, incarnation u64, index u64, term u64, the configuration's index u64, the
 * configuration, and the cluster time (time u64, term u64, start of the term u64). Each session has a `session/<id>` record
 * (table-codec.ts). A transaction writes the checkpoint and the sessions that it changed.
 */
import { ByteReader, ByteWriter, DecodeError, decoding } from "../../../core/bytes.js";
import { NO_CONFIGURATION } from "../../../core/membership/configuration.js";
import { decodeConfiguration, encodeConfiguration } from "../../../core/membership/configuration-codec.js";
import type { SnapshotMetadata } from "../../../core/output.js";
import { EMPTY_BYTES, type Index } from "../../../core/types.js";
import type { KeptRecord } from "../../api/state-machine.js";
import { hexadecimal } from "../../cluster-id.js";
import { SessionTable } from "../session-table/table.js";
import { clusterTime, readSession, writeSession } from "../session-table/table-codec.js";

const VERSION = 1;
const CHECKPOINT = "checkpoint";
const SESSION = "session/";

/** The node that the data belongs to. */
export interface CheckpointOwner {
  readonly clusterId: Uint8Array;
  readonly incarnation: bigint;
}

/** The state that an on-disk state machine holds at startup. */
export interface Checkpoint {
  readonly metadata: SnapshotMetadata;
  readonly sessions: SessionTable;
}

const sessionKey = (id: Index): string => `${SESSION}${id}`;

/** All records needed to replace the stored state, given the IDs of the sessions stored so far. */
export function recordsOf(
  owner: CheckpointOwner,
  metadata: SnapshotMetadata,
  table: SessionTable,
  before: Iterable<Index>,
): KeptRecord[] {
  const gone = [...before]
    .filter((id) => !table.sessions.has(id))
    .map((id): KeptRecord => ({ key: sessionKey(id), value: null }));
  const sessions = [...table.sessions.keys()].map((id) => sessionRecord(table, id));
  return [...gone, ...sessions, checkpointRecord(owner, metadata, table)];
}

/** The records that have changed since the last call. */
export function changedRecords(owner: CheckpointOwner, metadata: SnapshotMetadata, table: SessionTable): KeptRecord[] {
  const sessions = table.takeChanged().map((id) => sessionRecord(table, id));
  return [...sessions, checkpointRecord(owner, metadata, table)];
}

function sessionRecord(table: SessionTable, id: Index): KeptRecord {
  const session = table.sessions.get(id);
  if (session === undefined) return { key: sessionKey(id), value: null };
  const writer = new ByteWriter();
  writeSession(writer, session);
  return { key: sessionKey(id), value: writer.finish() };
}

function checkpointRecord(owner: CheckpointOwner, metadata: SnapshotMetadata, table: SessionTable): KeptRecord {
  const writer = new ByteWriter();
  writer.u8(VERSION);
  writer.raw(owner.clusterId);
  writer.big64(owner.incarnation);
  writer.u64(metadata.lastIncludedIndex);
  writer.u64(metadata.lastIncludedTerm);
  writer.u64(metadata.configurationIndex);
  // A member that has just joined may not know any configuration yet.
  writer.blob(metadata.configuration.voters.length === 0 ? EMPTY_BYTES : encodeConfiguration(metadata.configuration));
  clusterTime.write(writer, table);
  return { key: CHECKPOINT, value: writer.finish() };
}

/** Decodes a state machine's records. Returns null for a new machine, and throws if the records belong to another node. */
export function readCheckpoint(owner: CheckpointOwner, records: Iterable<KeptRecord>): Checkpoint | null {
  const table = new SessionTable();
  const sessions = new Map<Index, Uint8Array>();
  let metadata: SnapshotMetadata | null = null;
  const decoded = decoding(() => {
    for (const { key, value } of records) {
      if (value === null) continue;
      if (key === CHECKPOINT) metadata = readMetadata(owner, new ByteReader(value), table);
      else if (key.startsWith(SESSION)) sessions.set(Number(key.slice(SESSION.length)), value);
      else throw new DecodeError(`contains an unexpected record "${key}", which no node wrote`);
    }
    // Insert sessions in the order in which they were opened, so that the table matches one that was never stored.
    for (const id of [...sessions.keys()].sort((a, b) => a - b))
      readSession(new ByteReader(sessions.get(id) ?? new Uint8Array(0)), table);
    if (metadata === null && sessions.size > 0) throw new DecodeError("contains sessions but no checkpoint");
  });
  if (!decoded.ok) throw new Error(`the state machine's own storage ${decoded.reason}`);
  if (metadata === null) return null;
  table.updateNextExpiry();
  return { metadata, sessions: table };
}

function readMetadata(owner: CheckpointOwner, reader: ByteReader, table: SessionTable): SnapshotMetadata {
  const version = reader.u8();
  if (version !== VERSION)
    throw new DecodeError(`has a checkpoint of version ${version}, but this node supports version ${VERSION}`);
  const clusterId = hexadecimal(reader.raw(16));
  if (clusterId !== hexadecimal(owner.clusterId))
    throw new DecodeError(
      `belongs to another cluster (${clusterId}). If this member was restored, recovered or is joining a new cluster, move that storage aside, and the node rebuilds it. Otherwise check its path`,
    );
  if (reader.big64() !== owner.incarnation)
    throw new DecodeError(
      "belongs to another data directory: each node needs its own storage, which must be kept or deleted together with its data directory",
    );
  const position = { lastIncludedIndex: reader.u64(), lastIncludedTerm: reader.u64(), configurationIndex: reader.u64() };
  const encoded = reader.blob();
  const configuration = encoded.length === 0 ? NO_CONFIGURATION : decodeConfiguration(encoded);
  Object.assign(table, clusterTime.read(reader));
  reader.end();
  if (configuration === null) throw new DecodeError("has a checkpoint without a configuration");
  return { ...position, configuration };
}
