/**
 * etcdserverpb.Watch: connects the watch hub of this member's store to the clients' streams. The hub works in steps, and yields
 * to the event loop between them.
 *
 * Source: etcd's server/etcdserver/api/v3rpc/watch.go, for the order of responses and their messages.
 */
import { setImmediate } from "node:timers";
import { Watch } from "../../protocol/gen/watch_pb.js";
import { withHeader } from "../../protocol/index.js";
import { WatchHub } from "../../store/index.js";
import type { Authority } from "../auth/authority.js";
import type { Backend } from "../backend.js";
import type { RpcEndpoint } from "../pipeline/pipeline.js";
import { implement } from "../pipeline/service.js";
import { WatchStream } from "./watch-stream.js";

/** The maximum number of watchers across all clients. Each needs about 500 bytes. */
const MAX_WATCHERS = 1 << 18;
/** A watcher that requested progress notifications gets one after this long without events. Up to 10% of jitter is added. */
const PROGRESS_INTERVAL_MS = 600_000;

const NO_BODY = new Uint8Array(0);

/** Fractions of `memoryBytes`. */
const REVISION_RATIO = 1 / 8;
const SLACK_RATIO = 1 / 16;

export interface WatchOptions {
  /** The memory budget for responses. The events of one revision may use an eighth of it. Default 1 GiB. */
  readonly memoryBytes?: number;
  /** Infinity disables periodic progress notifications. */
  readonly progressIntervalMs?: number | undefined;
  readonly maxWatchers?: number;
  /** For a member that runs on a virtual clock. */
  readonly setImmediate?: (callback: () => void) => void;
}

export class WatchService {
  /** Observes the state machine. */
  readonly hub: WatchHub;
  readonly authority: Authority;
  readonly maxWatchers: number;
  readonly progressIntervalMs: number;
  watchers = 0;
  /** The bytes buffered beyond the high-water mark, summed over all streams. */
  waitingBytes = 0;
  /** When `waitingBytes` exceeds this, each stream's allowance shrinks. */
  readonly slackBytes: number;
  private readonly backendNow: () => Backend;
  /** Streams that must report progress once they have sent everything. */
  private readonly asking = new Set<WatchStream>();
  private readonly setImmediate: (callback: () => void) => void;
  private awake = false;
  private lastHeader: { readonly revision: number; readonly term: number; readonly bytes: Uint8Array } | null = null;

  constructor(backendNow: () => Backend, authority: Authority, options: WatchOptions = {}) {
    this.authority = authority;
    this.backendNow = backendNow;
    this.setImmediate = options.setImmediate ?? ((callback) => setImmediate(callback));
    const memoryBytes = options.memoryBytes ?? 2 ** 30;
    this.hub = new WatchHub(() => this.wake(), { revisionBytes: memoryBytes * REVISION_RATIO });
    this.slackBytes = memoryBytes * SLACK_RATIO;
    this.maxWatchers = options.maxWatchers ?? MAX_WATCHERS;
    this.progressIntervalMs = options.progressIntervalMs ?? PROGRESS_INTERVAL_MS;
  }

  routes(): RpcEndpoint[] {
    return implement(Watch, { watch: { kind: "stream", open: (call) => new WatchStream(call, this) } });
  }

  /** The encoded header field of a response. It is cached, because consecutive responses usually share it. */
  header(revision: number): Uint8Array {
    const backend = this.backendNow();
    const last = this.lastHeader;
    if (last?.revision === revision && last.term === backend.term) return last.bytes;
    // Every revision with events needs a header, so this uses the hand-written codec.
    const { clusterId, memberId, term } = backend;
    const bytes = withHeader({ clusterId, memberId, revision, raftTerm: term }, NO_BODY);
    this.lastHeader = { revision, term: backend.term, bytes };
    return bytes;
  }

  /** Calls `sendProgress` of the stream soon, and again after each change until it returns true. */
  ask(stream: WatchStream): void {
    this.asking.add(stream);
    this.wake();
  }

  forget(stream: WatchStream): void {
    this.asking.delete(stream);
  }

  private wake(): void {
    if (this.awake) return;
    this.awake = true;
    this.setImmediate(() => this.work());
  }

  private work(): void {
    this.awake = false;
    const more = this.hub.step();
    for (const stream of this.asking) if (stream.sendProgress()) this.asking.delete(stream);
    if (more) this.wake();
  }
}
