/**
 * One Watch call: any number of watchers that share a stream. If the client reads too slowly, the watchers stop accepting events,
 * and the hub replays them from history once the stream has drained. The stream therefore buffers little more than one batch.
 */

import { WatchResponseSchema } from "../../protocol/gen/watch_pb.js";
import { decodeWatchRequest, type WatchCreateRequest, WatchFilter } from "../../protocol/index.js";
import { encode } from "../../protocol/rpc.js";
import { rangeOf } from "../../store/index.js";
import { bytesOf, type Reply } from "../../transport/grpc/frame.js";
import type { StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { decodeWith } from "../pipeline/decode-request.js";
import { StreamWatcher } from "./stream-watcher.js";
import { WatchPermit } from "./watch-permit.js";
import type { WatchService } from "./watch-service.js";

/** The watch ID of responses that concern no watcher, or all of them. */
const NO_WATCHER = -1n;
/**
 * How much may be sent beyond the stream's high-water mark. Without this slack, every short delay would force a replay from
 * history. The maximum applies while little is buffered on all streams together.
 */
const MIN_SLACK_BYTES = 1 << 16;
const MAX_SLACK_BYTES = 1 << 20;

export class WatchStream implements StreamListener {
  private readonly call: StreamCall;
  private readonly service: WatchService;
  private readonly watchers = new Map<bigint, StreamWatcher>();
  private nextId = 0n;
  /** The bytes sent beyond the stream's high-water mark. */
  private waiting = 0;
  /** Events must wait until the stream has drained. */
  isFull = false;
  /** The client asked for the progress of all its watchers. */
  private asked = false;
  private timer: NodeJS.Timeout | null = null;
  private readonly stopFollowingAuth: () => void;

  constructor(call: StreamCall, service: WatchService) {
    this.call = call;
    this.service = service;
    this.stopFollowingAuth = service.authority.onChange(() => {
      for (const each of this.watchers.values()) each.cancelIfRevoked();
    });
  }

  send(message: Reply): void {
    if (this.call.send(message)) return;
    const { service } = this;
    const length = bytesOf(message);
    this.waiting += length;
    service.waitingBytes += length;
    if (this.isFull) return;
    this.isFull = this.waiting >= (service.waitingBytes < service.slackBytes ? MAX_SLACK_BYTES : MIN_SLACK_BYTES);
    // Responses to requests cannot be held back, so stop reading requests instead.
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

  /** Events keep flowing after the client half-closes. */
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
    this.stopFollowingAuth();
    this.service.forget(this);
    this.service.waitingBytes -= this.waiting;
    this.waiting = 0;
    if (this.timer !== null) clearInterval(this.timer);
  }

  /** Forgets a watcher that the hub has canceled. */
  remove(id: bigint): void {
    this.watchers.delete(id);
  }

  /**
   * Sends the pending progress notifications, once all earlier events are sent. Returns false if it must be called again later.
   */
  sendProgress(): boolean {
    if (this.isFull) return false;
    let late = false;
    for (const each of this.watchers.values()) {
      if (!this.asked && !each.isAsked) continue;
      // As in etcd, a watcher reports no progress before its start revision.
      if (each.isEarly) {
        this.asked = false;
        each.isAsked = false;
      } else if (!each.isCurrent) late = true;
      else if (each.isAsked) each.sendProgress();
    }
    if (late) return false;
    if (this.asked && this.watchers.size > 0) this.respond(NO_WATCHER, this.service.hub.currentRevision);
    this.asked = false;
    return true;
  }

  private create(request: WatchCreateRequest): void {
    const permit = new WatchPermit(this.service.authority, this.call.context, request);
    const refusal = this.refusalOf(request, permit);
    const { hub } = this.service;
    if (refusal !== null) {
      this.respond(NO_WATCHER, hub.currentRevision, { created: true, canceled: true, reason: refusal });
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
    this.watchers.set(id, new StreamWatcher(id, interest, request, permit, this, this.service));
    this.respond(id, hub.currentRevision, { created: true });
    if (request.progressNotify && Number.isFinite(this.service.progressIntervalMs)) this.timer ??= this.startTimer();
  }

  private refusalOf(request: WatchCreateRequest, permit: WatchPermit): string | null {
    if (request.startRevision < 0) return "etcdserver: mvcc: required revision has been compacted";
    const denial = permit.denial();
    if (denial !== null) return denial;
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
    this.respond(id, this.service.hub.currentRevision, { canceled: true });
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
  respond(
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
