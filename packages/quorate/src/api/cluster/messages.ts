/**
 * The messages of etcdserverpb.Cluster about members.
 *
 * Source: etcd's rpc.proto, for the field numbers.
 */
import type { MemberStatus, NodeStatus } from "@quorate/raft";
import { LENGTH_DELIMITED, ProtobufError, VARINT, WireReader, WireWriter } from "../../protocol/index.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { writeHeader } from "../header.js";
import { idOf, isUnheard } from "./ids.js";
import { type PeerScheme, peerSchemeOf } from "./peer-url.js";

const utf8 = (value: string): Uint8Array => Buffer.from(value, "utf8");
const tagOf = (field: number, wireType: number): number => field * 8 + wireType;

/** Where clients reach each member, as the member itself has published it. */
export type ClientUrls = ReadonlyMap<bigint, readonly string[]>;

/** An answer of this service. Its header has no revision. `added`: the member that the call was about. */
export function membersAnswer(backend: Backend, node: NodeStatus, urls: ClientUrls, added: MemberStatus | null): Uint8Array {
  const writer = new WireWriter(256);
  writeHeader(writer, backend, 0, node.currentTerm);
  const scheme = peerSchemeOf(backend.peerTls);
  if (added !== null) writeMember(writer, 2, node, added, urls, scheme);
  for (const member of node.members) writeMember(writer, added === null ? 2 : 3, node, member, urls, scheme);
  return writer.finish();
}

/** As in etcd: a member that has not started has no name, and one that is becoming a voter is not a learner. */
function writeMember(
  writer: WireWriter,
  field: number,
  node: NodeStatus,
  member: MemberStatus,
  urls: ClientUrls,
  scheme: PeerScheme,
): void {
  const id = idOf(member);
  const start = writer.beginMessage(field);
  writer.int64ExactField(1, id);
  if (!isUnheard(member)) writer.bytesField(2, utf8(member.name));
  writer.bytesField(3, utf8(`${scheme}://${member.address}`));
  for (const url of urls.get(id) ?? []) writer.bytesField(4, utf8(url));
  writer.boolField(5, isLearnerForGood(node, member));
  writer.endMessage(start);
}

export function isLearnerForGood({ configuration }: NodeStatus, { voter, name }: MemberStatus): boolean {
  return !voter && configuration.staged?.promote.includes(name) !== true;
}

/** MemberListRequest.linearizable */
export function decodeLinearizable(request: Uint8Array): boolean {
  let linearizable = false;
  readFields(request, (tag, reader) => {
    if (tag !== tagOf(1, VARINT)) return false;
    linearizable = reader.bool();
    return true;
  });
  return linearizable;
}

export interface MemberRequest {
  /** 0: not given. */
  readonly id: bigint;
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
}

/** MemberAddRequest. The URLs come first. */
export function decodeAdd(request: Uint8Array): MemberRequest {
  return decodeMember(request, { peerUrls: 1, isLearner: 2 });
}

/** MemberUpdateRequest, of which MemberRemoveRequest and MemberPromoteRequest use a part. */
export function decodeChange(request: Uint8Array): MemberRequest {
  return decodeMember(request, { id: 1, peerUrls: 2 });
}

function decodeMember(
  request: Uint8Array,
  fields: { readonly id?: number; readonly peerUrls: number; readonly isLearner?: number },
): MemberRequest {
  const peerUrls: string[] = [];
  const found = { id: 0n, isLearner: false };
  readFields(request, (tag, reader) => {
    if (tag === tagOf(fields.id ?? 0, VARINT)) found.id = reader.uint64Exact();
    else if (tag === tagOf(fields.peerUrls, LENGTH_DELIMITED)) peerUrls.push(Buffer.from(reader.view()).toString("utf8"));
    else if (tag === tagOf(fields.isLearner ?? 0, VARINT)) found.isLearner = reader.bool();
    else return false;
    return true;
  });
  return { ...found, peerUrls };
}

export function readFields(message: Uint8Array, read: (tag: number, reader: WireReader) => boolean): void {
  try {
    const reader = new WireReader(message);
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (!read(tag, reader)) reader.skip(tag);
    }
  } catch (error) {
    if (error instanceof ProtobufError)
      throw new GrpcError(GrpcCode.INTERNAL, `grpc: error unmarshalling request: ${error.message}`);
    throw error;
  }
}
