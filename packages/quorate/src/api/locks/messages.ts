/**
 * The messages of v3lockpb and v3electionpb.
 *
 * Source: etcd's v3lock.proto and v3election.proto, for the field numbers.
 */
import {
  type KeyValue,
  LENGTH_DELIMITED,
  type ResponseHeader,
  VARINT,
  WireWriter,
  writeHeader,
  writeKeyValue,
} from "../../protocol/index.js";
import { readFields } from "../cluster/messages.js";

const NOTHING: Uint8Array = new Uint8Array(0);

/** LockRequest and CampaignRequest; the first has no value. */
export interface CandidacyRequest {
  readonly name: Uint8Array;
  /** 0: the server creates a lease. */
  readonly lease: bigint;
  readonly value: Uint8Array;
}

export function decodeCandidacy(bytes: Uint8Array): CandidacyRequest {
  const found = { name: NOTHING, lease: 0n, value: NOTHING };
  readFields(bytes, (tag, reader) => {
    if (tag === 8 + LENGTH_DELIMITED) found.name = reader.view();
    else if (tag === 16 + VARINT) found.lease = reader.int64Exact();
    else if (tag === 24 + LENGTH_DELIMITED) found.value = reader.view();
    else return false;
    return true;
  });
  return found;
}

/** UnlockRequest.key, LeaderRequest.name */
export function decodeOnlyField(bytes: Uint8Array): Uint8Array {
  return decodeCandidacy(bytes).name;
}

/** v3electionpb.LeaderKey: proves that the caller is the leader. */
export interface LeaderKey {
  readonly name: Uint8Array;
  readonly key: Uint8Array;
  /** The revision at which the key was created. */
  readonly revision: number;
  readonly lease: bigint;
}

/** ProclaimRequest and ResignRequest; the second has no value. */
export function decodeOfLeader(bytes: Uint8Array): { readonly leader: LeaderKey | null; readonly value: Uint8Array } {
  const found: { leader: LeaderKey | null; value: Uint8Array } = { leader: null, value: NOTHING };
  readFields(bytes, (tag, reader) => {
    if (tag === 8 + LENGTH_DELIMITED) found.leader = decodeLeaderKey(reader.view());
    else if (tag === 16 + LENGTH_DELIMITED) found.value = reader.view();
    else return false;
    return true;
  });
  return found;
}

function decodeLeaderKey(bytes: Uint8Array): LeaderKey {
  const found = { name: NOTHING, key: NOTHING, revision: 0, lease: 0n };
  readFields(bytes, (tag, reader) => {
    if (tag === 8 + LENGTH_DELIMITED) found.name = reader.view();
    else if (tag === 16 + LENGTH_DELIMITED) found.key = reader.view();
    else if (tag === 24 + VARINT) found.revision = Number(reader.int64Exact());
    else if (tag === 32 + VARINT) found.lease = reader.int64Exact();
    else return false;
    return true;
  });
  return found;
}

/** LockResponse. Without a key, also UnlockResponse, ProclaimResponse and ResignResponse. */
export function keyAnswer(header: ResponseHeader, key: Uint8Array = NOTHING): Uint8Array {
  const writer = new WireWriter(64 + key.length);
  writeHeader(writer, header);
  writer.bytesField(2, key);
  return writer.finish();
}

/** CampaignResponse */
export function campaignAnswer(header: ResponseHeader, { name, key, revision, lease }: LeaderKey): Uint8Array {
  const writer = new WireWriter(96 + name.length + key.length);
  writeHeader(writer, header);
  const start = writer.beginMessage(2);
  writer.bytesField(1, name);
  writer.bytesField(2, key);
  writer.int64Field(3, revision);
  writer.int64ExactField(4, lease);
  writer.endMessage(start);
  return writer.finish();
}

/** LeaderResponse */
export function leaderAnswer(header: ResponseHeader, leader: KeyValue): Uint8Array {
  const writer = new WireWriter(96 + leader.key.length + leader.value.length);
  writeHeader(writer, header);
  const start = writer.beginMessage(2);
  writeKeyValue(writer, leader);
  writer.endMessage(start);
  return writer.finish();
}
