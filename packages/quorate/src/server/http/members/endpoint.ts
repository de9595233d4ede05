/** The server side of protocol.ts: lists the members, and streams the progress of a membership change. */
import { type MembershipProgress, type MembershipResult, type NewMember, type NodeStatus, RaftError } from "@quorate/raft";
import { z } from "zod";
import {
  type Backend,
  idOf,
  isUnheard,
  knownAttributes,
  PEER_TLS_FLAGS,
  peerSchemeOf,
  schemeMismatch,
  shortageAfter,
} from "../../../api/index.js";
import { type CallContext, type Metadata, metadataValue } from "../../../transport/context.js";
import {
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  type StreamedBody,
  textResponse,
} from "../../../transport/http/route.js";
import {
  type ChangeLine,
  type ChangeProgress,
  type ChangeRequest,
  changeRequest,
  type MembersView,
  type WantedMemberChange,
} from "./protocol.js";

const MAX_REQUEST_BYTES = 64 * 1024;

export async function listMembers(backend: Backend): Promise<HttpResponse> {
  return jsonResponse(200, await viewOf(backend));
}

export async function changeMembers(backend: Backend, request: HttpRequest, { metadata }: CallContext): Promise<HttpResponse> {
  if (isFromWebPage(metadata))
    return textResponse(403, "web pages may not change the membership: send Content-Type application/json and no Origin header");
  const body = await request.readBody(MAX_REQUEST_BYTES);
  if (body === null) return textResponse(413, `the request body exceeds the limit of ${MAX_REQUEST_BYTES} bytes`);
  const asked = parseRequest(body);
  if (typeof asked === "string") return textResponse(400, asked);
  return { status: 200, type: "application/x-ndjson", body: changeWithProgress(backend, asked) };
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

// ---- Members ----

async function viewOf(backend: Backend): Promise<MembersView> {
  const known = await knownAttributes(backend);
  const urls = (id: bigint): string[] => [...(known.get(id)?.clientUrls ?? [])];
  const node = backend.status();
  const led = node.members.find(({ name }) => name === node.leader?.name);
  return {
    clusterId: node.clusterId.slice(0, 16),
    answeredBy: node.id,
    state: node.state,
    recovering: node.recovering,
    leader: node.leader === null ? null : { name: node.leader.name, clientUrls: led === undefined ? [] : urls(idOf(led)) },
    lastLogIndex: node.lastLogIndex,
    members: node.members.map((member) => ({
      name: member.name,
      id: idOf(member).toString(16),
      address: member.address,
      peerUrl: `${peerSchemeOf(backend.peerTls)}://${member.address}`,
      clientUrls: urls(idOf(member)),
      started: !isUnheard(member),
      voter: member.voter,
      leader: member.name === node.leader?.name,
      ...linkTo(node, member.name),
    })),
    configuration: {
      ...node.configuration,
      staged: node.configuration.staged === null ? null : copied(node.configuration.staged),
    },
  };
}

const copied = ({ promote, remove, demote }: NonNullable<NodeStatus["configuration"]["staged"]>) => ({
  promote: [...promote],
  remove: [...remove],
  demote: [...demote],
});

function linkTo(node: NodeStatus, name: string): { readonly connected: boolean; readonly matchIndex: number | null } {
  if (name === node.id) return { connected: true, matchIndex: node.role === "leader" ? node.lastLogIndex : null };
  const peer = node.peers.find((each) => each.name === name);
  return { connected: peer?.connected ?? false, matchIndex: node.role === "leader" ? (peer?.matchIndex ?? null) : null };
}

// ---- Changes ----

function changeWithProgress(backend: Backend, asked: ChangeRequest): StreamedBody {
  return async (write, signal) => {
    const say = (line: ChangeLine): void => write(`${JSON.stringify(line)}\n`);
    try {
      const objection = schemeObjection(backend, asked.change) ?? quorumObjection(backend.status(), asked.change);
      if (objection !== null) throw new RaftError("invalidArgument", objection, { outcome: "not-executed", retry: "never" });
      const { configurationIndex } = await make(backend, asked, signal, (progress) =>
        say({ progress: withSnapshots(progress, backend.status()) }),
      );
      say({ done: { configurationIndex } });
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      const { code, message, outcome, retry } = error;
      say({ error: { code, message, outcome, retry } });
    }
  };
}

function parseRequest(body: string): ChangeRequest | string {
  let value: unknown;
  try {
    value = JSON.parse(body);
  } catch {
    return "the request is not JSON";
  }
  const parsed = changeRequest.safeParse(value);
  if (parsed.success) return parsed.data;
  return `invalid request: ${z.prettifyError(parsed.error).replaceAll(/\s*\n\s*/g, " ")}`;
}

function make(
  { node: { membership } }: Backend,
  { change: wanted, timeoutMs }: ChangeRequest,
  signal: AbortSignal,
  onProgress: (progress: MembershipProgress) => void,
): Promise<MembershipResult> {
  const options = { timeoutMs, signal, onProgress };
  switch (wanted.kind) {
    case "add":
      return membership.add(wanted.members.map(asNewMember), { ...options, learner: wanted.learner });
    case "remove":
      return membership.remove(wanted.names, options);
    case "replace":
      return membership.replace({ remove: wanted.remove, add: wanted.add.map(asNewMember) }, options);
    case "promote":
      return membership.promote(wanted.names, options);
    case "demote":
      return membership.demote(wanted.names, options);
    case "cancel":
      return membership.cancel(options);
    case "wait":
      return membership.wait(options);
  }
}

function asNewMember({ name, address }: { readonly name?: string | undefined; readonly address: string }): NewMember {
  return name === undefined ? { address } : { name, address };
}

function withSnapshots(
  { waitingFor, obstacles, catchingUp, ...progress }: MembershipProgress,
  { peers }: NodeStatus,
): ChangeProgress {
  return {
    ...progress,
    waitingFor: [...waitingFor],
    obstacles: [...obstacles],
    catchingUp: catchingUp
      .filter(({ name }) => !waitingFor.includes(name))
      .map((each) => ({
        ...each,
        receivesSnapshot: peers.some(({ name, state }) => name === each.name && state === "snapshot"),
      })),
  };
}

function schemeObjection({ peerTls }: Backend, wanted: WantedMemberChange): string | null {
  const added = wanted.kind === "add" ? wanted.members : wanted.kind === "replace" ? wanted.add : [];
  const urls = added.flatMap(({ scheme, address }) => (scheme === undefined ? [] : [`${scheme}://${address}`]));
  return urls.map((url) => schemeMismatch(url, peerTls, PEER_TLS_FLAGS)).find((mismatch) => mismatch !== null) ?? null;
}

function quorumObjection(node: NodeStatus, wanted: WantedMemberChange): string | null {
  const leaving =
    wanted.kind === "remove" || wanted.kind === "demote" ? wanted.names : wanted.kind === "replace" ? wanted.remove : [];
  const coming = wanted.kind === "replace" ? wanted.add.map(({ name, address }) => name ?? address) : [];
  const shortage = shortageAfter(node, leaving, coming);
  if (shortage === null || shortage.staying.length === 0) return null;
  const { staying, up, needed } = shortage;
  return `${leaving.join(", ")} can't leave now: a quorum of the remaining voters (${staying.join(", ")}) is ${needed}, but ${node.id} is connected to ${up.length === 0 ? "none" : `only ${up.join(", ")}`}: start the others, or first remove those that are permanently down`;
}
