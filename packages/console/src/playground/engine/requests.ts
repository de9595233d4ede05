/** The requests of clients and operators. They enter a node through the same functions as the public API. */
import type { Explanation } from "../model/frame.js";
import type { RuleId } from "../model/rules.js";
import { sharesOf } from "./majorities.js";
import {
  firstAddress,
  type NodeInstance,
  type RaftError,
  submitChange,
  submitProposal,
  submitRead,
  submitTransfer,
} from "./raft.js";
import { COMMAND_BYTES, type Register, writeCommand } from "./register.js";
import type { Sandbox } from "./sandbox.js";
import { mentionsOf, nameOf, sentence } from "./words.js";

const TIMEOUT_MS = 1000;
const CHANGE_TIMEOUT_MS = 5000;
/** The errors that the lack of a leader can cause. */
const NEEDS_LEADER: ReadonlySet<RaftError["code"]> = new Set(["timeout", "notLeader", "leadershipLost"]);

/** The client's view of a request. */
export interface Pending {
  state: "pending" | "done" | "failed";
  /** The value that was written or read. */
  value: number | null;
}

type Host = NodeInstance<Register>["host"];

interface Request {
  /** The event that announces the request. */
  readonly title: string;
  readonly why: string;
  /** Names the request in a failure, such as "the read". */
  readonly what: string;
  readonly rule: RuleId;
  readonly isReadOnly?: boolean;
}

/** Ends a request. `success` is recorded unless there is an error. It is null if the node's own events show the result. */
type Respond = (error: RaftError | null, success: Explanation | null) => void;

/** Records a request, and passes it to a node. A paused node handles it when it resumes. */
function submit(sandbox: Sandbox, name: string | null, request: Request, send: (host: Host, respond: Respond) => void): void {
  const instance = name === null ? null : sandbox.node(name).instance;
  sandbox.record(name, { title: request.title, why: request.why, rule: null, tone: "accent" });
  if (name === null || instance?.opened !== true) {
    const why = name === null ? "There is no leader." : `‹${name}› is not running.`;
    return sandbox.record(name, { title: "The request was not delivered", why, rule: null, tone: "bad" });
  }
  const end = (result: Explanation | null): void => {
    if (sandbox.inFlight.delete(call) && result !== null) sandbox.record(name, result);
  };
  const call = {
    node: name,
    abandon: () => end(failure(request, request.isReadOnly !== true, `‹${name}› stopped before it responded.`)),
  };
  sandbox.inFlight.add(call);
  instance.clock.asNode(() =>
    send(instance.host, (error, success) => end(error === null ? success : explainError(sandbox, name, request, error))),
  );
}

function failure({ what, rule }: Request, mayTakeEffect: boolean, cause: string): Explanation {
  return mayTakeEffect
    ? { title: `The outcome of ${what} is unknown`, why: `${cause} The request may still take effect.`, rule, tone: "bad" }
    : { title: sentence(`${what} failed`).slice(0, -1), why: cause, rule, tone: "bad" };
}

function explainError(sandbox: Sandbox, name: string, request: Request, { code, message, outcome }: RaftError): Explanation {
  const isUnknown = outcome === "unknown";
  const minority = NEEDS_LEADER.has(code) ? explainMinority(sandbox, name) : null;
  if (minority !== null) return { ...failure(request, isUnknown, minority), rule: "majority" };
  // The message of a timeout, and what follows the cause in any other, is about options and calls that the playground lacks.
  const cause = code === "timeout" ? "The request timed out." : `The node reports: ${message.split(/[.:;] /, 1)[0]}.`;
  return failure(request, isUnknown, cause);
}

/** Returns null if the node can reach a majority of the voters. */
function explainMinority(sandbox: Sandbox, name: string): string | null {
  const { leader, wires } = sandbox;
  const isReachable = (other: string): boolean =>
    sandbox.node(other).instance?.clock.isPaused === false && !wires.separates(name, other);
  // The node's own configuration may be outdated.
  const configuration = sandbox.raftOf(leader !== null && isReachable(leader) ? leader : name)?.configuration;
  if (configuration === undefined || configuration.voters.length === 0) return null;
  const shares = sharesOf(configuration, (id) => sandbox.raftOf(nameOf(id))?.id === id && isReachable(nameOf(id)));
  const short = shares.find(({ isMajority }) => !isMajority);
  if (short === undefined) return null;
  const where = wires.partition.length === 0 ? "" : " on this side of the partition";
  const reached = short.ids.length === 0 ? "none" : `only ${mentionsOf(short.ids)}`;
  return `There is no majority${where}, so there is no leader. Of ${short.size} ${short.label}, ‹${name}› can reach ${reached}.`;
}

