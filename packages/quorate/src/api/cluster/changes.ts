/**
 * The methods of etcdserverpb.Cluster that change membership: MemberAdd, MemberRemove, MemberUpdate and MemberPromote.
 *
 * Internally, every change of voters uses joint consensus, and a new voter is a learner until it has caught up. etcd's clients
 * see neither. MemberAdd responds as soon as the change is accepted, because the new member is only started afterwards.
 *
 * Source: etcd's server/etcdserver/server.go and api/v3rpc, for the checks and their error messages.
 */

import type { MemberStatus, NodeStatus } from "@quorate/raft";
import { parseAddress } from "@quorate/raft/internal";
import { RaftError } from "@quorate/raft/runtime";
import type {
  MemberAddRequest,
  MemberPromoteRequest,
  MemberRemoveRequest,
  MemberUpdateRequest,
} from "../../protocol/gen/cluster_pb.js";
import type { CallContext } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { timeoutOf } from "../store-access.js";
import { idOf, isUnheard } from "./ids.js";
import { isPermanentLearner } from "./members.js";
import { PEER_TLS_FLAGS, schemeMismatch } from "./peer-url.js";
import { shortageAfter } from "./safety.js";

/** The share of a promotion's timeout in which the learner must catch up. The rest is reserved for canceling the change. */
const PROMOTION_SHARE = 0.6;
/** The number of attempts when a concurrent change interferes. */
const ATTEMPTS = 3;

/** A change that was not made. Its message is etcd's, which clients compare, so the cause and the remedy are separate. */
export class ChangeRefusal extends GrpcError {
  readonly explanation: string;

  constructor(code: number, etcdText: string, explanation: string) {
    super(code, `etcdserver: ${etcdText}`);
    this.explanation = explanation;
  }
}

const refusal = (code: number, text: string): GrpcError => new GrpcError(code, `etcdserver: ${text}`);
const badUrls = (why: string): GrpcError => new ChangeRefusal(GrpcCode.INVALID_ARGUMENT, "given member URLs are invalid", why);
const notFound = (): GrpcError =>
  new ChangeRefusal(GrpcCode.NOT_FOUND, "member not found", "the member has already been removed");
const urlTaken = (address: string): GrpcError =>
  new ChangeRefusal(
    GrpcCode.FAILED_PRECONDITION,
    "Peer URLs already exists",
    `a member already has the address ${address}: choose another address, or remove that member first`,
  );
const notLearner = (): GrpcError => refusal(GrpcCode.FAILED_PRECONDITION, "can only promote a learner member");
const notInSync = (): GrpcError =>
  refusal(GrpcCode.FAILED_PRECONDITION, "can only promote a learner member which is in sync with leader");
const notEnoughStarted = (why: string): GrpcError =>
  new ChangeRefusal(GrpcCode.FAILED_PRECONDITION, "re-configuration failed due to not enough started members", why);
const unhealthy = (why: string): GrpcError => new ChangeRefusal(GrpcCode.UNAVAILABLE, "unhealthy cluster", why);
const lastVoter = (): GrpcError => notEnoughStarted("the last voter cannot be removed: add another voter first");

/** One call: its node, and the remaining time. */
export class Call {
  readonly backend: Backend;
  readonly warn: (message: string) => void;
  readonly #ends: number;

  constructor(backend: Backend, context: CallContext, warn: (message: string) => void) {
    this.warn = warn;
    this.backend = backend;
    this.#ends = performance.now() + timeoutOf(context);
  }

