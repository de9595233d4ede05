/** The node around the core: request outcomes, the driver's timing, member identity, and the wire protocol. */
import { bugsIn, type Mutant } from "../mutant.js";

export const NODE: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/proposals/proposals.ts", "runtime/proposals", [
    {
      id: "ND01",
      title: "a command that is in flight when the leader is lost is reported as not executed",
      find: 'unknownOutcome("leadershipLost", "the leader was lost while this command was in flight; it may still be executed"),',
      replace: 'notExecuted("notLeader", "the leader was lost while this command was in flight"),',
    },
    {
      id: "ND02",
      title: "a proposal gets the result of whichever entry is applied at its index, regardless of the term",
      find: "const isLost = proposal.term !== term ||",
      replace: "const isLost = proposal.term < 0 ||",
    },
    {
      id: "ND03",
      title: "a command that times out after it was sent or appended is reported as not executed",
      find: '      proposal.state === "waiting"\n        ? notExecuted(code, `${why}',
      replace: '      proposal.state !== "settled"\n        ? notExecuted(code, `${why}',
    },
    {
      id: "ND04",
      title: "a command whose index is covered by an installed snapshot is reported as not executed",
      find: '{ outcome: "unknown", retry: "now" },',
      replace: '{ outcome: "not-executed", retry: "now" },',
    },
    {
      id: "ND05",
      title: "a command whose outcome is unknown is proposed again",
      find: "  leaderLost(leadership: string, until: Micros): void {\n",
      replace:
        '  leaderLost(leadership: string, until: Micros): void {\n    for (const { proposals } of this.#forwarded.values()) this.requeue(proposals.filter((each) => each.state !== "settled"));\n    this.#forwarded.clear();\n',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/loop/proposal-dispatcher.ts", "runtime/group/sessions/client-session", [
    {
      id: "ND06",
      title: "a command is reported as successful as soon as the leader has appended it",
      find: "this.#parts.proposals.placed(batch, outcome.firstIndex, outcome.term, outcome.counts);",
      replace:
        "this.#parts.proposals.placed(batch, outcome.firstIndex, outcome.term, outcome.counts);\nfor (let offset = 0; offset < batch.length; offset += 1)\nthis.#parts.proposals.applied(outcome.firstIndex + offset, outcome.term, undefined);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/member-id.ts", "runtime/members", [
    {
      id: "ND11",
      title: "a member ID ignores the incarnation, so a node that lost its disk keeps its identity",
      find: 'return incarnation.toString(16).padStart(16, "0");',
      replace: 'return (incarnation * 0n).toString(16).padStart(16, "0");',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/static-bootstrap.ts", "runtime/members", [
    {
      id: "ND12",
      title: "bootstrap accepts a new incarnation of an initial member that is already recorded",
      find: 'if (known === undefined && hasSameState) return "record";',
      replace: 'if (known !== incarnation) return "record";',
    },
    {
      id: "ND13",
      title: "an initial member completes bootstrap before the others have reported the same incarnations",
      find: "return isAgreed && this.#records.size === this.#others.length + 1;",
      replace: "return this.#records.size === this.#others.length + 1 && ours.length > 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/peers.ts", "runtime/members", [
    {
      id: "ND14",
      title: "a message is sent to another incarnation that has the member's name",
      find: "const link = this.#linkTo.get(to);",
      replace: "const link = this.#linkTo.get(to) ?? this.#links.get(memberName(to));",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/wire/frame.ts", "runtime/wire/append-checksums", [
    {
      id: "ND15",
      title: "the checksum of a frame is not verified",
      find: "if (checksum === expected) {",
      replace: "if (checksum >= 0) {",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/tcp/link.ts", "platform/tcp-transport", [
    {
      id: "ND28",
      title: "a payload is freed while a socket is still writing it",
      find: "this.#queue.length > 0 || (this.#socket?.writableLength ?? 0) > 0;",
      replace: "this.#queue.length > 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/driver.ts", "runtime/closing", [
    {
      id: "ND19",
      title: "an exception from the state machine causes only a warning instead of stopping the node",
      find: "this.#parts.group.fail(asError(error).message, causeOf(error));",
      replace: 'this.#parts.group.publish({ type: "warning", message: asError(error).message });',
    },
    {
      id: "ND27",
      title: "entries that were committed before a snapshot was installed are applied after it",
      find: "if (output.committed.length > 0) applyQueue.add(output.committed); this.#carryOut(output);",
      replace: "this.#carryOut(output); if (output.committed.length > 0) applyQueue.add(output.committed);",
      caughtBy: { file: "runtime/node" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/raft.ts", "core/limits", [
    {
      id: "ND20",
      title: "the core keeps running after it reports an invariant violation",
      find: "      state.failed = true;\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/handlers.ts", "sim/seeds", [
    {
      id: "ND22",
      title: "a forwarded request that the network delivers twice is executed twice",
      find: "if (isFirstArrival(state.arrivals, from, message.requestId)) handle(state, from, message);",
      replace: "if (isFirstArrival(state.arrivals, from, message.requestId) || message.term >= 0) handle(state, from, message);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/shutdown.ts", "runtime/closing", [
    {
      id: "ND26",
      title: "a closing node keeps using a state machine that fails during the leadership transfer",
      find: '    if (this.#lifecycle.phase === "handingOver") {',
      replace: 'if (this.#lifecycle.phase === "handingOver") { if (reason !== "") return;',
    },
  ]),
];
