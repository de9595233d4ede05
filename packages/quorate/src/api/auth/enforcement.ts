/** The interceptor that applies the access policies. Every endpoint passes through it. */
import { AuthFaults } from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import type { StreamHandler, StreamMethod } from "../../transport/grpc/router.js";
import type { Endpoint, Interceptor } from "../pipeline/pipeline.js";
import { Admission, type AdmissionHost, type Decision } from "./admission.js";
import { GuardedStream } from "./guarded-stream.js";
import { type Guarded, policyOf } from "./policies.js";

const NO_REQUEST = new Uint8Array(0);
const DENY_ALL: Guarded = { rule: () => AuthFaults.PERMISSION_DENIED, timing: "cluster" };

type Handler = (request: never, context: CallContext) => unknown;

export function enforcePolicies(host: AdmissionHost): Interceptor {
  return (endpoint) => {
    const inner: Endpoint = endpoint;
    const policy = policyOf(inner) ?? DENY_ALL;
    if (typeof policy === "string") return endpoint;
    const admission = new Admission(host, policy);
    if (inner.kind === "stream") return { ...endpoint, open: guardStream(inner, admission, policy) };
    const bytesOf = inner.kind === "http" ? () => NO_REQUEST : (request: Uint8Array) => request;
    const handle = guardHandler(inner.handle, admission, bytesOf);
    return { ...endpoint, handle: policy.timing === "local" ? checkedAgain(handle, admission, bytesOf) : handle };
  };
}

function guardStream({ open, clientStreams }: StreamMethod, admission: Admission, policy: Guarded): StreamHandler {
  const guard = { admission, open, checksRequests: clientStreams === true, refusesInStream: policy.refusesInStream === true };
  return (call) => new GuardedStream(call, guard);
}

function guardHandler(handle: Handler, admission: Admission, bytesOf: (request: never) => Uint8Array): Handler {
  const follow = (request: never, { context, refusal }: Decision): unknown => {
    if (refusal !== null) throw refusal;
    return handle(request, context);
  };
  return (request, context) => {
    if (admission.isUnneeded(context)) return handle(request, context);
    const decision = admission.decide(bytesOf(request), context);
    return decision instanceof Promise ? decision.then((decided) => follow(request, decided)) : follow(request, decision);
  };
}

/** The response may reflect a later state than the one that admitted the request, for example on a member that is starting. */
function checkedAgain(handle: Handler, admission: Admission, bytesOf: (request: never) => Uint8Array): Handler {
  return async (request, context) => {
    const response = await handle(request, context);
    const refusal = admission.isUnneeded(context) ? null : (await admission.decide(bytesOf(request), context)).refusal;
    if (refusal !== null) throw refusal;
    return response;
  };
}
