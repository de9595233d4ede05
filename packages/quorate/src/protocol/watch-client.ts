/** The watch messages that a client sends and receives, in terms of the shared codec. */
import type { KeyRange } from "./keys.js";
import type { KeyValue } from "./kv/messages.js";
import * as protocol from "./watch.js";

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
  readonly keyValue: KeyValue;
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

/**
 * Before 3.4.31 and 3.5.13, etcd could report progress ahead of events that it had not sent yet (etcd-io/etcd#15220 and #17507).
 * A watch that resumed from there would lose them. Kubernetes requires the same versions.
 */
export function hasOrderedProgress(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  if (major !== 3) return major > 3;
  return minor > 5 || (minor === 5 && patch >= 13) || (minor === 4 && patch >= 31);
}
