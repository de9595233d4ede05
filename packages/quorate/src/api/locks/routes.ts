/**
 * v3lockpb.Lock and v3electionpb.Election: locks and elections for clients that can't follow etcd's recipe themselves. They share
 * locks with programs that can (etcdctl, etcd's client libraries, this package's client).
 *
 * Source: etcd's v3lock.proto and v3election.proto. Answers and errors are those of server/etcdserver/api/v3lock and v3election.
 */
import {
  asDetached,
  candidatesOf,
  decodeDeleteRangeResponse,
  deleteRequest,
  encodeDeleteRangeRequest,
  isCandidate,
  type KeyValue,
  type ResponseHeader,
  rangeRequest,
  SortOrder,
  SortTarget,
} from "../../protocol/index.js";
import { rangeOf, type WatchHub } from "../../store/index.js";
import type { Method, Routes, StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import {
  campaignAnswer,
  decodeCandidacy,
  decodeOfLeader,
  decodeOnlyField,
  keyAnswer,
  type LeaderKey,
  leaderAnswer,
} from "./messages.js";
import { CandidateQueue } from "./queue.js";
import { ServiceClient } from "./service-client.js";
import { waitingCall } from "./waiting-call.js";

/** `routes`: the services that these are built on. */
export function lockRoutes(routes: Routes, hub: WatchHub): readonly (readonly [string, Method])[] {
  const calls = new ServiceClient(routes);
  const queue = new CandidateQueue(calls, hub);
  const unary = (path: string, handle: (request: Uint8Array) => Promise<Uint8Array>): readonly [string, Method] => [
    path,
    { kind: "unary", handle },
  ];
  return [
    [
      "/v3lockpb.Lock/Lock",
      waitingCall(async (request, signal) => {
        const { header, key } = await queue.win(decodeCandidacy(request), signal);
        return keyAnswer(header, key);
      }),
    ],
    unary("/v3lockpb.Lock/Unlock", async (request) => {
      const bytes = encodeDeleteRangeRequest(deleteRequest({ key: decodeOnlyField(request) }));
      return keyAnswer(decodeDeleteRangeResponse(await calls.unary("/etcdserverpb.KV/DeleteRange", bytes)).header);
    }),
    [
      "/v3electionpb.Election/Campaign",
      waitingCall(async (request, signal) => {
        const won = await queue.win(decodeCandidacy(request), signal);
        return campaignAnswer(won.header, won);
      }),
    ],
    unary("/v3electionpb.Election/Proclaim", async (request) => {
      const { leader, value } = decodeOfLeader(request);
      return keyAnswer(await queue.proclaim(given(leader), value));
    }),
    unary("/v3electionpb.Election/Resign", async (request) =>
      keyAnswer(await queue.withdraw(given(decodeOfLeader(request).leader))),
    ),
    unary("/v3electionpb.Election/Leader", async (request) => {
      const [header, leader] = await leaderOf(calls, decodeOnlyField(request), false);
      if (leader === null) throw new GrpcError(GrpcCode.UNKNOWN, "election: no leader");
      return leaderAnswer(header, leader);
    }),
    ["/v3electionpb.Election/Observe", { kind: "stream", open: (call) => new Observer(call, calls, hub) }],
  ];
}

function given(leader: LeaderKey | null): LeaderKey {
  if (leader === null) throw new GrpcError(GrpcCode.UNKNOWN, '"leader" field must be provided');
  return leader;
}

/** The oldest candidate, or null. */
async function leaderOf(
  calls: ServiceClient,
  name: Uint8Array,
  serializable: boolean,
): Promise<[ResponseHeader, KeyValue | null]> {
  const byAge = { ...candidatesOf(name), sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.CREATE, serializable };
  const { header, response } = await calls.range(rangeRequest({ ...byAge, limit: 1 }));
  const [oldest = null] = response.kvs;
  if (oldest === null || isCandidate(name, oldest)) return [header, oldest];

  // There is data below the name. One listing finds the leader, which is then read at the same revision.
  const listing = await calls.range(rangeRequest({ ...byAge, keysOnly: true }));
  let live: ReadonlySet<bigint> | null = null;
  for (const each of listing.response.kvs) {
    const detached = asDetached(name, each);
    if (detached !== null) live ??= await calls.liveLeases();
    if (!(detached === null ? isCandidate(name, each) : live?.has(detached.lease))) continue;
    const leader = await calls.range(rangeRequest({ key: each.key, revision: listing.header.revision, serializable }));
    return [listing.header, leader.response.kvs[0] ?? null];
  }
  return [listing.header, null];
}

/** Reports the current leader, and again when another one leads or the leader changes its value. Quick changes may be skipped. */
class Observer implements StreamListener {
  readonly #call: StreamCall;
  readonly #calls: ServiceClient;
  readonly #hub: WatchHub;
  #name: Uint8Array | null = null;
  #watcher: ReturnType<WatchHub["add"]> | null = null;
  /** The revision of the last reported value. */
  #told = 0;
  #isLooking = false;
  #isChanged = false;
  #isFull = false;

  constructor(call: StreamCall, calls: ServiceClient, hub: WatchHub) {
    this.#call = call;
    this.#calls = calls;
    this.#hub = hub;
  }

  message(request: Uint8Array): void {
    if (this.#name !== null) return;
    this.#name = decodeOnlyField(request);
    const { key, rangeEnd } = candidatesOf(this.#name);
    const range = rangeOf(key, rangeEnd);
    const changed = (): true => {
      this.#look();
      return true;
    };
    const listener = { events: changed, compacted: () => this.#lost(), tooLarge: () => this.#lost() };
    if (range !== null) this.#watcher = this.#hub.add({ ...range, puts: true, deletes: true, previous: false }, 0, listener);
    this.#look();
  }

  halfClosed(): void {}

  drained(): void {
    this.#isFull = false;
    if (this.#isChanged) this.#look();
  }

  ended(): void {
    if (this.#watcher !== null) this.#hub.remove(this.#watcher);
  }

  #lost(): void {
    this.#call.fail(new GrpcError(GrpcCode.UNAVAILABLE, "quorate: changes of the leader were missed; ask again"));
  }

  #look(): void {
    this.#isChanged = true;
    if (this.#isLooking || this.#isFull) return;
    this.#isLooking = true;
    this.#tell().catch((error: unknown) =>
      this.#call.fail(error instanceof GrpcError ? error : new GrpcError(GrpcCode.INTERNAL, "internal error of the server")),
    );
  }

  async #tell(): Promise<void> {
    while (this.#isChanged && !this.#isFull) {
      this.#isChanged = false;
      const [header, leader] = await leaderOf(this.#calls, this.#name ?? new Uint8Array(0), true);
      if (leader === null || leader.modRevision === this.#told) continue;
      this.#told = leader.modRevision;
      this.#isFull = !this.#call.send(leaderAnswer(header, leader));
    }
    this.#isLooking = false;
  }
}
