/** The node around the core: what callers are told, the driver's time, who the members are, and the wire. */
import type { Mutant } from "../mutant.js";

export const NODE: readonly Mutant[] = [
  {
    id: "ND01",
    title: "a command that the lost leader had is reported as not executed",
    file: "runtime/group/proposals.ts",
    find: `unknownOutcome("leadershipLost", "the leader was lost while this command was in flight; it may still be executed"),`,
    replace: `notExecuted("notLeader", "the leader was lost while this command was in flight"),`,
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND02",
    title: "a command is settled by whatever is applied at its index",
    file: "runtime/group/proposals.ts",
    find: "if (proposal.term === term) this.#settle",
    replace: "if (proposal.term >= 0) this.#settle",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND03",
    title: "a command that timed out in the log is reported as not executed",
    file: "runtime/group/proposals.ts",
    find: `      proposal.state === "waiting"
        ? notExecuted(code, \`\${why}`,
    replace: `      proposal.state !== "settled"
        ? notExecuted(code, \`\${why}`,
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND04",
    title: "a command that came inside a snapshot is reported as not executed",
    file: "runtime/group/proposals.ts",
    find: `{ outcome: "unknown", retry: "now" },`,
    replace: `{ outcome: "not-executed", retry: "now" },`,
    difficulty: "hard",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND05",
    title: "a command whose outcome is unknown is proposed again",
    file: "runtime/group/proposals.ts",
    find: "  leaderLost(leadership: string, until: Micros): void {\n",
    replace: `  leaderLost(leadership: string, until: Micros): void {
    for (const { proposals } of this.#forwarded.values()) this.putBack(proposals.filter((each) => each.state !== "settled"));
    this.#forwarded.clear();\n`,
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND06",
    title: "a command is reported as done when the leader has appended it",
    file: "runtime/group/proposal-dispatcher.ts",
    find: "      proposals.placed(batch, outcome.firstIndex, outcome.term);\n",
    replace: `      proposals.placed(batch, outcome.firstIndex, outcome.term);
      for (let place = 0; place < batch.length; place += 1)
        proposals.applied(outcome.firstIndex + place, outcome.term, undefined);\n`,
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND11",
    title: "a node that lost its disk is the same member as before",
    file: "runtime/member-id.ts",
    find: 'return incarnation.toString(16).padStart(16, "0");',
    replace: 'return (incarnation * 0n).toString(16).padStart(16, "0");',
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND12",
    title: "a founder that comes with another data directory is recorded anew",
    file: "runtime/process/static-bootstrap.ts",
    find: `if (known === undefined && hasSameState) return "record";`,
    replace: `if (known !== incarnation) return "record";`,
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND13",
    title: "a founder takes part before the others have said the same records",
    file: "runtime/process/static-bootstrap.ts",
    find: "return isAgreed && this.#records.size === this.#others.length + 1;",
    replace: "return this.#records.size === this.#others.length + 1 && ours.length > 0;",
    difficulty: "hard",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND14",
    title: "a message goes to whoever bears the member's name",
    file: "runtime/process/peers.ts",
    find: "const link = this.#linkTo.get(to);",
    replace: "const link = this.#linkTo.get(to) ?? this.#links.get(memberName(to));",
    difficulty: "hard",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND15",
    title: "the checksum of a frame is not compared",
    file: "runtime/wire/frame.ts",
    find: "if (checksum === expected) return true;",
    replace: "if (checksum >= 0) return true;",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND17",
    title: "an index above 2^32 loses its upper half when it is written",
    file: "core/bytes.ts",
    find: "put32(this.#bytes, at + 4, value < HIGH ? 0 : Math.floor(value / HIGH));",
    replace: "put32(this.#bytes, at + 4, 0);",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND19",
    title: "what the state machine throws stops neither it nor the node",
    file: "runtime/group/driver.ts",
    find: "      this.#parts.fail(error instanceof Error ? error.message : String(error), causeOf(error));\n",
    replace: '      this.#parts.publish({ type: "warning", message: error instanceof Error ? error.message : String(error) });\n',
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND20",
    title: "a broken invariant is reported, and the core goes on",
    file: "core/raft.ts",
    find: "      state.failed = true;\n",
    replace: "",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: true,
  },
  {
    id: "ND22",
    title: "a command that the network delivers twice is carried out twice",
    file: "core/handlers.ts",
    find: "if (isFirstArrival(state.arrivals, from, message.requestId)) handle(state, from, message);",
    replace: "if (isFirstArrival(state.arrivals, from, message.requestId) || message.term >= 0) handle(state, from, message);",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "ND26",
    title: "a node that hands over before it closes goes on with a machine that failed",
    file: "runtime/group/group.ts",
    find: `    if (this.#state === "closed" && this.#endHandOver !== null) {`,
    replace: `    if (this.#state === "closed" && this.#endHandOver !== null && reason === "") {`,
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "ND27",
    title: "what was committed before a snapshot came is applied after it",
    file: "runtime/group/driver.ts",
    find: `      if (output.committed.length > 0)
        this.#backlog = this.#backlog.length === 0 ? output.committed : this.#backlog.concat(output.committed);
      this.#draining = true;
      this.#handle(output);
      this.#draining = false;
`,
    replace: `      this.#draining = true;
      this.#handle(output);
      this.#draining = false;
      if (output.committed.length > 0)
        this.#backlog = this.#backlog.length === 0 ? output.committed : this.#backlog.concat(output.committed);
`,
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
];
