/** Leadership transfer (dissertation 3.10), leader leases (6.4.1), and the detection of a leader's exit. */
import { bugsIn, type Mutant } from "../mutant.js";

export const LEADERSHIP: readonly Mutant[] = [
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
      id: "LE11",
      title: "a leader lease counts responses from followers that would forget their promise after a restart",
      find: "  if (leadership === null || !usesLeases(state) || progress.matchIndex < leasesSince(state, progress.id)) return;",
      replace:
        "  if (leadership === null || !usesLeases(state) || progress.matchIndex < Math.min(0, leasesSince(state, progress.id))) return;",
    },
    {
      id: "LE13",
      title: "a follower's promise not to vote lasts only half an election timeout, less than the leader lease",
      find: "until: state.now + state.options.electionTimeoutMicros }",
      replace: "until: state.now + Math.floor(state.options.electionTimeoutMicros / 2) }",
      caughtBy: { file: "core/lease-promise" },
    },
    {
      id: "LE18",
      title: "a response to an older heartbeat round extends the lease as if it were for the newest",
      find: "leadership.leaseRounds.findLast((each) => each.round <= round)",
      replace: "leadership.leaseRounds.findLast((each) => each.round <= round + MAX_ROUNDS)",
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
      replace: "possibleConfigurations(state)\n    .slice(-1)\n    .some(({ configuration }) => configuration.leases);",
      caughtBy: { file: "core/lease-promise" },
    },
    {
      id: "LE29",
      title: "responses from before leases were disabled count toward a lease once they are enabled again",
      find: "  for (const each of progress.values()) each.leaseFrom = Number.NEGATIVE_INFINITY;\n",
      replace: "  if (progress.size === 0) leaseRounds.length = 0;\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/transfer.ts", "core/lease", [
    {
      id: "LE03",
      title: "a leader serves lease reads after it has sent TimeoutNow",
      find: "  leadership.leasesEnded = true;\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/lease-promise", [
    {
      id: "LE05",
      title: "a follower breaks its lease promise for a candidate in its current term",
      find: "leadershipTransfer ? null : boundByLease(state, candidate)",
      replace: "null",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/role.ts", "core/lease-promise", [
    {
      id: "LE06",
      title: "a follower forgets its lease promise when the term changes",
      find: "    state.leaderHeardAt = null;\n    setLeader(state, null);\n",
      replace: "    state.leaderHeardAt = null;\n    state.leasePromise = null;\n    setLeader(state, null);\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/leader-gone.ts", "core/lease-promise", [
    {
      id: "LE07",
      title: "a follower drops its lease promise when the leader refuses a connection",
      find: "  const held = boundByLease(state, state.id) !== null;",
      replace: `  state.leasePromise = null as typeof state.leasePromise;
  const held = boundByLease(state, state.id) !== null;`,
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
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/lease", [
    {
      id: "LE12",
      title: "heartbeats do not say that the leader uses leases",
      find: "  const leases = usesLeases(state);",
      replace: "  const leases = usesLeases(state) && state.commitIndex === 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/cluster-id.ts", "runtime/lease", [
    {
      id: "LE19",
      title: "initial members that disagree on whether leases are enabled bootstrap a cluster",
      find: "  if (leaseMs > 0) for",
      replace: '  if (leaseMs > 0 && token === "leases") for',
    },
    {
      id: "LE27",
      title: "initial members with different lease durations bootstrap a cluster",
      find: "[0xffff, leaseMs & 0xffff, leaseMs >> 16]",
      replace: "[0xffff, 0]",
      caughtBy: { file: "runtime/cluster-id" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/peers.ts", "runtime/host/other-names", [
    {
      id: "LE20",
      title: "a repeated handshake from the same process is mistaken for a restart",
      find: "known?.member === member && boot <= known.boot) return false;",
      replace: "known?.member === member && boot < known.boot) return false;",
    },
    {
      id: "LE28",
      title: "a peer's restart while it was not a member is detected once it leads, and cancels the promise to its lease",
      find: "this.#boots.delete(name); return false;",
      replace: "return false;",
      caughtBy: { file: "runtime/members", test: "a restart between a peer's removal and its return" },
    },
  ]),
];
