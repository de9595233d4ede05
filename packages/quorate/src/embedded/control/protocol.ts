/**
 * The store's form of the library's control protocol, which gives other threads and processes what the etcd API lacks: the node's
 * status, events and administration. It is one gRPC streaming method. The two ends can run different releases during a rolling reload.
 */
import type { NodeStatus, RaftErrorCode } from "@quorate/raft";
import {
  dataOfError,
  type ErrorData,
  type NodeMethods,
  type ControlReply as NodeReply,
  type ControlRequest as NodeRequest,
  RaftError,
} from "@quorate/raft/internal";
import { messageOf, StoreError, type StoreErrorCode } from "../../client/basics/errors.js";
import type { Readiness } from "../../server/index.js";
import type { OptionDigests } from "../option-digests.js";

export const CONTROL_PATH = "/quorate.Control/Call";

/** The methods that a store's member serves, with their results. */
export interface StoreMethods extends NodeMethods {
  /** Sends a report at intervals and after changes. */
  follow: unknown;
  events: unknown;
  metrics: string;
}

export type ControlRequest<Method extends keyof StoreMethods = keyof StoreMethods> = NodeRequest<Method>;

export interface ControlReply extends NodeReply {
  /** Accompanies a change, so that `node.status()` is never older than what the caller has just been told. */
  readonly report?: Report;
}

/** The state of the member, from which the client responds to synchronous questions. */
export interface Report {
  /** The replies of different calls can overtake each other. */
  readonly sequence: number;
  /** Null until the node has started. */
  readonly status: NodeStatus | null;
  readonly readiness: Readiness;
  /** The member is unready only because its client port is closed, which does not affect the store's own calls. */
  readonly isOnlyPortClosed?: boolean;
  readonly clientAddress: string | null;
  readonly failure: string | null;
  /** Of the owner's member options. */
  readonly options: OptionDigests;
}

export function encodeJson(message: ControlRequest): Uint8Array {
  return Buffer.from(JSON.stringify(message));
}

export function decodeJson(bytes: Uint8Array): unknown {
  return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString());
}

export function errorToData(error: unknown): ErrorData {
  if (error instanceof RaftError || error instanceof StoreError) return dataOfError(error);
  return errorToData(new StoreError("failed", messageOf(error), { outcome: "unknown" }));
}

export function errorFromData({ name, code, message, ...detail }: ErrorData): RaftError | StoreError {
  return name === "RaftError"
    ? new RaftError(code as RaftErrorCode, message, detail)
    : new StoreError(code as StoreErrorCode, message, detail);
}
