/** The requests of clients and operators. They enter a node through the same functions as the public API. */
import type { RuleId } from "../model/rules.js";
import {
  firstAddress,
  hasQuorum,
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

/** Records a request, and passes it to a node. A paused node handles it when it resumes. */
function submit(sandbox: Sandbox, name: string | null, title: string, why: string, body: (host: Host) => void): void {
  const instance = name === null ? null : sandbox.node(name).instance;
  sandbox.record(name, { title, why, rule: null, tone: "accent" });
  if (instance?.opened === true) return instance.clock.asNode(() => body(instance.host));
  const reason = name === null ? "There is no leader." : `‹${name}› is not running.`;
  sandbox.record(name, { title: "The request was not delivered", why: reason, rule: null, tone: "bad" });
}

function failed(sandbox: Sandbox, name: string | null, what: string, error: RaftError, rule: RuleId): void {
  const title = error.outcome === "unknown" ? `The outcome of ${what} is unknown` : sentence(`${what} failed`).slice(0, -1);
  const minority = name === null || !NEEDS_LEADER.has(error.code) ? null : explainMinority(sandbox, name);
  // What follows the cause in the message is advice on options and calls that the playground does not have.
  const cause = `The node reports: ${error.message.split(/[:;] /, 1)[0]}.`;
  const sequel = error.outcome === "unknown" ? " The request may still take effect." : "";
  sandbox.record(name, { title, why: (minority ?? cause) + sequel, rule: minority === null ? rule : "majority", tone: "bad" });
}

/** Returns null if the node can reach a majority of the voters. */
function explainMinority(sandbox: Sandbox, name: string): string | null {
  const configuration = sandbox.raftOf(name)?.configuration;
  if (configuration === undefined || configuration.voters.length === 0) return null;
  const { partition } = sandbox.wires;
  const isReachable = (other: string): boolean =>
    sandbox.node(other).instance?.clock.isPaused === false && partition.includes(other) === partition.includes(name);
  const voters = [...new Set([...configuration.voters, ...configuration.votersOutgoing])];
  const reached = voters.filter((id) => isReachable(nameOf(id)));
  if (hasQuorum(configuration, (id) => reached.includes(id))) return null;
  const where = partition.length === 0 ? "" : " on this side of the partition";
  return `There is no majority${where}, so there is no leader. Of ${voters.length} voters, ‹${name}› can reach only ${mentionsOf(reached)}.`;
}

export function write(sandbox: Sandbox, name: string, bytes = COMMAND_BYTES): Pending {
  sandbox.writes += 1;
  const value = sandbox.writes;
  const pending: Pending = { state: "pending", value };
  submit(
    sandbox,
    name,
    `A client asked ‹${name}› to write x = ${value}`,
    "Any node accepts a write, and forwards it to the leader.",
    (host) =>
      submitProposal(host, writeCommand(value, bytes), TIMEOUT_MS, (error, result) => {
        pending.state = error === null ? "done" : "failed";
        if (error !== null) return failed(sandbox, name, `the write x = ${value}`, error, "commit");
        const why = `Entry ${result?.index} is committed, and ‹${name}› has applied it.`;
        sandbox.record(name, { title: `‹${name}› acknowledged x = ${value}`, why, rule: "commit", tone: "good" });
      }),
  );
  return pending;
}

export function read(sandbox: Sandbox, name: string, consistency: "linearizable" | "stale"): Pending {
  const pending: Pending = { state: "pending", value: null };
  const isStale = consistency === "stale";
  const rule = isStale ? "staleRead" : "readIndex";
  const need = isStale
    ? "The client accepts an old value."
    : "The result must reflect every write that was acknowledged before now.";
  submit(sandbox, name, `A client asked ‹${name}› for a ${consistency} read`, need, (host) =>
    submitRead(host, consistency, TIMEOUT_MS, (error, machine) => {
      pending.state = error === null ? "done" : "failed";
      pending.value = machine?.inner.x ?? null;
      if (error !== null) return failed(sandbox, name, "the read", error, rule);
      const why = isStale
        ? `‹${name}› read its own state machine without asking anyone.`
        : `‹${name}› has applied its log up to the confirmed read index.`;
      sandbox.record(name, {
        title: `‹${name}› returned x = ${pending.value} (${consistency})`,
        why,
        rule,
        tone: isStale ? "warn" : "good",
      });
    }),
  );
  return pending;
}

export function transfer(sandbox: Sandbox, target: string): void {
  const { leader } = sandbox;
  submit(sandbox, leader, `An operator asked for ‹${target}› to lead`, "The request goes to the current leader.", (host) =>
    submitTransfer(host, target, TIMEOUT_MS, (error) => {
      if (error !== null) failed(sandbox, leader, "the transfer", error, "transfer");
    }),
  );
}

export function changeMembers(sandbox: Sandbox, add: readonly string[], remove: readonly string[]): void {
  const { leader } = sandbox;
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
  submit(
    sandbox,
    leader,
    `An operator asked to ${parts.join(", and to ")}`,
    "Membership changes go through the leader's log.",
    (host) =>
      submitChange(host, wanted, options, (error) => {
        if (error !== null) return failed(sandbox, leader, "the membership change", error, "joint");
        const why = "The final configuration is committed.";
        sandbox.record(leader, { title: "The membership change is complete", why, rule: "joint", tone: "good" });
      }),
  );
}

export function snapshot(sandbox: Sandbox, name: string): void {
  submit(sandbox, name, `An operator asked ‹${name}› for a snapshot`, "Each node takes snapshots on its own.", (host) =>
    host.running?.snapshots.takeNow((error) => {
      if (error === null) return;
      const title = sandbox.raftOf(name)?.lastApplied === 0 ? "Nothing to snapshot yet" : "The snapshot failed";
      sandbox.record(name, { title, why: sentence(error.message), rule: "snapshot", tone: "warn" });
    }),
  );
}