  get leftMs(): number {
    return Math.max(1, this.#ends - performance.now());
  }

  get membership(): Backend["node"]["membership"] {
    return this.backend.node.membership;
  }

  /** etcd's error says nothing about the cause, so the log does. */
  unstable(): GrpcError {
    const cause = "too few voters have been connected for 5 s (--strict-reconfig-check)";
    this.warn(`a member change was rejected, because ${cause}`);
    return unhealthy(`${cause}: restart or remove the voters that are down, and try again`);
  }

  /** The members, including all changes made before the call began. */
  async readStatus(): Promise<NodeStatus> {
    await this.backend.node.read(() => null, { timeoutMs: this.leftMs });
    return this.backend.status();
  }
}

export async function add(call: Call, { peerURLs, isLearner }: MemberAddRequest): Promise<MemberStatus> {
  const address = addressOf(call, peerURLs);
  await attempts(async () => {
    const node = await call.readStatus();
    const { members, configuration } = node;
    if (members.some((member) => member.address === address)) throw urlTaken(address);
    if (call.backend.behavior.strictCheck?.allowsAdding(node) === false) throw call.unstable();
    const options = { expectedIndex: configuration.index, timeoutMs: call.leftMs, waitFor: "committed" } as const;
    await call.membership.add({ address }, { ...options, learner: isLearner, force: call.backend.behavior.forcesChanges });
  });
  const added = call.backend.status().members.find((member) => member.address === address);
  // The member was removed again in the meantime.
  if (added === undefined) throw notFound();
  return added;
}

export async function remove(call: Call, { ID: id }: MemberRemoveRequest): Promise<void> {
  const node = await call.readStatus();
  const { name } = memberOf(node, id);
  mayRemove(node, name);
  if (call.backend.behavior.strictCheck?.allowsRemoving(node, name) === false) throw call.unstable();
  const { staged } = node.configuration;
  // If the only pending change is this member's promotion, cancel that first.
  if (staged?.promote.join() === name && staged.remove.length + staged.demote.length === 0)
    await call.membership.cancel({ expectedIndex: node.configuration.index, timeoutMs: call.leftMs });
  await call.membership.remove(name, { timeoutMs: call.leftMs });
}

export async function update(call: Call, { ID: id, peerURLs }: MemberUpdateRequest): Promise<void> {
  const address = addressOf(call, peerURLs);
  const node = await call.readStatus();
  const member = memberOf(node, id);
  if (member.address === address) return;
  if (node.members.some((other) => other.address === address)) throw urlTaken(address);
  if (isUnheard(member) && member.name === member.address)
    throw refusal(
      GrpcCode.FAILED_PRECONDITION,
      "a member that has not started is identified only by its address: remove it, and add it with the new address",
    );
  await call.membership.readdress(member.name, address, { timeoutMs: call.leftMs, waitFor: "committed" });
}

export async function promote(call: Call, { ID: id }: MemberPromoteRequest): Promise<void> {
  const node = await call.readStatus();
  const member = memberOf(node, id);
  if (!isPermanentLearner(node, member)) throw notLearner();
  if (isUnheard(member)) throw notInSync();
  try {
    await call.membership.promote(member.name, {
      timeoutMs: call.leftMs * PROMOTION_SHARE,
      force: call.backend.behavior.forcesChanges,
    });
  } catch (error) {
    if (!(error instanceof RaftError) || error.code !== "timeout") throw error;
    await takeBack(call);
  }
}

/**
 * Cancels the promotion of a learner that did not catch up. Throws etcd's error for that, unless the promotion committed
 * meanwhile.
 */
async function takeBack(call: Call): Promise<void> {
  try {
    await call.membership.cancel({ timeoutMs: call.leftMs });
  } catch (error) {
    if (!(error instanceof RaftError) || (error.code !== "nothingToDo" && error.code !== "changePending")) throw error;
    await call.membership.wait({ timeoutMs: call.leftMs });
    return;
  }
  throw notInSync();
}

async function attempts(attempt: () => Promise<void>): Promise<void> {
  for (let left = ATTEMPTS; ; left -= 1) {
    try {
      return await attempt();
    } catch (error) {
      if (left <= 1 || !(error instanceof RaftError) || error.code !== "configurationMoved") throw error;
    }
  }
}

function memberOf(node: NodeStatus, id: bigint): MemberStatus {
  const member = node.members.find((each) => idOf(each) === id);
  if (member === undefined) throw notFound();
  return member;
}

/**
 * Returns the host:port of the only peer URL. etcd accepts several URLs and this server does not, but it rejects them with etcd's
 * message for invalid URLs, because clients compare messages.
 */
function addressOf({ backend, warn }: Call, peerUrls: readonly string[]): string {
  const [text = "", ...more] = peerUrls;
  // No host name has a comma or an equals sign. Those come from a pasted list of members, such as d=10.0.0.4:2380.
  const address = /^https?:\/\/([^/?#@,=]+)$/.exec(text)?.[1] ?? "";
  if (more.length > 0 || parseAddress(address) === null)
    throw badUrls(`the peer address is "${text.replace(/^https?:\/\//, "")}": write a host and a port, such as 10.0.0.4:2380`);
  const mismatch = schemeMismatch(text, backend.peerTls, PEER_TLS_FLAGS);
  if (mismatch === null) return address;
  // Without TLS, https:// would promise encryption that does not happen. With TLS, http:// is harmless, and scripts that were
  // written for earlier versions depend on it.
  const isRejected = backend.peerTls === undefined;
  warn(`a peer URL was ${isRejected ? "rejected" : "accepted, and TLS is used anyway"}: ${mismatch}`);
  if (isRejected) throw badUrls(mismatch);
  return address;
}

function mayRemove(node: NodeStatus, name: string): void {
  const shortage = shortageAfter(node, [name]);
  if (shortage === null) return;
  const { staying, up, needed } = shortage;
  if (staying.length === 0) throw lastVoter();
  const down = staying.filter((each) => !up.includes(each)).join(", ");
  throw unhealthy(
    `without ${name}, only ${up.length} of ${staying.length} voters would be up, and a quorum needs ${needed}: first restart or remove ${down}`,
  );
}

/** Translates the errors for which etcd has a message specific to membership changes. */
export function changeError(error: unknown, backendNow: () => Backend): unknown {
  if (!(error instanceof RaftError)) return error;
  if (error.option === "join") return refusal(GrpcCode.FAILED_PRECONDITION, error.message);
  switch (error.code) {
    case "changePending": {
      const { members, configuration } = backendNow().status();
      const waited = configuration.staged?.promote ?? [];
      const absent = members.find((member) => isUnheard(member) && waited.includes(member.name));
      return absent === undefined
        ? unhealthy("another membership change is in progress: try again when it is complete")
        : notEnoughStarted(`an earlier change is still waiting for ${absent.address}: start that member, or remove it`);
    }
    case "termNotCommitted":
    case "transferring":
    case "votersNotReady":
      return unhealthy(error.message);
    case "noVoterLeft":
      return lastVoter();
    default:
      return error;
  }
}
