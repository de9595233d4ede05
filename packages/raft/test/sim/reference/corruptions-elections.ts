/** Corruptions of terms, roles and votes. */
import { at, atMessage, type Corruption, lastOf, nextOf, restOfTurn } from "./corruption.js";
import type { NodeView } from "./view.js";

const runsInTerm = ({ up, term }: NodeView, wanted: number): boolean => up && term === wanted;

export const ELECTIONS: readonly Corruption[] = [
  at("termChanged", "a term decreases", ["termRises"], (record, { node }) =>
    node.term > 0 ? [{ ...record, term: record.previous - 1 }] : null,
  ),
  at("termChanged", "a node enters a term that no message named", ["termHasReason"], (record) => [
    { ...record, term: record.term + 7 },
  ]),
  at("roleChanged", "a term is raised without a campaign", ["termHasReason", "campaign"], (record) =>
    record.role === "candidate" ? [] : null,
  ),
  at("roleChanged", "a follower becomes leader without a campaign", ["roleFollows"], (record) =>
    record.role === "preCandidate" && record.previous === "follower" ? [{ ...record, role: "leader" }] : null,
  ),
  at("roleChanged", "a candidate becomes leader before a quorum has voted for it", ["electionQuorum"], (record, { view }) =>
    record.role === "candidate" && view.initial.voters.length > 1
      ? [record, { ...record, role: "leader", previous: "candidate" }]
      : null,
  ),
  at("roleChanged", "a second candidate becomes leader in the same term", ["electionSafety"], (record, site) => {
    const leader = site.view.leaders.get(record.term);
    const campaign = lastOf(site, record.node, ({ type }) => type === "roleChanged");
    const ranInThisTerm = campaign?.type === "roleChanged" && campaign.role === "candidate" && campaign.term === record.term;
    return ranInThisTerm && record.role !== "leader" && leader !== undefined && leader.id !== record.node
      ? [{ ...record, role: "leader" }]
      : null;
  }),
  at("roleChanged", "a candidate campaigns without pre-votes of a quorum", ["preVote"], (record, { view }) =>
    record.role === "preCandidate" && view.initial.voters.length > 1
      ? [
          record,
          { type: "termChanged", node: record.node, term: record.term + 1, previous: record.term },
          { ...record, role: "candidate", previous: "preCandidate", term: record.term + 1 },
        ]
      : null,
  ),
  at("roleChanged", "a candidate campaigns twice in a term", ["campaign"], (record) =>
    record.role === "candidate"
      ? [record, { ...record, role: "follower", previous: "candidate" }, { ...record, role: "candidate", previous: "follower" }]
      : null,
  ),
  at(
    "voteCast",
    "the vote sent is not the vote stored",
    ["batchIsState", "voteAnswers", "oneVote", "campaign"],
    (record, { view }) => {
      const other = view.other(record.candidate, record.node);
      return other === null ? null : [{ ...record, candidate: other }];
    },
  ),
  at("voteCast", "two votes are cast in a term", ["oneVote"], (record, { view }) => {
    const other = view.other(record.candidate);
    return other === null ? null : [record, { ...record, candidate: other }];
  }),
  at("voteCast", "a vote is cast for a candidate that did not ask", ["voteAnswers"], (record, { view, trace, at: position }) => {
    const asked = new Set(
      trace.slice(0, position).flatMap((each) => (each.type === "receive" && each.node === record.node ? [each.from] : [])),
    );
    const stranger = [...view.nodes.keys()].find((id) => id !== record.node && !asked.has(id));
    return stranger === undefined ? null : [{ ...record, candidate: stranger }];
  }),
  at("voteCast", "a vote is cast by a leader for itself without a campaign", ["campaign"], (record) =>
    record.candidate === record.node ? null : [{ ...record, candidate: record.node }],
  ),
  at("receive", "a node receives a higher term and keeps its own", ["higherTermDeposes"], (record, site) => {
    const answers = nextOf(site, record.node)?.type === "send";
    const higher = { type: "RequestVoteResponse", term: site.node.term + 1, voteGranted: false } as const;
    return answers ? [{ ...record, message: higher }] : null;
  }),
  at("start", "a node is still leader after a restart", ["onlyTheLeader"], (record, { view }) => {
    const { node, currentTerm: term } = record;
    const to = view.other(node);
    if (view.leaders.get(term)?.id !== node || to === null) return null;
    return [
      record,
      { type: "send", node, to, message: { type: "Heartbeat", term, leaderCommit: 0, readRound: 0, leases: false } },
    ];
  }),
  at("receive", "a leader receives a higher term and stays leader", ["higherTermDeposes"], (record, site) => {
    const { role, term } = site.node;
    if (role !== "leader" || nextOf(site, record.node)?.type !== "receive") return null;
    return [
      { ...record, message: { type: "RequestVoteResponse", term: term + 1, voteGranted: false } },
      { type: "termChanged", node: record.node, term: term + 1, previous: term },
    ];
  }),
  atMessage("receive", "RequestVote", "a vote for a candidate whose log is behind", ["upToDate"], (message, record, { node }) => {
    const { term, lastLogIndex, lastLogTerm } = message;
    const ownTerm = node.log.get(node.last) ?? 0;
    const isBehind = lastLogTerm < ownTerm || (lastLogTerm === ownTerm && lastLogIndex < node.last);
    if (!isBehind || term <= node.term) return null;
    return [
      record,
      { type: "termChanged", node: record.node, term, previous: node.term },
      { type: "voteCast", node: record.node, candidate: record.from, term },
    ];
  }),
  atMessage("send", "RequestVoteResponse", "a vote is sent to the wrong candidate", ["oneVote"], (message, record, { view }) => {
    const other = view.other(record.to, record.node);
    return message.voteGranted && other !== null ? [{ ...record, to: other }] : null;
  }),
  atMessage("send", "RequestVoteResponse", "a refused vote is sent as granted", ["oneVote"], (message, record, { node }) =>
    // A node may refuse an old request from the candidate that has its vote in the current term.
    message.voteGranted || node.votedFor === record.to ? null : [{ ...record, message: { ...message, voteGranted: true } }],
  ),
  atMessage(
    "send",
    "RequestVote",
    "a candidate claims a leadership transfer that nobody started",
    ["transfer"],
    (message, record) => (message.leadershipTransfer ? null : [{ ...record, message: { ...message, leadershipTransfer: true } }]),
  ),
  atMessage(
    "send",
    "TimeoutNow",
    "leadership is transferred to a member that is behind",
    ["transfer"],
    (_message, record, { view, node }) => {
      const behind = [...view.nodes.keys()].find(
        (id) => id !== record.to && id !== record.node && view.node(id).last < node.last && view.initial.voters.includes(id),
      );
      return behind === undefined ? null : [{ ...record, to: behind }];
    },
  ),
  atMessage(
    "send",
    "TimeoutNow",
    "a node that is not the leader transfers leadership",
    ["onlyTheLeader"],
    (_message, record, { view }) => {
      const other = view.other(record.node, record.to);
      return other === null || !runsInTerm(view.node(other), view.node(record.node).term) ? null : [{ ...record, node: other }];
    },
  ),
  atMessage(
    "receive",
    "TimeoutNow",
    "a leadership transfer arrives that nobody sent",
    ["networkInvents"],
    (_message, record, { view, trace, at: position }) => {
      const other = view.other(record.node, record.from);
      const reported = trace
        .slice(0, position)
        .some((each) => each.type === "send" && each.message.type === "TimeoutNow" && each.to === other);
      return other === null || reported || !runsInTerm(view.node(other), view.node(record.node).term)
        ? null
        : [{ ...record, node: other }];
    },
  ),
  atMessage("send", "RequestVote", "a candidate sends a wrong last log index", ["voteRequest"], (message, record) => [
    { ...record, message: { ...message, lastLogIndex: message.lastLogIndex + 1 } },
  ]),
  atMessage("send", "RequestPreVote", "a pre-candidate sends a wrong last log index", ["preVote"], (message, record) => [
    { ...record, message: { ...message, lastLogTerm: message.lastLogTerm + 1 } },
  ]),
  atMessage("send", "RequestPreVoteResponse", "a pre-vote that nobody requested", ["preVote", "upToDate"], (message, record) =>
    message.voteGranted ? [{ ...record, message: { ...message, proposedTerm: message.proposedTerm + 1 } }] : null,
  ),
  atMessage(
    "receive",
    "RequestVoteResponse",
    "a refused vote arrives as granted",
    ["networkInvents"],
    (message, record, { node, view }) =>
      message.voteGranted || message.term < node.term || view.node(record.from).votedFor === record.node
        ? null
        : [{ ...record, message: { ...message, voteGranted: true } }],
  ),
  atMessage("receive", "RequestVoteResponse", "the deciding vote never arrives", ["electionQuorum"], (_message, record, site) => {
    const next = nextOf(site, record.node);
    return next?.type === "roleChanged" && next.role === "leader" ? [] : null;
  }),
  atMessage("receive", "RequestPreVoteResponse", "the deciding pre-vote never arrives", ["preVote"], (_message, record, site) => {
    // If the network delivers it twice, only the first one decides.
    const known = lastOf(site, record.node, (each) => JSON.stringify(each) === JSON.stringify(record)) !== null;
    const decides = restOfTurn(site, record.node).some(
      (each) => each.type === "roleChanged" && each.role === "candidate" && each.previous === "preCandidate",
    );
    return decides && !known ? [] : null;
  }),
  atMessage(
    "receive",
    "RequestVote",
    "a vote request arrives that nobody sent",
    ["networkInvents"],
    (message, record, { node }) =>
      message.term < node.term ? null : [{ ...record, message: { ...message, lastLogTerm: message.lastLogTerm + 1 } }],
  ),
];
