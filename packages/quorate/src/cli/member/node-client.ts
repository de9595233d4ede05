/**
 * The client side of the members' JSON protocol (server/http/members/protocol.ts). Finds a node that answers, preferably the leader,
 * sends it a change, and reads its progress line by line.
 */
import { type IncomingMessage, request } from "node:http";
import { request as secureRequest } from "node:https";
import type { TlsCredentials } from "@quorate/raft/tls";
import {
  describeConnectionError,
  normalizeAddress,
  parseAddress,
  secureOptions,
  urlOf,
  warnIfPlaintext,
  withPortHint,
} from "../../client/index.js";
import { CHANGE_PATH, MEMBERS_PATH } from "../../server/http/members/paths.js";
import {
  type ChangeLine,
  type MembersView,
  parseChangeLine,
  parseMembersView,
  type WantedMemberChange,
} from "../../server/http/members/protocol.js";

export interface Found {
  /** host:port of the node that answered. */
  readonly endpoint: string;
  readonly view: MembersView;
}

/** No endpoint answered. Has the reason for each. */
export interface Unanswered {
  readonly why: string;
}

const LEADER_TIMEOUT_MS = 1000;

/** The leader's view, if it can be reached; otherwise that of the first endpoint that answers. */
export async function findMembers(
  endpoints: readonly string[],
  timeoutMs: number,
  credentials: TlsCredentials | null,
): Promise<Found | Unanswered> {
  const reasons: string[] = [];
  for (const endpoint of endpoints) {
    const view = await look(endpoint, timeoutMs, credentials);
    if (typeof view === "string") {
      reasons.push(`${endpoint}: ${view}`);
      continue;
    }
    if (view.leader === null || view.leader.name === view.answeredBy) return { endpoint, view };
    return (await leadersView(view.leader.clientUrls, timeoutMs, credentials)) ?? { endpoint, view };
  }
  return { why: reasons.join("; ") };
}

async function leadersView(
  clientUrls: readonly string[],
  timeoutMs: number,
  credentials: TlsCredentials | null,
): Promise<Found | null> {
  for (const endpoint of addressesIn(clientUrls)) {
    const view = await look(endpoint, Math.min(timeoutMs, LEADER_TIMEOUT_MS), credentials);
    // Another node may use that address by now.
    if (typeof view !== "string" && view.leader?.name === view.answeredBy) return { endpoint, view };
  }
  return null;
}

/** URLs in the form of endpoints. */
export function addressesIn(clientUrls: readonly string[]): readonly string[] {
  return clientUrls.map((url) => normalizeAddress(url, false)).filter((address) => parseAddress(address) !== null);
}

/** The answer, or why there is none. */
async function look(endpoint: string, timeoutMs: number, credentials: TlsCredentials | null): Promise<MembersView | string> {
  try {
    const response = await exchange({ endpoint, credentials, method: "GET", path: MEMBERS_PATH, body: "", timeoutMs });
    const text = await textOf(response);
    if (response.statusCode === 404) return "is no quorate node that knows this command; for an etcd use etcdctl";
    if (response.statusCode !== 200) return text.trim();
    return parseMembersView(text) ?? "answers with something that can't be read";
  } catch (error) {
    return withPortHint(whyNot(error, timeoutMs));
  }
}

interface Exchange {
  readonly endpoint: string;
  readonly credentials: TlsCredentials | null;
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly body: string;
  /** The limit for the whole answer. */
  readonly timeoutMs: number;
}

/** Sends a request and returns the head of the answer. Not fetch, which refuses some ports that a node may use. */
function exchange({ endpoint, credentials, method, path, body, timeoutMs }: Exchange): Promise<IncomingMessage> {
  warnIfPlaintext(endpoint, credentials);
  const target = parseAddress(endpoint);
  const secure = target?.isSecure === true ? secureOptions(target.host, credentials) : null;
  return new Promise((resolve, reject) => {
    const asked = (secure === null ? request : secureRequest)(`${urlOf(endpoint)}${path}`, {
      ...secure,
      method,
      headers: { "content-type": "application/json", "content-length": Buffer.byteLength(body) },
      signal: AbortSignal.timeout(Math.ceil(timeoutMs)),
      agent: false,
    });
    asked.once("response", resolve);
    asked.on("error", reject);
    asked.end(body);
  });
}

async function textOf(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of response as AsyncIterable<Buffer>) chunks.push(chunk);
  return Buffer.concat(chunks).toString("utf8");
}

export type ChangeEnd =
  | Extract<ChangeLine, { readonly done: unknown }>
  | Extract<ChangeLine, { readonly error: unknown }>
  /** Refused without being processed. */
  | { readonly refused: string }
  /** The answer did not end. `arrived`: the node may have got the request. */
  | { readonly broken: string; readonly arrived: boolean };

export async function askForChange(
  endpoint: string,
  credentials: TlsCredentials | null,
  change: WantedMemberChange,
  timeoutMs: number,
  onProgress: (line: Extract<ChangeLine, { readonly progress: unknown }>["progress"]) => void,
): Promise<ChangeEnd> {
  let arrived = false;
  try {
    // The node applies the time limit. The limit here only ends a silent connection.
    const body = JSON.stringify({ change, timeoutMs });
    const response = await exchange({
      endpoint,
      credentials,
      method: "POST",
      path: CHANGE_PATH,
      body,
      timeoutMs: timeoutMs + LEADER_TIMEOUT_MS,
    });
    if (response.statusCode !== 200) return { refused: (await textOf(response)).trim() };
    arrived = true;
    for await (const line of lines(response)) {
      const said = parseChangeLine(line);
      if (said === null) return { broken: "answers with something that can't be read", arrived };
      if (!("progress" in said)) return said;
      onProgress(said.progress);
    }
    return { broken: "the answer ended early", arrived };
  } catch (error) {
    // Only if no connection was made is it certain that the request did not arrive.
    return { broken: whyNot(error, timeoutMs), arrived: arrived || codeOf(error) !== "ECONNREFUSED" };
  }
}

async function* lines(body: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of body) {
    const parts = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = parts.pop() ?? "";
    yield* parts;
  }
}

function codeOf(error: unknown): string | null {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : null;
}

function whyNot(error: unknown, timeoutMs: number): string {
  if (codeOf(error) === "ABORT_ERR") return `no answer within ${Math.round(timeoutMs)} ms`;
  return error instanceof Error ? describeConnectionError(error) : String(error);
}
