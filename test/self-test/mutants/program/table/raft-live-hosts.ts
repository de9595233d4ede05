/** Hosts that are late: the rules that keep them from causing more work, and the limits that keep real failures visible. */
import { bugsIn, type Mutant } from "../mutant.js";

const RULES = "runtime/host/live-hosts";
const OVERLOAD = "runtime/host/overload";

export const LIVE_HOSTS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/replication/live-hosts.ts", RULES, [
    {
      id: "LH01",
      title: "a leader repeats heartbeats that are unanswered",
      find: "heartbeatSentAt + Math.max(waited, state.options.electionTimeoutMicros);",
      replace: "0;",
    },
    {
      id: "LH02",
      title: "a live host excuses a follower that hangs for good",
      find: "return isExcused && hosts !== null",
      replace: "return (isExcused || true) && hosts !== null",
    },
    {
      id: "LH12",
      title: "a host that has caught up excuses its silent leader",
      find: "if (state.held.length === 0 && hosts.handledThrough(leaderId) >= overdueAt) return false;",
      replace: "",
    },
    {
      id: "LH14",
      title: "a follower campaigns while its leader waits for its disk",
      find: "state.held.length === 0 && ",
      replace: "",
    },
    {
      id: "LH15",
      title: "a leader withholds heartbeats from late followers until check-quorum deposes it",
      find: "(MAX_EXCUSED_TIMEOUTS * options.electionTimeoutMicros) / 2",
      replace: "MAX_EXCUSED_TIMEOUTS * options.electionTimeoutMicros * 2",
    },
    {
      id: "LH03",
      title: "a host that never catches up excuses its leader for good",
      find: "if (now - leaderHeardAt >= MAX_EXCUSED_TIMEOUTS * options.electionTimeoutMicros) return false;",
      replace: "",
    },
    {
      id: "LH04",
      title: "a live host excuses a leader that has stepped down",
      find: "state.leaderHeardAt = null;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/raft.ts", RULES, [
    {
      id: "LH05",
      title: "followers go back to sleep under a leader that has stepped down in a partition",
      find: "repeatStepDown(state, id);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/check-quorum.ts", { file: OVERLOAD, test: "a burst of writes" }, [
    {
      id: "LH07",
      title: "check-quorum deposes a leader whose followers are only late",
      find: "hostAliveAt(state, leadership, progress) ?? 0",
      replace: "0",
    },
  ]),
  ...bugsIn("packages/raft/src/core/turn.ts", { file: OVERLOAD, test: "a burst of writes" }, [
    {
      id: "LH08",
      title: "followers depose a leader that is only late",
      find: " && !excusesLeader(state)",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/member-hosts.ts", RULES, [
    {
      id: "LH09",
      title: "a live host excuses a replica that it has reported as stopped",
      find: " || this.#troubles?.has(member) === true",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/incoming-messages.ts", { file: RULES, test: "code version" }, [
    {
      id: "LH10",
      title: "a restarted follower does not tell a quiescent leader its code version",
      find: 'if (message.type === "Quiesce") versions?.announceTo(from);',
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/router.ts", { file: OVERLOAD, test: "news of a peer" }, [
    {
      id: "LH11",
      title: "a payload overtakes the news of a peer's restart, which then voids a later lease",
      find: "groups.deliverNews(decoded.group);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/running-groups.ts", { file: RULES, test: "before that has opened" }, [
    {
      id: "LH13",
      title: "a leader counts on a replica that its restarted host has not opened",
      find: 'running.hosts?.noteTrouble(member, "notRunning");',
      replace: "void member;",
    },
  ]),
];
