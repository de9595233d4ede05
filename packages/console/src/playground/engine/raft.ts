/** The production code that the playground runs. These modules are internal to @quorate/raft, so they are imported by path. */

export { errorMessage } from "../../../../raft/src/core/error-message.js";
export type { Message, Raft, Role } from "../../../../raft/src/core/index.js";
export { decodeConfiguration } from "../../../../raft/src/core/index.js";
export { majority } from "../../../../raft/src/core/membership/quorum.js";
export { submitChange, submitProposal, submitRead, submitTransfer } from "../../../../raft/src/runtime/group/requests.js";
export type { CommittedEntry, NodeEvent, RaftError, StateMachine } from "../../../../raft/src/runtime/index.js";
export { memberName } from "../../../../raft/src/runtime/member-id.js";
export { STORAGE_WARNINGS } from "../../../../raft/src/runtime/process/data-directory.js";
export { ApplyOrderChecker } from "../../../../raft/src/sim/checks/apply-order-checker.js";
export { numbered, numberOf } from "../../../../raft/src/sim/checks/numbering.js";
export { PersistentStateChecker } from "../../../../raft/src/sim/checks/persistent-state-checker.js";
export { RaftRules } from "../../../../raft/src/sim/checks/raft-rules.js";
export { ruleObserver, traceCheck } from "../../../../raft/src/sim/checks/step-checks.js";
export type { Note } from "../../../../raft/src/sim/cluster.js";
export { Cluster, firstAddress, nameAt } from "../../../../raft/src/sim/cluster.js";
export type { Observer, Plan, TraceRecord } from "../../../../raft/src/sim/index.js";
export {
  Finding,
  forgetfulRegisters,
  parseTrace,
  Reference,
  registers,
  Scheduler,
  SeededRandom,
  TraceError,
} from "../../../../raft/src/sim/index.js";
export type { Member, NodeInstance } from "../../../../raft/src/sim/member.js";
export { FAIR_WEATHER, VirtualNetwork } from "../../../../raft/src/sim/ports/virtual-network.js";
export type { Culprit, TraceConfiguration, TraceMessage } from "../../../../raft/src/sim/reference/trace.js";
export { Coverage } from "../../../../raft/src/sim/reports/coverage.js";
export { EventHash } from "../../../../raft/src/sim/reports/event-hash.js";
export { World } from "../../../../raft/src/sim/world.js";