export function write(sandbox: Sandbox, name: string, bytes = COMMAND_BYTES): Pending {
  sandbox.writes += 1;
  const value = sandbox.writes;
  const pending: Pending = { state: "pending", value };
  const request: Request = {
    title: `A client asked ‹${name}› to write x = ${value}`,
    why: "Any node accepts a write, and forwards it to the leader.",
    what: `the write x = ${value}`,
    rule: "commit",
  };
  submit(sandbox, name, request, (host, respond) =>
    submitProposal(host, writeCommand(value, bytes), TIMEOUT_MS, (error, result) => {
      pending.state = error === null ? "done" : "failed";
      const why = `Entry ${result?.index} is committed, and ‹${name}› has applied it.`;
      respond(error, { title: `‹${name}› acknowledged x = ${value}`, why, rule: "commit", tone: "good" });
    }),
  );
  return pending;
}

export function read(sandbox: Sandbox, name: string, consistency: "linearizable" | "stale"): Pending {
  const pending: Pending = { state: "pending", value: null };
  const isStale = consistency === "stale";
  const request: Request = {
    title: `A client asked ‹${name}› for a ${consistency} read`,
    why: isStale ? "The client accepts an old value." : "The result must reflect every write that was acknowledged before now.",
    what: "the read",
    rule: isStale ? "staleRead" : "readIndex",
    isReadOnly: true,
  };
  submit(sandbox, name, request, (host, respond) =>
    submitRead(host, consistency, TIMEOUT_MS, (error, machine) => {
      pending.state = error === null ? "done" : "failed";
      pending.value = machine?.inner.x ?? null;
      respond(error, {
        title: `‹${name}› returned x = ${pending.value} (${consistency})`,
        why: isStale
          ? `‹${name}› read its own state machine without asking anyone.`
          : `‹${name}› has applied its log up to the confirmed read index.`,
        rule: request.rule,
        tone: isStale ? "warn" : "good",
      });
    }),
  );
  return pending;
}

export function transfer(sandbox: Sandbox, target: string): void {
  const request: Request = {
    title: `An operator asked for ‹${target}› to lead`,
    why: "The request goes to the current leader.",
    what: "the transfer",
    rule: "transfer",
  };
  submit(sandbox, sandbox.leader, request, (host, respond) =>
    submitTransfer(host, target, TIMEOUT_MS, (error) => respond(error, null)),
  );
}

export function changeMembers(sandbox: Sandbox, add: readonly string[], remove: readonly string[]): void {
  for (const name of add) {
    const node = sandbox.node(name);
    node.keptDown = false;
    sandbox.present.add(name);
    sandbox.cluster.start(node);
  }
  const parts = [
    ...(add.length > 0 ? [`add ${mentionsOf(add)}`] : []),
    ...(remove.length > 0 ? [`remove ${mentionsOf(remove)}`] : []),
  ];
  const wanted = { kind: "members", add: add.map((name) => ({ name, address: firstAddress(name) })), remove } as const;
  const options = { expectedIndex: null, timeoutMs: CHANGE_TIMEOUT_MS, onProgress: null, untilCommitted: false, force: true };
  const request: Request = {
    title: `An operator asked to ${parts.join(", and to ")}`,
    why: "Membership changes go through the leader's log.",
    what: "the membership change",
    rule: "joint",
  };
  const why = "The final configuration is committed.";
  submit(sandbox, sandbox.leader, request, (host, respond) =>
    submitChange(host, wanted, options, (error) =>
      respond(error, { title: "The membership change is complete", why, rule: "joint", tone: "good" }),
    ),
  );
}

export function snapshot(sandbox: Sandbox, name: string): void {
  const request: Request = {
    title: `An operator asked ‹${name}› for a snapshot`,
    why: "Each node takes snapshots on its own.",
    what: "the snapshot",
    rule: "snapshot",
  };
  submit(sandbox, name, request, ({ running }, respond) => {
    const skipped = (title: string, why: string): void => respond(null, { title, why, rule: "snapshot", tone: "warn" });
    const { lastApplied = 0, snapshot: existing } = running?.raft ?? {};
    if (running === null || lastApplied === 0)
      return skipped("Nothing to snapshot yet", "This node has not applied any entry yet, so it has no state to snapshot.");
    if (lastApplied === existing?.lastIncludedIndex)
      return skipped(`‹${name}› already has a snapshot at index ${lastApplied}`, "It has not applied any entry since then.");
    running.snapshots.takeNow((error) =>
      error === null ? respond(null, null) : skipped("The snapshot failed", sentence(error.message)),
    );
  });
}
