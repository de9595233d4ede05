/**
 * Who may use each gRPC method and HTTP route while authentication is enabled. enforcement.ts applies this table to every endpoint,
 * and refuses all requests to one that is not listed. The rules follow etcd 3.7.
 *
 * A member's state may be stale. A denial is therefore confirmed with a linearizable read, and a second check (see `Timing`)
 * catches a request that was wrongly allowed. The timing `store` is for endpoints that use `read` and `propose` from
 * store-access.ts, directly or through inner calls. `read` repeats the rule before the query, and `readInSteps` also after a
 * long one. `propose` logs the caller's identity with the command, and every member checks it (store/auth/admission.ts).
 *
 * A watcher checks its permission again before it sends events, if users or roles have changed. An exactly-once session belongs
 * to the user who opened it, because a retry returns a stored result.
 */
import type { DescMessage, DescMethod, MessageShape } from "@bufbuild/protobuf";
import { Auth } from "../../protocol/gen/auth_pb.js";
import { Cluster } from "../../protocol/gen/cluster_pb.js";
import { Election } from "../../protocol/gen/election_pb.js";
import { Health } from "../../protocol/gen/health_pb.js";
import { KV } from "../../protocol/gen/kv_pb.js";
import { Lease } from "../../protocol/gen/lease_pb.js";
import { Lock } from "../../protocol/gen/lock_pb.js";
import { AlarmRequest_AlarmAction as AlarmAction, Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { Session } from "../../protocol/gen/session_pb.js";
import { Watch } from "../../protocol/gen/watch_pb.js";
import {
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeRequest,
  checkTxnRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
  decodeWatchRequest,
  type StoreFault,
  type WatchCreateRequest,
} from "../../protocol/index.js";
import { pathOf } from "../../protocol/rpc.js";
import { decodeSessionWrite } from "../../protocol/session.js";
import { SESSION_ENDED } from "../../protocol/status-texts.js";
import type { Access, Verdict } from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { clampedNumber, decodeRequest, decodeWith } from "../pipeline/decode-request.js";
import type { Endpoint } from "../pipeline/pipeline.js";

/** Returns the reason to refuse a request, or null. `request` is empty for an HTTP route, and for a stream of responses. */
export type Rule = (access: Access, request: Uint8Array, context: CallContext) => StoreFault | GrpcError | null;

/**
 * A rule is always checked on arrival, against this member's state, which may be stale. The timing says what else happens:
 *
 * - `store`: the store checks again, at the moment when it reads the data or applies the write.
 * - `local`: the endpoint reveals only this member's state, and is checked again before it responds.
 * - `cluster`: the endpoint acts on the cluster without passing the store, so the member first catches up with the leader.
 */
export type Timing = "store" | "local" | "cluster";

export interface Guarded {
  readonly rule: Rule;
  readonly timing: Timing;
  /** The stream reports a refused request itself, and stays open. */
  readonly refusesInStream?: true;
}

/**
 * A `public` endpoint is served even on a closed port (closed-port.ts). A `forwarded` route only calls a gRPC method, whose policy
 * then applies.
 */
export type Policy = Guarded | "public" | "forwarded";

const anyone: Rule = (access) => access.anyone();
const user: Rule = (access) => access.authenticated();
const keyUser: Rule = (access) => access.keyUser();
const root: Rule = (access) => access.root();

const store = (rule: Rule): Guarded => ({ rule, timing: "store" });
const local = (rule: Rule): Guarded => ({ rule, timing: "local" });
const cluster = (rule: Rule): Guarded => ({ rule, timing: "cluster" });

/** Needs no login, and ignores an invalid token. */
const BEFORE_LOGIN = store(() => null);

/** A rule for a KV request. As in etcd, an invalid request is reported as such, even if it is also not allowed. */
function kv<Request>(
  decode: (bytes: Uint8Array) => Request,
  validate: (request: Request) => Verdict,
  check: (access: Access, request: Request) => Verdict,
): Guarded {
  return store((access, bytes) => {
    const request = decodeWith(decode, bytes);
    const fault = check(access, request);
    return fault === null ? null : (validate(request) ?? fault);
  });
}

/** A rule for a request with a generated codec. */
function on<Input extends DescMessage>(
  { input }: { readonly input: Input },
  check: (access: Access, request: MessageShape<Input>) => ReturnType<Rule>,
): Rule {
  return (access, bytes) => check(access, decodeRequest(input, bytes));
}

const SMALLEST_KEY = Uint8Array.of(0);

export function watchVerdict(access: Access, { key, rangeEnd }: Pick<WatchCreateRequest, "key" | "rangeEnd">): Verdict {
  return access.read(key.length === 0 ? SMALLEST_KEY : key, rangeEnd);
}

const watch: Rule = (access, bytes) => {
  const request = decodeWith(decodeWatchRequest, bytes);
  return request.kind === "create" ? watchVerdict(access, request.request) : null;
};

const NOT_OWN_SESSION = new GrpcError(GrpcCode.ABORTED, SESSION_ENDED);

function ownSession(access: Access, id: number): ReturnType<Rule> {
  return access.authenticated() ?? (access.ownsSession(id) ? null : NOT_OWN_SESSION);
}

/** These services list leases to find out who is waiting, and do not pass the list on. */
const RECIPES = [Lock, Election].map(({ typeName }) => `/${typeName}/`);

const listLeases: Rule = (access, _request, { parent }) =>
  RECIPES.some((service) => parent?.path.startsWith(service)) ? access.authenticated() : access.allLeaseKeys();

const { method: auth } = Auth;
const { method: lease } = Lease;
const { method: maintenance } = Maintenance;

const METHODS: readonly (readonly [DescMethod, Policy])[] = [
  [KV.method.range, kv(decodeRangeRequest, checkRangeRequest, (access, { key, rangeEnd }) => access.read(key, rangeEnd))],
  [KV.method.put, kv(decodePutRequest, checkPutRequest, (access, request) => access.put(request))],
  [
    KV.method.deleteRange,
    kv(decodeDeleteRangeRequest, checkDeleteRangeRequest, (access, request) => access.deleteRange(request)),
  ],
  [KV.method.txn, kv(decodeTxnRequest, checkTxnRequest, (access, request) => access.txn(request))],
  [KV.method.compact, store(root)],
  [Watch.method.watch, { ...store(watch), refusesInStream: true }],

  [lease.leaseGrant, store(user)],
  [lease.leaseRevoke, store(on(lease.leaseRevoke, (access, { ID }) => access.leaseKeys("write", ID)))],
  [lease.leaseKeepAlive, local(on(lease.leaseKeepAlive, (access, { ID }) => access.leaseKeys("write", ID)))],
  [
    lease.leaseTimeToLive,
    local(on(lease.leaseTimeToLive, (access, { ID, keys }) => (keys ? access.leaseKeys("read", ID) : access.authenticated()))),
  ],
  [lease.leaseLeases, store(listLeases)],

  // These are built from the KV and Lease methods above, which check the keys.
  [KV.method.rangeStream, store(keyUser)],
  ...[...Lock.methods, ...Election.methods].map((method) => [method, store(keyUser)] as const),
  [Session.method.open, store(user)],
  [Session.method.write, store((access, bytes) => ownSession(access, decodeWith(decodeSessionWrite, bytes).session))],
  [Session.method.close, cluster(on(Session.method.close, (access, { session }) => ownSession(access, clampedNumber(session))))],

  [Cluster.method.memberList, local(user)],
  [Cluster.method.memberAdd, cluster(root)],
  [Cluster.method.memberRemove, cluster(root)],
  [Cluster.method.memberUpdate, cluster(root)],
  [Cluster.method.memberPromote, cluster(root)],

  [maintenance.status, local(user)],
  [
    maintenance.alarm,
    cluster(on(maintenance.alarm, (access, { action }) => (action === AlarmAction.GET ? access.authenticated() : access.root()))),
  ],
  [maintenance.defragment, local(root)],
  [maintenance.hash, local(root)],
  [maintenance.hashKV, local(root)],
  [maintenance.snapshot, cluster(root)],
  [maintenance.moveLeader, local(root)],
  [maintenance.downgrade, local(root)],

  [auth.authenticate, BEFORE_LOGIN],
  [auth.authStatus, store(anyone)],
  [auth.userGet, store(on(auth.userGet, (access, { name }) => access.seeUser(name)))],
  [auth.roleGet, store(on(auth.roleGet, (access, { role }) => access.seeRole(role)))],
  ...[
    ...[auth.authEnable, auth.authDisable],
    ...[auth.userAdd, auth.userList, auth.userDelete, auth.userChangePassword, auth.userGrantRole, auth.userRevokeRole],
    ...[auth.roleAdd, auth.roleList, auth.roleDelete, auth.roleGrantPermission, auth.roleRevokePermission],
  ].map((method) => [method, store(root)] as const),

  [Health.method.check, "public"],
  [Health.method.watch, "public"],
];

/** The first pattern that matches "METHOD path" applies. */
const ROUTES: readonly (readonly [RegExp, Policy])[] = [
  [/^GET \/(metrics|health|(livez|readyz)(\/\w+)?)$/, "public"],
  [/^GET \/version$/, BEFORE_LOGIN],
  [/^GET \/quorate\/v1\/members$/, local(user)],
  [/^POST \/quorate\/v1\/members\/change$/, cluster(root)],

  // The console's static files.
  [/^GET \/console(\/(index\.html|licenses\.txt|assets\/[\w.-]+)?)?$/, BEFORE_LOGIN],
  [/^POST \/console\/api\/login$/, BEFORE_LOGIN],
  [/^POST \/console\/api\/viewer$/, local(user)],
  // These read keys through the KV service, and omit whatever the caller may not read.
  [/^POST \/console\/api\/(keys|previous-keys|history|holders|jobs|job|job-problems)$/, local(keyUser)],
  [/^POST \/console\/api\/(cluster|member|process)$/, local(root)],
  [
    /^POST \/console\/api\/(put|delete|run-job|pause-job|unlock|transfer|(add|promote|remove)-member|disarm|backup)$/,
    cluster(root),
  ],
];

const BY_PATH: ReadonlyMap<string, Policy> = new Map(METHODS.map(([method, policy]) => [pathOf(method), policy]));

/** Null if the endpoint has no policy. */
export function policyOf(endpoint: Endpoint): Policy | null {
  if (endpoint.kind !== "http") return BY_PATH.get(endpoint.path) ?? null;
  if (endpoint.forwardsTo !== undefined) return "forwarded";
  return ROUTES.find(([pattern]) => pattern.test(`${endpoint.method} ${endpoint.path}`))?.[1] ?? null;
}
