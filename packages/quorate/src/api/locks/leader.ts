/** Finds and observes the leader of an election. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { LeaderRequestSchema, LeaderResponseSchema } from "../../protocol/gen/election_pb.js";
import {
  asDetached,
  candidatesOf,
  isCandidate,
  type KeyValue,
  type ResponseHeader,
  rangeRequest,
  SortOrder,
  SortTarget,
} from "../../protocol/index.js";
import { encode } from "../../protocol/rpc.js";
import { rangeOf, type WatchHub } from "../../store/index.js";
import type { StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { headerFrom } from "../header.js";
import { decodeRequest } from "../pipeline/decode-request.js";
import type { InnerCall } from "../pipeline/inner-call.js";
import { liveLeases, range } from "../pipeline/store-calls.js";

export function leaderResponse(header: ResponseHeader, leader: KeyValue): MessageInitShape<typeof LeaderResponseSchema> {
  const { key, value, lease, createRevision, modRevision, version } = leader;
  return {
    header: headerFrom(header),
    kv: { key, value, lease, createRevision: BigInt(createRevision), modRevision: BigInt(modRevision), version: BigInt(version) },
  };
}

/** The oldest candidate, or null. */
export async function leaderOf(
  call: InnerCall,
  name: Uint8Array,
  serializable: boolean,
): Promise<[ResponseHeader, KeyValue | null]> {
  const byAge = { ...candidatesOf(name), sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.CREATE, serializable };
  const { header, response } = await range(call, rangeRequest({ ...byAge, limit: 1 }));
  const [oldest = null] = response.kvs;
  if (oldest === null || isCandidate(name, oldest)) return [header, oldest];

  // The prefix also contains keys that are not candidates. List the keys to find the leader, then read it at the same revision.
  const listing = await range(call, rangeRequest({ ...byAge, keysOnly: true }));
  let live: ReadonlySet<bigint> | null = null;
  for (const each of listing.response.kvs) {
    const detached = asDetached(name, each);
    if (detached !== null) live ??= await liveLeases(call);
    if (!(detached === null ? isCandidate(name, each) : live?.has(detached.lease))) continue;
    const leader = await range(call, rangeRequest({ key: each.key, revision: listing.header.revision, serializable }));
    return [listing.header, leader.response.kvs[0] ?? null];
  }
  return [listing.header, null];
}

/** Reports the current leader, and then every change of the leader or its value. Rapid changes may be coalesced. */
export class Observer implements StreamListener {
  readonly #stream: StreamCall;
  readonly #call: InnerCall;
  readonly #hub: WatchHub;
  #name: Uint8Array | null = null;
  #watcher: ReturnType<WatchHub["add"]> | null = null;
  /** The revision of the last reported value. */
  #sentRevision = 0;
  #isRefreshing = false;
  #isChanged = false;
  #isFull = false;

  constructor(stream: StreamCall, call: InnerCall, hub: WatchHub) {
    this.#stream = stream;
    this.#call = call;
    this.#hub = hub;
  }

  message(request: Uint8Array): void {
    if (this.#name !== null) return;
    this.#name = decodeRequest(LeaderRequestSchema, request).name;
    const { key, rangeEnd } = candidatesOf(this.#name);
    const keys = rangeOf(key, rangeEnd);
    const changed = (): true => {
      this.#refresh();
      return true;
    };
    const listener = { events: changed, compacted: () => this.#lost(), tooLarge: () => this.#lost() };
    if (keys !== null) this.#watcher = this.#hub.add({ ...keys, puts: true, deletes: true, previous: false }, 0, listener);
    this.#refresh();
  }

  halfClosed(): void {}

  drained(): void {
    this.#isFull = false;
    if (this.#isChanged) this.#refresh();
  }

  ended(): void {
    if (this.#watcher !== null) this.#hub.remove(this.#watcher);
  }

  #lost(): void {
    this.#stream.fail(new GrpcError(GrpcCode.UNAVAILABLE, "quorate: the stream missed leader changes; call Observe again"));
  }

  #refresh(): void {
    this.#isChanged = true;
    if (this.#isRefreshing || this.#isFull) return;
    this.#isRefreshing = true;
    this.#send().catch((error: unknown) => this.#stream.fail(error));
  }

  async #send(): Promise<void> {
    while (this.#isChanged && !this.#isFull) {
      this.#isChanged = false;
      const [header, leader] = await leaderOf(this.#call, this.#name ?? new Uint8Array(0), true);
      if (leader === null || leader.modRevision === this.#sentRevision) continue;
      this.#sentRevision = leader.modRevision;
      this.#isFull = !this.#stream.send(encode(LeaderResponseSchema, leaderResponse(header, leader)));
    }
    this.#isRefreshing = false;
  }
}
