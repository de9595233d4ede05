/** The web console's routes under /console: the page, and the calls in wire.ts. The server registers them in its pipeline. */
import { z } from "zod";
import { type Backend, type HttpEndpoint, withCheck } from "../../api/index.js";
import { type InnerCall, onBehalfOf } from "../../api/pipeline/inner-call.js";
import { joined } from "../../api/pipeline/store-calls.js";
import { Auth } from "../../protocol/gen/auth_pb.js";
import { decode, encode } from "../../protocol/rpc.js";
import { type CallContext, metadataValue } from "../../transport/context.js";
import type { Routes } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { type HttpRequest, type HttpResponse, jsonResponse } from "../../transport/http/route.js";
import { parseRequest } from "../http/json-request.js";
import { pageRoutes } from "../http/pages.js";
import type { ServerOptions } from "../options/table.js";
import * as actions from "./actions.js";
import { NOT_STARTED, observeCluster } from "./cluster.js";
import { allowsActions, checkActionsEnabled, checkSameOrigin } from "./guard.js";
import { evictHolder, listHolders } from "./holders.js";
import { describeJob, findJobProblems, listJobs, runJob, setPaused } from "./jobs.js";
import { findPreviousPage, readHistory, readPage } from "./keys.js";
import type { ProcessControl } from "./options.js";
import { Peers } from "./peers.js";
import { Readable } from "./readable.js";
import { type ObservedServer, Recorder } from "./recorder.js";
import { ReportClient } from "./report-client.js";
import { HISTORY_SECONDS } from "./samples.js";
import type { Actions, ClusterState, Queries, Viewer } from "./wire.js";

export interface ConsoleHost extends ObservedServer {
  /** Throws while the member is starting. */
  readonly backendNow: () => Backend;
  readonly methods: Routes;
  readonly processes: ProcessControl | undefined;
}

export interface WebConsole {
  readonly routes: readonly HttpEndpoint[];
  /** Records how long the sync of a file in the data directory took. */
  synced(path: string, seconds: number): void;
  /** Called when the node has started. */
  start(): void;
  stop(): void;
}

/** The largest write in base64, with space to spare. */
const MAX_REQUEST_BYTES = 4 * 1024 * 1024;
/** Bounds what a caller without a token can make the server buffer. */
const MAX_LOGIN_BYTES = 16 * 1024;
const CALL_TIMEOUT_MS = 10_000;
const HEADERS = { "cache-control": "no-store", "cross-origin-resource-policy": "same-origin" };

const bytes = z.base64().transform((text): Uint8Array => Buffer.from(text, "base64"));
const revision = z.int().nonnegative();
const memberId = z
  .string()
  .regex(/^[\da-f]{1,16}$/)
  .transform((digits) => BigInt(`0x${digits}`));
const keyList = z.object({ prefix: bytes, hidesOwn: z.boolean().optional() });
const recent = z.object({ seconds: z.int().min(0).max(HISTORY_SECONDS) });

export function openConsole(options: ServerOptions, host: ConsoleHost): WebConsole {
  const { actions: enabled = false } = typeof options.console === "object" ? options.console : {};
  const recorder = new Recorder(host);
  const client = new ReportClient(options);
  const peers = new Peers(client);
  const { backendNow, methods, processes } = host;
  const { query, action, guarded } = routeBuilders(methods, enabled);
  const readable = (context: CallContext): Readable => new Readable(backendNow().authority.state, context);

  const viewerOf = (context: CallContext): Viewer => {
    const isEnabled = host.backend()?.authority.state.enabled === true;
    const user = isEnabled && context.caller.transport !== "in-process" ? (context.identity?.user ?? "") : null;
    return { user, isRoot: !isEnabled || readable(context).isEverything, nowMs: Date.now() };
  };

  const clusterState = async (seconds: number, context: CallContext): Promise<ClusterState> => {
    const backend = host.backend();
    return {
      ...(backend === null ? NOT_STARTED : await observeCluster(backend, recorder, peers, seconds, tokenOf(context))),
      nowMs: Date.now(),
      actions: allowsActions(context, enabled),
      usesDiscovery: options.discover !== undefined,
      notReady: host.notReadyReason(),
      discoveryAlarms: host.alarms(),
      processes: processes?.list() ?? null,
    };
  };

  const whileStarting = [
    ...pageRoutes("console", "/console"),
    query("viewer", z.object({}), (_request, _call, context) => viewerOf(context)),
    query("cluster", recent, ({ seconds }, _call, context) => clusterState(seconds, context)),
  ];
  const routes: HttpEndpoint[] = [
    ...whileStarting.map((route): HttpEndpoint => ({ ...route, servesWhileStarting: true })),
    query("login", z.object({ user: z.string(), password: z.string() }), logIn),
    query("member", recent, ({ seconds }) => recorder.report(backendNow(), seconds)),
    query("keys", keyList.extend({ from: bytes.nullable(), through: bytes.nullable() }), (request, call, context) =>
      readPage(call, readable(context), request),
    ),
    query("previous-keys", keyList.extend({ from: bytes }), (request, call, context) =>
      findPreviousPage(call, readable(context), request),
    ),
    query("history", z.object({ key: bytes, revision, known: revision.nullable() }), (request, call) =>
      readHistory(call, request),
    ),
    query("holders", z.object({ filter: z.string().max(4000).pipe(bytes) }), ({ filter }, call, context) =>
      listHolders(backendNow(), call, readable(context), filter),
    ),
    query("jobs", z.object({ filter: z.string().max(1000) }), ({ filter }, call, context) =>
      listJobs(call, readable(context), filter),
    ),
    query("job-problems", z.object({}), (_request, call, context) => findJobProblems(call, readable(context))),
    query("job", z.object({ name: z.string() }), ({ name }, call, context) => describeJob(call, readable(context), name)),
    action(
      "run-job",
      z.object({
        name: z.string(),
        tick: z.string().nullable(),
        seen: z.object({ startedAt: z.string(), state: z.string() }).nullish(),
      }),
      (request, call, context) => runJob(call, readable(context), request),
    ),
    action("pause-job", z.object({ name: z.string(), isPaused: z.boolean() }), ({ name, isPaused }, call, context) =>
      setPaused(call, readable(context), name, isPaused),
    ),
    action(
      "unlock",
      z.object({ lease: z.string().regex(/^-?[\da-f]{1,16}$/), token: revision }),
      ({ lease, token }, call, context) => evictHolder(backendNow(), call, readable(context), lease, token),
    ),
    action("put", z.object({ key: bytes, value: bytes, modRevision: revision }), (edit, call) => actions.putKey(call, edit)),
    action("delete", z.object({ key: bytes, modRevision: revision }), (edit, call) => actions.deleteKey(call, edit)),
    action("transfer", z.object({ name: z.string() }), (request) => actions.transferLeadership(backendNow(), request)),
    action("add-member", z.object({ address: z.string(), learner: z.boolean() }), (request, call) =>
      actions.addMember(backendNow(), call, request),
    ),
    action("promote-member", z.object({ id: memberId }), ({ id }, call) => actions.promoteMember(call, id)),
    action("remove-member", z.object({ id: memberId }), ({ id }, call) => actions.removeMember(call, id)),
    action("disarm", z.object({ memberId, type: z.enum(["NOSPACE", "CORRUPT"]) }), (alarm, call) =>
      actions.disarm(call, alarm.memberId, alarm.type),
    ),
    action("process", z.object({ action: z.enum(["kill", "restart", "stop", "cont"]), name: z.string() }), (request) =>
      actions.controlProcess(processes, request),
    ),
    guarded(apiRoute("backup", z.object({}), (_request, context) => actions.downloadBackup(methods, context))),
  ];
  return {
    routes: routes.map((route) => (route.method === "POST" ? withCheck(route, checkSameOrigin) : route)),
    synced: (path, seconds) => recorder.synced(path, seconds),
    start: () => recorder.start(),
    stop() {
      recorder.stop();
      client.close();
    },
  };
}

