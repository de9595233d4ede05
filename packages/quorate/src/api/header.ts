/** The header of responses that are built from generated messages. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ResponseHeaderSchema } from "../protocol/gen/header_pb.js";
import type { ResponseHeader } from "../protocol/index.js";
import type { Backend } from "./backend.js";

export type Header = MessageInitShape<typeof ResponseHeaderSchema>;

export function headerAt({ clusterId, memberId, term }: Backend, revision: number, raftTerm = term): Header {
  return headerFrom({ clusterId, memberId, revision, raftTerm });
}

/** Converts a header of the hand-written KV codec. */
export function headerFrom({ clusterId, memberId, revision, raftTerm }: ResponseHeader): Header {
  return { clusterId, memberId, revision: BigInt(revision), raftTerm: BigInt(raftTerm) };
}
