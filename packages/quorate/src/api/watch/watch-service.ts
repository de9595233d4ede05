/**
 * etcdserverpb.Watch: the watch hub of this member's store, and the streams of its clients. The hub works in steps, with time for
 * other work in between.
 *
 * Source: etcd's rpc.proto. The order and the texts of answers are etcd's (server/etcdserver/api/v3rpc/watch.go).
 */
import { Watch } from "../../protocol/gen/watch_pb.js";
import { withHeader } from "../../protocol/index.js";
import { WatchHub } from "../../store/index.js";
import type { Backend } from "../backend.js";
import type { RpcEndpoint } from "../pipeline/pipeline.js";
import { implement } from "../pipeline/service.js";
import { WatchStream } from "./watch-stream.js";

/** The most watchers of all clients together. Each needs about 500 bytes. */
const MAX_WATCHERS = 1 << 18;
/**
 * After this long without events, a watcher that asked for it gets a progress notification. Up to a tenth more, so that they are
 * not all sent at once.
 */
const PROGRESS_INTERVAL_MS = 600_000;

const NO_BODY = new Uint8Array(0);

/** Parts of `memoryBytes`. */
const REVISION_PART = 1 / 8;
const SLACK_PART = 1 / 16;

export interface WatchOptions {
  /** How much memory answers to clients may use. The events of one revision may use an eighth of it. Default 1 GiB. */
  readonly memoryBytes?: number;
  readonly progressIntervalMs?: number | undefined;
  readonly maxWatchers?: number;
}

export class WatchService {
  /** Observes the state machine. */
  readonly hub: WatchHub;
  readonly maxWatchers: number;
  readonly progressIntervalMs: number;
  watchers = 0;
  /** Bytes that wait on all slow streams. */
  waitingBytes = 0;
  /** Beyond this, each stream may buffer less. */
  readonly slackBytes: number;
  private readonly backendNow: () => Backend;
  /** Streams that must report progress once they have sent everything. */
  private readonly asking = new Set<WatchStream>();
  private awake = false;
  private lastHeader: { readonly revision: number; readonly term: number; readonly bytes: Uint8Array } | null = null;

  constructor(backendNow: () => Backend, options: WatchOptions = {}) {
    this.backendNow = backendNow;
    const memoryBytes = options.memoryBytes ?? 2 ** 30;
    this.hub = new WatchHub(() => this.wake(), { revisionBytes: memoryBytes * REVISION_PART });
    this.slackBytes = memoryBytes * SLACK_PART;
    this.maxWatchers = options.maxWatchers ?? MAX_WATCHERS;
    this.progressIntervalMs = options.progressIntervalMs ?? PROGRESS_INTERVAL_MS;
  }

  routes(): RpcEndpoint[] {
    return implement(Watch, { watch: { kind: "stream", open: (call) => new WatchStream(call, this) } });
  }

  /** The header of a response, as a field of it. Consecutive responses usually have the same. */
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

  /** Calls `tellProgress` of the stream soon, and again after each change until it returns true. */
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
    setImmediate(() => this.work());
  }

  private work(): void {
    this.awake = false;
    const more = this.hub.step();
    for (const stream of this.asking) if (stream.tellProgress()) this.asking.delete(stream);
    if (more) this.wake();
  }
}
