/**
 * One call of Watch: any number of watchers whose responses share the stream. If the client reads too slowly, the watchers accept
 * no more events, and the hub delivers them again once the stream has drained. So at most a little more than one batch waits
 * here.
 */

import { WatchResponseSchema } from "../../protocol/gen/watch_pb.js";
import { decodeWatchRequest, type WatchCreateRequest, WatchFilter } from "../../protocol/index.js";
import { encode } from "../../protocol/rpc.js";
import { rangeOf } from "../../store/index.js";
import type { Reply } from "../../transport/grpc/frame.js";
import type { StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { decodeWith } from "../pipeline/decode-request.js";
import { StreamWatcher } from "./stream-watcher.js";
import type { WatchService } from "./watch-service.js";

/** The id in responses about no watcher, or about all. */
const NO_WATCHER = -1n;
/**
 * How much may still be sent after the stream reported that enough is waiting, because reading from the history again after every
 * short delay would cost more. The larger number applies while little is waiting on all streams together.
 */
const LEAST_SLACK_BYTES = 1 << 16;
const MOST_SLACK_BYTES = 1 << 20;

export class WatchStream implements StreamListener {
  private readonly call: StreamCall;
  private readonly service: WatchService;
  private readonly watchers = new Map<bigint, StreamWatcher>();
  private nextId = 0n;
  /** Bytes sent since the stream reported that enough is waiting. */
  private waiting = 0;
  /** Events must wait until the stream has drained. */
  isFull = false;
  /** The client asked for the progress of all its watchers. */
  private asked = false;
  private timer: NodeJS.Timeout | null = null;

  constructor(call: StreamCall, service: WatchService) {
    this.call = call;
    this.service = service;
  }

  send(message: Reply): void {
    if (this.call.send(message)) return;
    const { service } = this;
    const length = lengthOf(message);
    this.waiting += length;
    service.waitingBytes += length;
    if (this.isFull) return;
    this.isFull = this.waiting >= (service.waitingBytes < service.slackBytes ? MOST_SLACK_BYTES : LEAST_SLACK_BYTES);
    // Answers to requests are sent even if they are not read, so reading requests stops instead.
    if (this.isFull) this.call.pause();
  }

  message(bytes: Uint8Array): void {
    const request = decodeWith(decodeWatchRequest, bytes);
    if (request.kind === "create") this.create(request.request);
    else if (request.kind === "cancel") this.cancel(request.watchId);
    else if (request.kind === "progress") {
      this.asked = true;
      this.service.ask(this);
    }
  }

  /** Events continue. */
  halfClosed(): void {}

  drained(): void {
    this.service.waitingBytes -= this.waiting;
    this.waiting = 0;
    if (!this.isFull) return;
    this.isFull = false;
    this.call.resume();
    for (const each of this.watchers.values()) each.resume();
    // A progress request may be pending. If no watcher refused events meanwhile, nothing else would retry it.
    this.service.ask(this);
  }

  ended(): void {
    for (const each of this.watchers.values()) each.remove();
    this.watchers.clear();
    this.service.forget(this);
    this.service.waitingBytes -= this.waiting;
    this.waiting = 0;
    if (this.timer !== null) clearInterval(this.timer);
  }

  /** Removes a watcher that is over. */
  remove(id: bigint): void {
    this.watchers.delete(id);
  }

  /** Answers a request for progress once everything up to it was sent. False: call again later. */
  tellProgress(): boolean {
    if (this.isFull) return false;
    let late = false;
    for (const each of this.watchers.values()) {
      if (!this.asked && !each.isAsked) continue;
      // As in etcd: a watcher that begins at a later revision has no progress before it.
      if (each.isEarly) {
        this.asked = false;
        each.isAsked = false;
      } else if (!each.isCurrent) late = true;
      else if (each.isAsked) each.tellProgress();
    }
    if (late) return false;
    if (this.asked && this.watchers.size > 0) this.answer(NO_WATCHER, this.service.hub.currentRevision);
    this.asked = false;
    return true;
  }

  private create(request: WatchCreateRequest): void {
    const refusal = this.refusalOf(request);
    const { hub } = this.service;
    if (refusal !== null) {
      this.answer(NO_WATCHER, hub.currentRevision, { created: true, canceled: true, reason: refusal });
      return;
    }
    const id = request.watchId === 0n ? this.freeId() : request.watchId;
    const range = rangeOf(request.key, request.rangeEnd);
    if (range === null) throw new Error("an empty range was not refused");
    const interest = {
      ...range,
      puts: !request.filters.includes(WatchFilter.NOPUT),
      deletes: !request.filters.includes(WatchFilter.NODELETE),
      previous: request.prevKv,
    };
    this.watchers.set(id, new StreamWatcher(id, interest, request, this, this.service));
    this.answer(id, hub.currentRevision, { created: true });
    if (request.progressNotify) this.timer ??= this.startTimer();
  }

  private refusalOf(request: WatchCreateRequest): string | null {
    if (request.startRevision < 0) return "etcdserver: mvcc: required revision has been compacted";
    if (rangeOf(request.key, request.rangeEnd) === null) return "mvcc: watcher range is empty";
    if (this.watchers.has(request.watchId) && request.watchId !== 0n)
      return "mvcc: duplicate watch ID provided on the WatchStream";
    const { watchers, maxWatchers } = this.service;
    return watchers < maxWatchers
      ? null
      : `quorate: this member has ${maxWatchers} watchers, its limit; watch ranges instead of keys`;
  }

  private freeId(): bigint {
    while (this.watchers.has(this.nextId)) this.nextId += 1n;
    const id = this.nextId;
    this.nextId += 1n;
    return id;
  }

  private cancel(id: bigint): void {
    const watcher = this.watchers.get(id);
    if (watcher === undefined) return;
    watcher.remove();
    this.watchers.delete(id);
    this.answer(id, this.service.hub.currentRevision, { canceled: true });
  }

  private startTimer(): NodeJS.Timeout {
    const { progressIntervalMs } = this.service;
    const jitter = (Math.random() * progressIntervalMs) / 10;
    return setInterval(() => {
      let asks = false;
      for (const each of this.watchers.values()) asks = each.tick() || asks;
      if (asks) this.service.ask(this);
    }, progressIntervalMs + jitter).unref();
  }

  /** Sends a response without events. */
  answer(
    id: bigint,
    revision: number,
    about: { readonly created?: true; readonly canceled?: true; readonly compacted?: number; readonly reason?: string } = {},
  ): void {
    const body = encode(WatchResponseSchema, {
      watchId: id,
      created: about.created === true,
      canceled: about.canceled === true,
      compactRevision: BigInt(about.compacted ?? 0),
      cancelReason: about.reason ?? "",
    });
    this.send([this.service.header(revision), body]);
  }
}

function lengthOf(message: Reply): number {
  if (message instanceof Uint8Array) return message.length;
  let length = 0;
  for (const piece of message) length += piece.length;
  return length;
}
