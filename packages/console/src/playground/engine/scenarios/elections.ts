/** Scenarios about leader election. */
import { LINK_MICROS } from "../../model/limits.js";
import type { Stage, Steps } from "../script.js";
import { nameOf } from "../words.js";

export function* firstElection(stage: Stage): Steps {
  const { sandbox } = stage;
  yield* stage.say(
    "electionTimeout",
    "Five nodes start as followers, and there is no leader. The arc around each node is its election timer. Each node drew a random timeout, so watch the shortest arc.",
  );
  const timedOut = (since = 0): string | undefined => stage.who(({ type }) => type === "electionTimeout", since);
  yield () => timedOut() !== undefined;
  const first = timedOut() ?? "";
  stage.candidates = first;
  yield* stage.wait(5);
  yield* stage.say(
    "preVote",
    `‹${first}›'s timer expired first. Before it disturbs anyone, ‹${first}› asks whether the others would vote for it. These pre-vote requests are marked P. Select one to see its fields.`,
  );
  yield () => stage.core(first).role === "candidate";
  yield* stage.wait(6);
  yield* stage.say(
    "campaign",
    `A majority said yes, so ‹${first}› is now a candidate. It has started term 1, voted for itself, and sent RequestVote (V) to the others. A term is a numbered period with at most one leader.`,
  );
  yield* stage.all("abcde", ({ votedFor }) => votedFor !== null);
  yield* stage.wait(4);
  yield* stage.say(
    "oneVote",
    `Each node has one vote per term, and gives it to the first suitable candidate that asks. It saves the vote to disk, restarts its timer, and responds (✓).`,
  );
  yield () => sandbox.leader === first;
  yield* stage.wait(5);
  yield* stage.say(
    "majority",
    `Three of five votes are a majority, so ‹${first}› is the leader. No other node can also collect three votes in term 1. The leader announces itself by replicating an empty entry, a no-op.`,
  );
  stage.candidates = null;
  yield* stage.all("abcde", ({ commitIndex }) => commitIndex === 1);
  yield* stage.wait(60);
  yield* stage.say(
    "follow",
    `The leader sends heartbeats, the small dots. Each one refills a follower's timer, so nobody starts an election while the leader is alive. Next, we crash ‹${first}›.`,
  );
  const since = stage.seen.length;
  stage.act("crash", first);
  yield () => timedOut(since) !== undefined;
  stage.candidates = timedOut(since) ?? "";
  yield* stage.wait(5);
  yield* stage.say(
    "leaderGone",
    `The heartbeats have stopped. The followers' connections to ‹${first}› were refused too, so they shortened their timers, and ‹${stage.candidates}›'s expired first. The same steps follow: pre-vote, vote, majority.`,
  );
  yield () => sandbox.leader !== null;
  const next = sandbox.leader ?? "";
  yield* stage.all("abcde".replace(first, ""), ({ commitIndex }) => commitIndex === 2);
  const { currentTerm } = stage.core(next);
  stage.conclude(
    "majority",
    next !== first && currentTerm > 1,
    `The survivors elected ‹${next}› in term ${currentTerm}. A cluster of five keeps working as long as any three nodes can reach each other.`,
  );
}

export function* splitVote(stage: Stage): Steps {
  const { sandbox } = stage;
  const isNear = (from: string, to: string): boolean => "ab".includes(from) === "ab".includes(to);
  sandbox.wires.setDelays((from, to) => (isNear(from, to) ? LINK_MICROS : 2 * LINK_MICROS));
  stage.candidates = "ac";
  yield* stage.say(
    "majority",
    "In this cluster of four, a leader needs three votes. ‹a› is close to ‹b›, and ‹c› is close to ‹d›. We make the timers of ‹a› and ‹c› expire at the same moment.",
  );
  stage.act("timeout", "a");
  stage.act("timeout", "c");
  yield* stage.all("ac", ({ role }) => role === "candidate");
  yield* stage.wait(5);
  yield* stage.say(
    "campaign",
    "A pre-vote is not a promise, so both nodes passed it. Now ‹a› and ‹c› are candidates in the same term, and each has voted for itself.",
  );
  yield* stage.all("abcd", ({ votedFor }) => votedFor !== null);
  yield* stage.say(
    "oneVote",
    "‹b› voted for ‹a›, and ‹d› voted for ‹c›, because those requests arrived first. All four votes of term 1 are now taken.",
  );
  const votes = "abcd"
    .split("")
    .map((name) => nameOf(stage.core(name).votedFor ?? ""))
    .join("");
  yield* stage.all("ac", ({ role }) => role === "follower");
  yield* stage.say(
    "electionTimeout",
    "Each candidate got two votes, so term 1 has no leader. Every node has drawn a new random timeout, which makes another tie unlikely.",
  );
  stage.candidates = null;
  sandbox.wires.setDelays();
  yield () => sandbox.leader !== null;
  const leader = sandbox.leader ?? "";
  yield* stage.all("abcd", ({ commitIndex }) => commitIndex > 0);
  const { currentTerm } = stage.core(leader);
  const hadLeader =
    stage.who((event) => event.type === "roleChanged" && event.role === "leader" && event.term === 1) !== undefined;
  stage.conclude(
    "majority",
    votes === "aacc" && !hadLeader,
    `‹${leader}› won term ${currentTerm}, and term 1 never had a leader. A split vote costs time, but it cannot produce two leaders.`,
  );
}

export function* preVote(stage: Stage): Steps {
  yield* stage.elect("a");
  yield* stage.all("abcde", ({ commitIndex }) => commitIndex === 1);
  stage.candidates = null;
  yield* stage.say(
    "preVote",
    "‹a› leads term 1. We cut ‹e› off from the others. In basic Raft, ‹e› would start a new term at every timeout, and its high term would depose ‹a› when it returned.",
  );
  const since = stage.seen.length;
  stage.act("partition", "e");
  const timeouts = (): number =>
    stage.seen.slice(since).filter(({ name, event }) => name === "e" && event.type === "electionTimeout").length;
  yield () => timeouts() === 2;
  yield* stage.say(
    "preVote",
    "‹e› has timed out twice, but it is still in term 1: it may only start a new term after a majority grants a pre-vote. Now we heal the network, but keep ‹a›'s heartbeats from ‹e› until it has asked again.",
  );
  stage.loses = (_message, from, to) => from === "a" && to === "e";
  stage.act("heal");
  const denials = (): number =>
    stage.seen.slice(since).filter(({ event }) => event.type === "voteRefused" && event.reason === "leaderAlive").length;
  yield () => denials() >= 3;
  yield* stage.wait(5);
  yield* stage.say(
    "stickiness",
    "The others deny the pre-vote (✕), because they have recently heard from their leader. Select a denial in the event list to see the rule.",
  );
  stage.loses = null;
  yield* stage.all("e", ({ leaderId }) => leaderId !== null);
  const isUndisturbed = stage.sandbox.leader === "a" && "abcde".split("").every((name) => stage.core(name).currentTerm === 1);
  stage.conclude(
    "preVote",
    isUndisturbed,
    "‹e› follows ‹a› again, and every node is still in term 1. The returning node did not disrupt the cluster.",
  );
}
