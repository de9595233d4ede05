/** Reads and transactions are linearizable. */
import { bugsIn, type Mutant } from "../mutant.js";

export const READS: readonly Mutant[] = [
  // A ReadIndex read sees every write that completed before the read started.
  ...bugsIn("packages/raft/src/core/reads/read-index.ts", "core/reads", [
    {
      id: "RD01",
      title: "a leader assigns a read index before it has committed an entry in its term",
      find: "if (leadership === null || state.commitIndex < leadership.firstIndexOfTerm) return;",
      replace: "if (leadership === null) return;",
    },
    {
      id: "RD02",
      title: "a read is served before a quorum has acknowledged its heartbeat round",
      find: "if (read.round === null || read.round > confirmed) break;",
      replace: "if (read.round === null || read.round > Math.max(confirmed, state.readRound)) break;",
    },
    {
      id: "RD03",
      title: "a read is confirmed by a heartbeat round that started before the read arrived",
      find: "read.round = state.readRound + 1;",
      replace: "read.round = Math.max(1, state.readRound);",
    },
    {
      id: "RD09",
      title: "a follower uses its own commit index as the read index instead of asking the leader",
      find: `  state.forwardedReads.add(id);
`,
      replace: `  if (state.commitIndex > 0) {
    state.output.readsReady.push({ id, index: state.commitIndex });
    return "accepted";
  }
  state.forwardedReads.add(id);
`,
    },
    {
      id: "MB07",
      title: "a read in a joint configuration is confirmed by the new voters alone",
      find: "const confirmed = quorumValue(configurationOf(state), (id) =>",
      replace: "const confirmed = quorumValue({ ...configurationOf(state), votersOutgoing: [] }, (id) =>",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/reads", [
    {
      id: "RD04",
      title: "a response to any heartbeat counts as an acknowledgement of the latest read round",
      find: "progress.ackedRound = Math.max(progress.ackedRound, message.readRound);",
      replace: "progress.ackedRound = state.readRound;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/reads.ts", "runtime/reads", [
    {
      id: "RD05",
      title: "a read is served before its read index is applied",
      find: "this.#waiting.push({ index, reads: reads.splice(0) });",
      replace: "this.#waiting.push({ index: Math.min(index, 0), reads: reads.splice(0) });",
    },
    {
      id: "RD06",
      title: "a read is served one entry before its read index is applied",
      find: "each.index <= index ||",
      replace: "each.index <= index + 1 ||",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "FL21",
      title: "a read joins a ReadIndex request that was already sent",
      find: "if (each === id) break;",
      replace: "if (each < 0) break;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/routing/local-replicas.ts", "sim/groups/routed-hosts", [
    {
      id: "RT07",
      title: "a routed query reads the replica's current state",
      find: "seen?.index ?? null",
      replace: "seen?.index ?? 0",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/objects/object-finder.ts", "sim/groups/random-objects", [
    {
      id: "OB02",
      title: "an object counts as missing because a stale list lacks it",
      find: "ifMissing === null ? listOf(started(root)) : yield* requestList(call, root);",
      replace: "listOf(started(root));",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/host/tenants", [
    {
      id: "QU04",
      title: "a host without a replica serves its empty or frozen state",
      find: "if (needsNoEntry && node.isNonMember)",
      replace: "if (needsNoEntry && !isStale && node.isNonMember)",
    },
  ]),

  // A leader serves a lease read only while no other leader can be elected.
  ...bugsIn("packages/raft/src/core/reads/lease.ts", "core/lease", [
    {
      id: "LE01",
      title: "a leader lease starts when the responses arrive, not when the heartbeat round was sent",
      find: "progress.leaseFrom = acked.sentAt;",
      replace: "progress.leaseFrom = state.now;",
    },
    {
      id: "LE09",
      title: "a leader serves lease reads after its lease has expired",
      find: '  return state.now < leaseEnd(state) ? null : "expired";',
      replace: '  return leaseEnd(state) > 0 ? null : "expired";',
    },
    {
      id: "LE13",
      title: "a follower's promise not to vote lasts only half an election timeout, less than the leader lease",
      find: "until: state.now + state.options.electionTimeoutMicros }",
      replace: "until: state.now + Math.floor(state.options.electionTimeoutMicros / 2) }",
      caughtBy: { file: "core/lease-promise" },
    },
    {
      id: "LE22",
      title: "a single follower's response grants a leader lease, without a quorum",
      find: "    id === state.id ? state.now : (leadership.progress.get(id)?.leaseFrom ?? Number.NEGATIVE_INFINITY),",
      replace:
        "    id === state.id ? state.now : Math.max(...[...leadership.progress.values()].map((progress) => progress.leaseFrom)),",
    },
    {
      id: "LE24",
      title: "an uncommitted entry that disables leases lets a restarted follower vote without waiting for them to expire",
      find: "possibleConfigurations(state).some(({ configuration }) => configuration.leases);",
      replace: `possibleConfigurations(state)
    .slice(-1)
    .some(({ configuration }) => configuration.leases);`,
      caughtBy: { file: "core/lease-promise" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/role.ts", "core/lease-promise", [
    {
      id: "LE06",
      title: "a follower forgets its lease promise when the term changes",
      find: `    state.leaderHeardAt = null;
    setLeader(state, null);
`,
      replace: `    state.leaderHeardAt = null;
    state.leasePromise = null;
    setLeader(state, null);
`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/lease", [
    {
      id: "LE10",
      title: "a lease read does not check the lease again after it has read the state",
      find: "result === null || node.running?.driver.leaseHolds() === true",
      replace: "result === null || node.running !== null",
    },
  ]),

  // A read sees one state, and an update never overwrites a concurrent one.
  ...bugsIn("packages/raft/src/runtime/group/driver.ts", "runtime/apply-in-steps", [
    {
      id: "RD18",
      title: "a linearizable read sees a partially applied command",
      find: "    if (!this.#parts.runner.isBusy) this.#parts.reads.applied(this.#raft.lastApplied);",
      replace: "    this.#parts.reads.applied(this.#raft.lastApplied);",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/range-stream.ts", "server/range-stream", [
    {
      id: "GW06",
      title: "a RangeStream returns writes made after its revision",
      find: "request.revision : header.revision",
      replace: "request.revision : header.revision + 1",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/transaction.ts", "client/transaction-model", [
    {
      id: "CF01",
      title: "a transaction's get misses its own write",
      find: "own === undefined ? await this.#getStored(bytes) : afterWrite(own)",
      replace: "await this.#getStored(bytes)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/counter.ts", "client/counter", [
    {
      id: "CX28",
      title: "an increment overwrites a concurrent one",
      find: "const compare = [isAtRevision(key, current?.modRevision ?? 0)];",
      replace: "const compare: never[] = [];",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/console/actions.ts", "server/console/data", [
    {
      id: "WC04",
      title: "an edit overwrites a concurrent write",
      find: "compare: [isAtRevision(key, modRevision)]",
      replace: "compare: [isAtRevision(key, modRevision)].slice(1)",
    },
  ]),

  // A client uses one cluster, its writes keep their order, and revisions are never reused.
  ...bugsIn("packages/quorate/src/client/transport/http2/remote-channel.ts", "client/cluster-check", [
    {
      id: "CP06",
      title: "calls go to a member of another cluster",
      find: "this.#check?.admits(endpoint) ?? true",
      replace: "endpoint.isConnected",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/calls.ts", "client/cluster-check", [
    {
      id: "CP07",
      title: "new calls continue while two clusters have a leader",
      find: "conflict !== null && !isRelease",
      replace: "conflict !== null && isRelease",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/transport/http2/uploads.ts", "client/upload-order", [
    {
      id: "UP01",
      title: "a large write ends before an earlier one",
      find: "Math.min(maxBytes, length - 1)",
      replace: "maxBytes",
    },
    {
      id: "SO08",
      title: "a small write overtakes an earlier large one",
      find: "(!isOrdered || this.#queue.size === 0)",
      replace: "this.#queue.size >= 0",
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/offline/revision-bump.ts", "cli/revision-bump", [
    {
      id: "OF32",
      title: "a second restore of a backup reuses the revisions of the first",
      find: "const to = Date.now() * 1000;",
      replace: "const to = from + 1e9;",
    },
  ]),
];
