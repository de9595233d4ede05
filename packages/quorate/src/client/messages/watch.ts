/** The messages of etcdserverpb.Watch, as a client writes and reads them. */
import {
  decodeHeader,
  decodeKeyValue,
  type KeyValue,
  type ResponseHeader,
  WireReader,
  WireWriter,
} from "../../protocol/index.js";

export interface WatchRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly startRevision: number;
  /** 0: the server assigns the next free ID, which is 0 for the first watcher of a stream. */
  readonly watchId: number;
}

/** Also asks for periodic progress notifications, and for large responses in fragments. */
export function encodeWatchCreate({ key, rangeEnd, startRevision, watchId }: WatchRequest): Uint8Array {
  const writer = new WireWriter(48 + key.length + rangeEnd.length);
  const start = writer.beginMessage(1);
  writer.bytesField(1, key);
  writer.bytesField(2, rangeEnd);
  writer.int64Field(3, startRevision);
  writer.boolField(4, true);
  writer.int64Field(7, watchId);
  writer.boolField(8, true);
  writer.endMessage(start);
  return writer.finish();
}

export function encodeWatchCancel(watchId: number): Uint8Array {
  const writer = new WireWriter(16);
  const start = writer.beginMessage(2);
  writer.int64Field(1, watchId);
  writer.endMessage(start);
  return writer.finish();
}

/** An empty message in the field `progress_request`. */
export const PROGRESS_REQUEST: Uint8Array = Uint8Array.of(0x1a, 0);

/** The ID in a response that rejects a new watcher, or reports the progress of all watchers of the stream. */
export const NO_WATCH_ID = -1;

export interface WatchEvent {
  readonly isDelete: boolean;
  readonly keyValue: KeyValue;
}

export interface WatchResponse {
  readonly header: ResponseHeader;
  readonly watchId: number;
  readonly created: boolean;
  readonly canceled: boolean;
  /** Not 0: the requested history was compacted, and the watch must begin later. */
  readonly compactRevision: number;
  readonly cancelReason: string;
  /** More events of the same revision may follow. */
  readonly fragment: boolean;
  readonly events: readonly WatchEvent[];
}

const NO_HEADER = decodeHeader(new Uint8Array(0));

export function decodeWatchResponse(bytes: Uint8Array): WatchResponse {
  const reader = new WireReader(bytes);
  const events: WatchEvent[] = [];
  let header = NO_HEADER;
  let watchId = 0;
  let created = false;
  let canceled = false;
  let compactRevision = 0;
  let cancelReason = "";
  let fragment = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = decodeHeader(reader.view());
    else if (tag === 0x10) watchId = reader.int64();
    else if (tag === 0x18) created = reader.bool();
    else if (tag === 0x20) canceled = reader.bool();
    else if (tag === 0x28) compactRevision = reader.int64();
    else if (tag === 0x32) cancelReason = new TextDecoder().decode(reader.view());
    else if (tag === 0x38) fragment = reader.bool();
    else if (tag === 0x5a) events.push(decodeEvent(reader.view()));
    else reader.skip(tag);
  }
  return { header, watchId, created, canceled, compactRevision, cancelReason, fragment, events };
}

const NO_KEY_VALUE: KeyValue = decodeKeyValue(new Uint8Array(0));

function decodeEvent(bytes: Uint8Array): WatchEvent {
  const reader = new WireReader(bytes);
  let isDelete = false;
  let keyValue = NO_KEY_VALUE;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) isDelete = reader.int32() === 1;
    else if (tag === 0x12) keyValue = decodeKeyValue(reader.view());
    else reader.skip(tag);
  }
  return { isDelete, keyValue };
}
