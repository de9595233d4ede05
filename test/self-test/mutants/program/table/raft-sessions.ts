/** Sessions (dissertation section 6.3): the session table, the timestamps in the log, and the client's side. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SESSIONS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/session-table/table.ts", "runtime/group/sessions/table-golden", [
    {
      id: "SE01",
      title: "a retried command is executed again",
      find: "const before = executed.get(sequence);\n    if (before",
      replace: "const before = sequence === 0 ? executed.get(sequence) : undefined;\n    if (before",
      caughtBy: { file: "runtime/group/sessions/out-of-order" },
    },
    {
      id: "SE02",
      title: "a duplicate command is detected only within the same term",
      find: "    if (before !== undefined) {",
      replace: "    if (before !== undefined && before.term === term) {",
    },
    {
      id: "SE04",
      title: "cluster time goes backwards when an entry has a lower timestamp",
      find: "this.time = Math.max(this.time, Math.min(this.termBegan + ledFor, Number.MAX_SAFE_INTEGER));",
      replace: "this.time = Math.min(this.termBegan + ledFor, Number.MAX_SAFE_INTEGER);",
      caughtBy: { file: "runtime/group/sessions/out-of-order" },
    },
    {
      id: "SE08",
      title: "a request for an unknown session opens a new session instead of failing as expired",
      find: 'if (session === undefined) return replyStep({ type: "expired" });',
      replace: `if (session === undefined)
      return this.#open(request.session, { expireAfter: 60_000_000, maxSessions: 1000, maxRequests: 64, maxResultBytes: 65_536 });`,
    },
    {
      id: "SE09",
      title: "a result is cached under the client's lowest pending sequence number instead of its own",
      find: "    executed.set(sequence, now);",
      replace: "    executed.set(lowestWaiting, now);",
      caughtBy: { file: "runtime/group/sessions/out-of-order" },
    },
    {
      id: "SE10",
      title: "a cached result is evicted while the client is still waiting for it",
      find: "  session.lowestWaiting = lowestWaiting;",
      replace: "  drop(lowestWaiting);\n  session.lowestWaiting = lowestWaiting;",
      caughtBy: { file: "runtime/group/sessions/out-of-order" },
    },
    {
      id: "SE11",
      title: "a duplicate that arrives after the client has acknowledged its result is executed again",
      find: "    if (sequence < session.lowestWaiting) {",
      replace: "    if (sequence < session.lowestWaiting - 64) {",
    },
    {
      id: "SE14",
      title: "evicted results still count toward a session's size limit",
      find: "session.keptBytes -= result?.length ?? 0;",
      replace: "session.keptBytes -= Math.min(result?.length ?? 0, 1);",
    },
    {
      id: "SE21",
      title: "which results a session caches depends on the boundaries of apply batches",
      find: "    const freed = forget(session, lowestWaiting);",
      replace: "    const freed = forget(session, lowestWaiting);\n    release(session, freed.splice(0));",
    },
    {
      id: "SE23",
      title: "no session expires until the latest expiry time of all sessions",
      find: "this.#earliestExpiry = Math.min(this.#earliestExpiry, time);",
      replace: "this.#earliestExpiry = Math.max(time, this.#earliestExpiry % Number.MAX_SAFE_INTEGER);",
    },
    {
      id: "SE28",
      title: "a session expires one microsecond late",
      find: "if (this.time <= expiryOf(session)) continue;",
      replace: "if (this.time <= expiryOf(session) + 1) continue;",
      caughtBy: { file: "runtime/group/sessions/table-random" },
    },
    {
      id: "SE30",
      title: "a session caches a result without copying it, so the caller can modify the cached bytes",
      find: "now.result = new Uint8Array(result);",
      replace: "now.result = result;",
      caughtBy: { file: "runtime/group/sessions/client-session" },
    },
    {
      id: "SE31",
      title: "a command that arrives after a later command of its session is treated as already executed",
      find: "    const now = new Executed(index, term);",
      replace:
        '    if ([...executed.keys()].some((later) => later > sequence)) return replyStep({ type: "resultNotKept", index });\n    const now = new Executed(index, term);',
      caughtBy: { file: "runtime/group/sessions/out-of-order" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/machine-runner.ts", "runtime/group/sessions/out-of-order", [
    {
      id: "SE05",
      title: "a snapshot leaves out the session table",
      find: "const sessions = freezeSessions(this.#sessions);",
      replace: "const sessions = freezeSessions(new SessionTable());",
    },
    {
      id: "SE07",
      title: "installing a snapshot restores the state machine but not the session table",
      find: "    this.#sessions = sessions;\n    this.resetCounters();",
      replace: "    this.resetCounters();",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/session-table/table-codec.ts", "runtime/group/sessions/table-golden", [
    {
      id: "SE06",
      title: "a snapshot leaves out the cluster time",
      find: "clusterTime.write(head, table);",
      replace: "clusterTime.write(head, { ...table, time: 0 });",
    },
    {
      id: "SE24",
      title: "sessions from a snapshot never expire",
      find: "    this.table.updateNextExpiry();\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/cluster-time.ts", "core/cluster-time", [
    {
      id: "SE16",
      title: "a leader stamps entries with its clock's time instead of the time since its election",
      find: "writer.u64(state.now - leadership.since);",
      replace: "writer.u64(state.now + 0 * leadership.since);",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log-append.ts", "core/cluster-time", [
    {
      id: "SE17",
      title: "a session request that a follower forwards is appended as a plain command, without a timestamp",
      find: "proposeCommands(state, request.commands, request.entryType)",
      replace: "proposeCommands(state, request.commands)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/sessions/retry-until-known.ts", "runtime/group/sessions/client-session", [
    {
      id: "SE18",
      title: "a client treats an attempt with an unknown outcome as not executed",
      find: 'if (error.outcome !== "not-executed") this.#inDoubt = true;',
      replace: 'if (error.outcome === "executed") this.#inDoubt = true;',
    },
    {
      id: "SE20",
      title: "a retry gets a new sequence number",
      find: "    timer.startAt(again, retry);",
      replace: `    if (this.#request instanceof Uint8Array && this.#request[0] === 2) this.#request[9] = ((this.#request[9] ?? 0) + 1) & 255;
    timer.startAt(again, retry);`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/sessions/client-session.ts", "runtime/group/sessions/client-session", [
    {
      id: "SE19",
      title: "a command whose session expired between two attempts is reported as not executed",
      find: "errorOf(reply, this.id, inDoubt)",
      replace: "errorOf(reply, this.id, inDoubt && !inDoubt)",
    },
    {
      id: "SE29",
      title: "a resumed session reports a command as not executed although its previous client may have executed it",
      find: "this.#inDoubtBelow = resumedAt === null ? 0 : resumedAt + maxRequests;",
      replace: "this.#inDoubtBelow = resumedAt === null ? 0 : 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-body.ts", "runtime/log/snapshot-store", [
    {
      id: "SE22",
      title: "the checksum misses a bit flip that turns a state machine chunk into a session table chunk",
      find: '  return part === "sessions" ? ~checksum >>> 0 : checksum;',
      replace: '  return part === "sessions" ? checksum : checksum;',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/proposals/lanes.ts", "runtime/proposals", [
    {
      id: "SE26",
      title: "commands and session requests are proposed in one batch, with the entry type of the first",
      find: " || proposal.entryType !== entryType) continue;",
      replace: " || (taken.length < 0 && proposal.entryType !== entryType)) continue;",
    },
  ]),
];
