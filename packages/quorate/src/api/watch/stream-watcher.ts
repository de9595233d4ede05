/**
 * One watcher on a stream. It wraps the hub's encoded events in responses. This is the hot path, so it writes the fields by hand.
 */
import { type WatchCreateRequest, WireWriter } from "../../protocol/index.js";
import type { EventBatch, Interest, Watcher, WatchListener } from "../../store/index.js";
import type { Reply } from "../../transport/grpc/frame.js";
import type { WatchPermit } from "./watch-permit.js";
import type { WatchService } from "./watch-service.js";
import type { WatchStream } from "./watch-stream.js";

/** WatchResponse.fragment: another response with events of the same revisions follows. */
const FRAGMENT = Uint8Array.of(0x38, 1);

export class StreamWatcher implements WatchListener {
  private readonly id: bigint;
  /** `watch_id` as a field of a response. */
  private readonly idField: Uint8Array;
  private readonly stream: WatchStream;
  private readonly service: WatchService;
  private readonly watcher: Watcher;
  private readonly permit: WatchPermit;
  private readonly fragments: boolean;
  private readonly notifies: boolean;
  /** No events were sent since the last tick. */
  private quiet = true;
  /** A progress notification is due. */
  isAsked = false;
  /** Fragments that wait for the stream to drain. While there are any, the stream is full. */
  private rest: readonly Reply[] = [];

  constructor(
    id: bigint,
    interest: Interest,
    request: WatchCreateRequest,
    permit: WatchPermit,
    stream: WatchStream,
    service: WatchService,
  ) {
    this.id = id;
    const writer = new WireWriter(11);
    writer.int64ExactField(2, id);
    this.idField = writer.finish();
    this.permit = permit;
    this.stream = stream;
    this.service = service;
    this.fragments = request.fragment;
    this.notifies = request.progressNotify;
    this.watcher = service.hub.add(interest, request.startRevision, this);
    service.watchers += 1;
  }

  /** The store has not reached the watcher's start revision yet. */
  get isEarly(): boolean {
    return this.watcher.startRevision > this.service.hub.currentRevision;
  }

  /** The watcher has been sent all events so far. */
  get isCurrent(): boolean {
    return this.service.hub.isCurrent(this.watcher);
  }

  events({ revision, chunks }: EventBatch): boolean {
    const { stream } = this;
    // These events may follow a revocation in the log. `cancelIfRevoked` is about to be called then.
    if (stream.isFull || this.permit.denial() !== null) return false;
    const header = this.service.header(revision);
    this.quiet = false;
    if (!this.fragments || chunks.length === 1) {
      stream.send([header, this.idField, ...chunks]);
      return true;
    }
    const last = chunks.length - 1;
    this.rest = chunks.map((chunk, index) => [header, this.idField, ...(index === last ? [] : [FRAGMENT]), chunk]);
    this.sendRest();
    return true;
  }

  private sendRest(): void {
    const { stream, rest } = this;
    let sent = 0;
    for (; sent < rest.length && !stream.isFull; sent += 1) stream.send(rest[sent] ?? []);
    this.rest = rest.slice(sent);
  }

  compacted(revision: number): void {
    this.over();
    this.stream.respond(this.id, 0, { canceled: true, compacted: revision });
  }

  tooLarge(revision: number): void {
    this.over();
    const reason = `quorate: the events of revision ${revision} do not fit into memory; watch a smaller range, or without prev_kv`;
    this.stream.respond(this.id, 0, { canceled: true, reason });
  }

  /** Called after every change to users and roles. */
  cancelIfRevoked(): void {
    const reason = this.permit.denial();
    // The permission may have been gone for a moment, during which events were rejected.
    if (reason === null) return this.resume();
    this.service.hub.remove(this.watcher);
    this.over();
    this.stream.respond(this.id, this.service.hub.currentRevision, { canceled: true, reason });
  }

  resume(): void {
    this.sendRest();
    this.service.hub.resume(this.watcher);
  }

  remove(): void {
    this.service.hub.remove(this.watcher);
    this.service.watchers -= 1;
  }

  /** Called once per progress interval. Returns true if a progress notification is due. */
  tick(): boolean {
    if (this.notifies && this.quiet) this.isAsked = true;
    this.quiet = true;
    return this.isAsked;
  }

  sendProgress(): void {
    this.isAsked = false;
    this.stream.respond(this.id, this.service.hub.currentRevision);
  }

  private over(): void {
    this.stream.remove(this.id);
    this.service.watchers -= 1;
  }
}
