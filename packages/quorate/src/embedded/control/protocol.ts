/**
 * The control protocol gives other threads and processes what the etcd API lacks: the node's status, events and administration.
 * It is one gRPC streaming method. The client sends one request, and the server responds with replies until the call is over.
 *
 * During a rolling reload, the two ends can run different versions of Quorate and Node.js. Messages are therefore JSON, and may
 * only gain fields.
 */
import { type NodeStatus, RaftError, type RaftErrorCode } from "@quorate/raft";
import type { ErrorSubject } from "@quorate/raft/internal";
import type { Outcome, Retry } from "@quorate/raft/runtime";
import { messageOf, StoreError, type StoreErrorCode } from "../../client/basics/errors.js";
import type { Readiness } from "../../server/index.js";
import type { OptionDigests } from "../option-digests.js";

export const CONTROL_PATH = "/quorate.Control/Call";

export const MEMBERSHIP_METHODS = ["add", "remove", "replace", "promote", "demote", "readdress", "cancel", "wait"] as const;
export type MembershipMethod = (typeof MEMBERSHIP_METHODS)[number];

export interface ControlRequest {
  /** `follow` sends a report at intervals and after changes. The others call the method of the same name. */
  readonly method: "follow" | "metrics" | "events" | "backup" | "stepDown" | "transferLeadership" | MembershipMethod;
  /** The arguments before the options. */
  readonly args?: readonly unknown[];
  /** Without `signal` and `onProgress`. Canceling the call aborts the signal, and progress arrives as items. */
  readonly options?: object;
}

export interface ControlReply {
  /** An event, a chunk of a backup in base64, or the progress of a membership change. */
  readonly item?: unknown;
  readonly result?: unknown;
  readonly error?: ErrorData;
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
  readonly clientAddress: string | null;
  readonly failure: string | null;
  /** Of the owner's member options. Release 0.3.0 does not send them. */
  readonly options?: OptionDigests;
}

export function encodeJson(message: ControlRequest | ControlReply): Uint8Array {
  return Buffer.from(JSON.stringify(message));
}

export function decodeJson(bytes: Uint8Array): unknown {
  return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString());
}

export interface ErrorData extends ErrorSubject {
  readonly name: "RaftError" | "StoreError";
  readonly code: string;
  readonly message: string;
  readonly outcome: Outcome;
  readonly retry: Retry;
  readonly leader: RaftError["leader"];
}

export function errorToData(error: unknown): ErrorData {
  if (error instanceof RaftError || error instanceof StoreError) {
    const { name, code, message, outcome, retry, reason, option } = error;
    // Other values may not survive the encoding.
    const value = ["string", "number", "boolean"].includes(typeof error.value) ? error.value : undefined;
    return {
      name,
      code,
      message,
      outcome,
      retry,
      reason,
      option,
      value,
      leader: error instanceof RaftError ? error.leader : null,
    };
  }
  return errorToData(new StoreError("failed", messageOf(error), { outcome: "unknown" }));
}

export function errorFromData({ name, code, message, ...detail }: ErrorData): RaftError | StoreError {
  return name === "RaftError"
    ? new RaftError(code as RaftErrorCode, message, detail)
    : new StoreError(code as StoreErrorCode, message, detail);
}
