/** Leadership transfer (dissertation 3.10), leader leases (6.4.1), and the detection of a leader's exit. */
import { bugsIn, type Mutant } from "../mutant.js";

export const LEADERSHIP: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "core/transfer", [
    {
      id: "LT06",
      title: "anybody can make a member campaign",
      find: '  if (state.leaderId !== from) return ignore(state, from, message, "notExpected");\n',
      replace: "",
    },
    {
      id: "LT07",
      title: "a member without a vote campaigns when it is told to",
      find: '  if (!isVoter(configurationOf(state), state.id)) return ignore(state, from, message, "notVoter");\n',
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/reads/lease.ts", "core/lease", [
    {
      id: "LE01",
      title: "a lease runs from when the answers came, not from when the round was sent",
      find: "progress.leaseFrom = acked.sentAt;",
      replace: "progress.leaseFrom = state.now;",
    },
    {
      id: "LE02",
      title: "a lease is not shortened by the bound on the drift of clocks",
      find: "(electionTimeoutMicros * (1000 - clockDriftPerMille)) / (1000 + clockDriftPerMille)",
      replace: "(electionTimeoutMicros * (1000 + clockDriftPerMille)) / (1000 + clockDriftPerMille)",
    },
    {
      id: "LE04",
      title: "a new leader answers from a lease before an entry of its term is committed",
      find: '  if (state.commitIndex < leadership.firstIndexOfTerm) return "nothingCommitted";\n',
      replace: "",
    },
    {
      id: "LE09",
      title: "whoever leads answers from a lease, however long ago it heard from a quorum",
      find: '  return state.now < leaseEnd(state) ? null : "expired";',
      replace: '  return leaseEnd(state) > 0 ? null : "expired";',
    },
    {
      id: "LE11",
      title: "answers count for a lease from followers that would forget their promise in a restart",
      find: "  if (leadership === null || !usesLeases(state) || progress.matchIndex < leasesSince(state, progress.id)) return;",
      replace:
        "  if (leadership === null || !usesLeases(state) || progress.matchIndex < Math.min(0, leasesSince(state, progress.id))) return;",
    },
    {
      id: "LE13",
      title: "a promise to a lease is for half as long as the lease",
      find: "until: state.now + state.options.electionTimeoutMicros }",
      replace: "until: state.now + Math.floor(state.options.electionTimeoutMicros / 2) }",
      caughtBy: { file: "core/lease-promise" },
    },
    {
      id: "LE14",
      title: "a restart ends what was promised to a lease",
      find: '  if (state.now < state.silentUntil) return "justStarted";\n',
      replace: "",
      caughtBy: { file: "core/lease-promise" },
    },
    {
      id: "LE18",
      title: "an answer to an older round counts for the newest",
      find: "leadership.leaseRounds.findLast((each) => each.round <= round)",
      replace: "leadership.leaseRounds.findLast((each) => each.round <= round + MAX_ROUNDS)",
    },
    {
      id: "LE22",
      title: "a single follower's answer makes a lease",
      find: "    id === state.id ? state.now : (leadership.progress.get(id)?.leaseFrom ?? Number.NEGATIVE_INFINITY),",
      replace:
        "    id === state.id ? state.now : Math.max(...[...leadership.progress.values()].map((progress) => progress.leaseFrom)),",
    },
    {
      id: "LE24",
      title: "leases that are switched off by an entry which is not committed end the silence after a restart",
      find: "possibleConfigurations(state).some(({ configuration }) => configuration.leases);",
      replace: "possibleConfigurations(state)\n    .slice(-1)\n    .some(({ configuration }) => configuration.leases);",
      caughtBy: { file: "core/lease-promise" },
    },
    {
      id: "LE29",
      title: "what was promised before leases were switched off counts when they are switched on again",
      find: "  for (const each of progress.values()) each.leaseFrom = Number.NEGATIVE_INFINITY;\n",
      replace: "  if (progress.size === 0) leaseRounds.length = 0;\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/transfer.ts", "core/lease", [
    {
      id: "LE03",
      title: "reads are answered from the lease after somebody was told to campaign",
      find: "  leadership.leasesEnded = true;\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/lease-promise", [
    {
      id: "LE05",
      title: "a promise to a lease binds only against candidates of higher terms",
      find: "leadershipTransfer ? null : boundByLease(state, candidate)",
      replace: "null",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/role.ts", "core/lease-promise", [
    {
      id: "LE06",
      title: "a promise to a lease is forgotten with the term",
      find: "    state.leaderHeardAt = null;\n    setLeader(state, null);\n",
      replace: "    state.leaderHeardAt = null;\n    state.leasePromise = null;\n    setLeader(state, null);\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/leader-gone.ts", "core/lease-promise", [
    {
      id: "LE07",
      title: "a refused connection frees a follower from its promise to the leader's lease",
      find: "  const held = boundByLease(state, state.id) !== null;",
      replace: `  state.leasePromise = null as typeof state.leasePromise;
  const held = boundByLease(state, state.id) !== null;`,
    },
    {
      id: "LE08",
      title: "the restart of any member frees a follower from its promise",
      find: "  if (state.leasePromise?.to === id) state.leasePromise = null;",
      replace: "  state.leasePromise = null;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/lease", [
    {
      id: "LE10",
      title: "the clock is not looked at again when the state was",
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
    {
      id: "LE23",
      title: "answers of followers that promised nothing count for a lease",
      find: "  if (message.grantsLease) countLeaseResponse(state, progress, message.readRound);",
      replace: "  countLeaseResponse(state, progress, message.readRound);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/cluster-id.ts", "runtime/lease", [
    {
      id: "LE19",
      title: "founders that do not agree on leases found a cluster",
      find: "  if (leaseMs > 0) for",
      replace: '  if (leaseMs > 0 && token === "leases") for',
    },
    {
      id: "LE27",
      title: "founders that keep their promises for different times found a cluster with leases",
      find: "[0xffff, leaseMs & 0xffff, leaseMs >> 16]",
      replace: "[0xffff, 0]",
      caughtBy: { file: "runtime/cluster-id" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/peers.ts", "runtime/process/other-names", [
    {
      id: "LE20",
      title: "another handshake of the same life is taken for a later one",
      find: "known?.member === member && boot <= known.boot) return false;",
      replace: "known?.member === member && boot < known.boot) return false;",
    },
    {
      id: "LE28",
      title: "a life that began while its member was none is noticed when it leads, and ends the promise to its lease",
      find: "      this.#boots.delete(name);\n",
      replace: "",
      caughtBy: { file: "runtime/members", test: "a restart between a peer's removal and its return" },
    },
  ]),
];