/** `enabled`: whether the member allows actions. */
function routeBuilders(methods: Routes, enabled: boolean) {
  const calls = (context: CallContext): InnerCall => onBehalfOf(context, methods, CALL_TIMEOUT_MS);

  const query = <Name extends keyof Queries, Request>(
    name: Name,
    schema: z.ZodType<Request, Queries[Name][0]>,
    run: (request: Request, call: InnerCall, context: CallContext) => Promise<Queries[Name][1]> | Queries[Name][1],
  ): HttpEndpoint =>
    apiRoute(name, schema, async (request, context) => jsonResponse(200, await run(request, calls(context), context)));

  const guarded = (route: HttpEndpoint): HttpEndpoint => withCheck(route, (context) => checkActionsEnabled(context, enabled));
  const action = <Name extends keyof Actions, Request>(
    name: Name,
    schema: z.ZodType<Request, Actions[Name]>,
    run: (request: Request, call: InnerCall, context: CallContext) => Promise<void> | void,
  ): HttpEndpoint =>
    guarded(
      apiRoute(name, schema, async (request, context) => {
        try {
          await run(request, calls(context), context);
        } catch (error) {
          throw actions.actionError(error);
        }
        return jsonResponse(200, null);
      }),
    );

  return { query, action, guarded };
}

async function logIn({ user, password }: Queries["login"][0], call: InnerCall): Promise<Queries["login"][1]> {
  const { authenticate } = Auth.method;
  const reply = await call(authenticate, encode(authenticate.input, { name: user, password }));
  return { token: decode(authenticate.output, joined(reply)).token };
}

/** The caller's token, if it is one of this cluster. Any other header may hold credentials that were meant for a proxy. */
function tokenOf({ identity, metadata }: CallContext): string | null {
  if (identity?.kind !== "token" && identity?.kind !== "jwt") return null;
  return metadataValue(metadata, "token") ?? metadataValue(metadata, "authorization") ?? null;
}

function apiRoute<Request>(
  name: string,
  schema: z.ZodType<Request>,
  respond: (request: Request, context: CallContext) => Promise<HttpResponse>,
): HttpEndpoint {
  const handle = async (request: HttpRequest, context: CallContext): Promise<HttpResponse> => {
    const parsed = await parse(request, schema, name === "login" ? MAX_LOGIN_BYTES : MAX_REQUEST_BYTES);
    const startedAt = performance.now();
    const response = await respond(parsed, context);
    // The page repeats an expensive query less often.
    return { ...response, headers: { ...HEADERS, "server-timing": `total;dur=${(performance.now() - startedAt).toFixed(1)}` } };
  };
  return { kind: "http", method: "POST", path: `/console/api/${name}`, handle };
}

async function parse<Request>(request: HttpRequest, schema: z.ZodType<Request>, maxBytes: number): Promise<Request> {
  const invalid = (message: string): GrpcError => new GrpcError(GrpcCode.INVALID_ARGUMENT, message);
  const body = await request.readBody(maxBytes);
  if (body === null) throw invalid(`the request body exceeds the limit of ${maxBytes} bytes`);
  const parsed = parseRequest(schema, body);
  if ("problem" in parsed) throw invalid(parsed.problem);
  return parsed.request;
}
