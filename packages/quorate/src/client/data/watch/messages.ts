/** The watch messages that the client uses, in terms of the shared codec. */
import * as protocol from "../../../protocol/index.js";
import type { KeyRange } from "../keys.js";

export interface WatchRequest extends KeyRange {
  readonly startRevision: number;
  /** 0: the server assigns the next free ID, which is 0 for the first watcher of a stream. */
  readonly watchId: number;
}

/** Also asks for periodic progress notifications, and for large responses in fragments. */
export function encodeWatchCreate({ watchId, ...range }: WatchRequest): Uint8Array {
  const request = { ...range, watchId: BigInt(watchId), progressNotify: true, fragment: true, filters: [], prevKv: false };
  return protocol.encodeWatchRequest({ kind: "create", request });
}

export function encodeWatchCancel(watchId: number): Uint8Array {
  return protocol.encodeWatchRequest({ kind: "cancel", watchId: BigInt(watchId) });
}

export const PROGRESS_REQUEST: Uint8Array = protocol.encodeWatchRequest({ kind: "progress" });

/** The ID in a response that rejects a new watcher, or reports the progress of all watchers of the stream. */
export const NO_WATCH_ID = -1;

export interface WatchEvent {
  readonly isDelete: boolean;
  readonly keyValue: protocol.KeyValue;
}

export interface WatchResponse extends Omit<protocol.WatchResponse, "watchId" | "events"> {
  readonly watchId: number;
  readonly events: readonly WatchEvent[];
}

export function decodeWatchResponse(bytes: Uint8Array): WatchResponse {
  const { watchId, events, ...rest } = protocol.decodeWatchResponse(bytes);
  return {
    ...rest,
    watchId: Number(watchId),
    events: events.map(({ type, kv }) => ({ isDelete: type === protocol.EventType.DELETE, keyValue: kv })),
  };
}
