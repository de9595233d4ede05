/**
 * The client side of the JSON membership protocol (server/http/members/protocol.ts). It finds a reachable node, preferably the
 * leader, submits a change, and reads the progress line by line.
 */

import { text } from "node:stream/consumers";
import type { MembershipResult } from "@quorate/raft";
import { CallError, normalizeAddress, parseAddress, withPortHint } from "../../client/index.js";
import { CHANGE_PATH, MEMBERS_PATH } from "../../server/http/members/paths.js";
import {
  type ChangeLine,
  type ChangeProgress,
  type ChangeRequest,
  type MembersView,
  parseChangeLine,
  parseMembersView,
  type WantedMemberChange,
} from "../../server/http/members/protocol.js";
import { lines } from "../calls/lines.js";
import type { MemberAccess } from "./access.js";

export interface Found {
  /** The host:port of the node that responded. */
  readonly endpoint: string;
  readonly view: MembersView;
}

/** No endpoint responded. `why` lists the reason for each. */
export interface NoResponse {
  readonly why: string;
}

export interface MemberRequests {
  /** How the user starts a new member, if not with `quorate serve`. */
  readonly howToJoin?: string;
  find(endpoints: readonly string[], timeoutMs: number): Promise<Found | NoResponse>;
  change(
    endpoint: string,
    change: WantedMemberChange,
    timeoutMs: number,
    onProgress: (progress: ChangeProgress) => void,
  ): Promise<ChangeEnd>;
}

export function storeRequests(access: MemberAccess, force: boolean): MemberRequests {
  return {
    find: (endpoints, timeoutMs) => findMembers(endpoints, timeoutMs, access),
    change: (endpoint, change, timeoutMs, onProgress) => askForChange(endpoint, access, { change, timeoutMs, force }, onProgress),
  };
}

const LEADER_TIMEOUT_MS = 1000;

/** Returns the leader's view if the leader is reachable, and otherwise the view of the first endpoint that responds. */
async function findMembers(endpoints: readonly string[], timeoutMs: number, access: MemberAccess): Promise<Found | NoResponse> {
  const reasons: string[] = [];
  for (const endpoint of endpoints) {
    const view = await fetchMembers(endpoint, timeoutMs, access);
    if (typeof view === "string") {
      reasons.push(`${endpoint}: ${view}`);
      continue;
    }
    if (view.leader === null || view.leader.name === view.answeredBy) return { endpoint, view };
    return (await leadersView(view.leader.clientUrls, timeoutMs, access)) ?? { endpoint, view };
  }
  return { why: reasons.join("; ") };
}

async function leadersView(clientUrls: readonly string[], timeoutMs: number, access: MemberAccess): Promise<Found | null> {
  for (const endpoint of addressesIn(clientUrls)) {
    const view = await fetchMembers(endpoint, Math.min(timeoutMs, LEADER_TIMEOUT_MS), access);
    // The address may now belong to a different node, so check that the leader itself responded.
    if (typeof view !== "string" && view.leader?.name === view.answeredBy) return { endpoint, view };
  }
  return null;
}

/** Converts client URLs to endpoint addresses, and drops invalid ones. */
export function addressesIn(clientUrls: readonly string[]): readonly string[] {
  return clientUrls.map((url) => normalizeAddress(url, false)).filter((address) => parseAddress(address) !== null);
}

/** Returns the endpoint's view of the members, or a description of the failure. */
async function fetchMembers(endpoint: string, timeoutMs: number, access: MemberAccess): Promise<MembersView | string> {
  try {
    const { status, body } = await access.request(endpoint, MEMBERS_PATH, null, timeoutMs);
    const content = await text(body);
    if (status === 404) return "is not a Quorate node that supports this command; for etcd, use etcdctl";
    if (status !== 200) return content.trim();
    return parseMembersView(content) ?? "sent a malformed response";
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    return withPortHint(error.message);
  }
}

export type ChangeEnd =
  | { readonly done: MembershipResult }
  | Extract<ChangeLine, { readonly error: unknown }>
  /** The node rejected the request without processing it. */
  | { readonly refused: string }
  /** The response was incomplete. `arrived` is true if the node may have received the request. */
  | { readonly broken: string; readonly arrived: boolean };

async function askForChange(
  endpoint: string,
  access: MemberAccess,
  request: ChangeRequest,
  onProgress: (progress: ChangeProgress) => void,
): Promise<ChangeEnd> {
  try {
    // The node enforces the timeout. The longer local timeout only guards against an unresponsive connection.
    const limitMs = request.timeoutMs + LEADER_TIMEOUT_MS;
    const { status, body } = await access.request(endpoint, CHANGE_PATH, JSON.stringify(request), limitMs);
    if (status !== 200) return { refused: (await text(body)).trim() };
    for await (const line of lines(body)) {
      const parsed = parseChangeLine(line);
      if (parsed === null) return { broken: "sent a malformed response", arrived: true };
      if (!("progress" in parsed)) return parsed;
      onProgress(parsed.progress);
    }
    return { broken: "the response was truncated", arrived: true };
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    return { broken: error.message, arrived: error.reachedServer };
  }
}
