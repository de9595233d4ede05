/** The server side of protocol.ts: lists the members, and streams the progress of a membership change. */
import { RaftError } from "@quorate/raft";
import { type Backend, knownAttributes, PEER_TLS_FLAGS } from "../../../api/index.js";
import { type CallContext, type Metadata, metadataValue } from "../../../transport/context.js";
import {
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  type StreamedBody,
  textResponse,
} from "../../../transport/http/route.js";
import { parseRequest } from "../json-request.js";
import { makeChange, refusalOf, viewOf, withSnapshots } from "./changes.js";
import { type ChangeLine, type ChangeRequest, changeRequest } from "./protocol.js";

const MAX_REQUEST_BYTES = 64 * 1024;

export async function listMembers(backend: Backend): Promise<HttpResponse> {
  const known = await knownAttributes(backend);
  const urls = (id: bigint): readonly string[] => known.get(id)?.clientUrls ?? [];
  return jsonResponse(200, viewOf(backend.status(), backend.peerTls, urls));
}

export async function changeMembers(backend: Backend, request: HttpRequest, { metadata }: CallContext): Promise<HttpResponse> {
  if (isFromWebPage(metadata))
    return textResponse(403, "web pages may not change the membership: send Content-Type application/json and no Origin header");
  const body = await request.readBody(MAX_REQUEST_BYTES);
  if (body === null) return textResponse(413, `the request body exceeds the limit of ${MAX_REQUEST_BYTES} bytes`);
  const parsed = parseRequest(changeRequest, body);
  if ("problem" in parsed) return textResponse(400, parsed.problem);
  return { status: 200, type: "application/x-ndjson", body: changeWithProgress(backend, parsed.request) };
}

/**
 * Guards against cross-site requests. Any web page in a browser on this machine could otherwise add a member, which would receive
 * all data. A cross-origin JSON POST needs a CORS preflight, which this server rejects. After DNS rebinding no preflight is
 * needed, but the browser still sends an Origin header.
 */
function isFromWebPage(headers: Metadata): boolean {
  const type = metadataValue(headers, "content-type")?.split(";", 1)[0]?.trim().toLowerCase();
  return metadataValue(headers, "origin") !== undefined || type !== "application/json";
}

function changeWithProgress(backend: Backend, { change, timeoutMs, force = false }: ChangeRequest): StreamedBody {
  return async (write, signal) => {
    const say = (line: ChangeLine): void => write(`${JSON.stringify(line)}\n`);
    try {
      const refusal = refusalOf(change, backend.status(), backend.peerTls, PEER_TLS_FLAGS);
      if (refusal !== null) throw new RaftError("invalidArgument", refusal, { outcome: "not-executed", retry: "never" });
      const { configurationIndex } = await makeChange(backend.node.membership, change, {
        timeoutMs,
        signal,
        force: force || backend.behavior.forcesChanges,
        onProgress: (progress) => say({ progress: withSnapshots(progress, backend.status().peers) }),
      });
      say({ done: { configurationIndex } });
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      const { code, message, outcome, retry } = error;
      say({ error: { code, message, outcome, retry } });
    }
  };
}
