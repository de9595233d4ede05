/**
 * @quorate/raft/sim: simulates whole clusters in one thread. `simulate` runs your workload with many seeds, and `World` runs a
 * single plan. The virtual ports can also be used on their own.
 */

export type { Observer } from "./cluster.js";
export { drawPlan, type PlanLimits } from "./plans/draw-plan.js";
export type {
  Incident,
  IncidentKind,
  Moment,
  Plan,
  PlannedClients,
  PlannedLongCommands,
  PlannedOptions,
  PlannedSessions,
} from "./plans/plan.js";
export { SeededRandom } from "./ports/random.js";
export { Scheduler } from "./ports/scheduler.js";
export { VirtualClock } from "./ports/virtual-clock.js";
export { VirtualDisk } from "./ports/virtual-disk.js";
export type { LinkCapacity } from "./ports/virtual-links.js";
export { type NetworkWeather, VirtualNetwork } from "./ports/virtual-network.js";
export {
  type ApplyRecord,
  type EventRecord,
  type PersistedRecord,
  type PersistRecord,
  parseTrace,
  printFailedTrace,
  printTrace,
  type ReadRecord,
  type ReceiveRecord,
  Reference,
  type SendRecord,
  type SnapshotRecord,
  type StartRecord,
  type StopRecord,
  type TraceConfiguration,
  type TracedEvent,
  TracedRaft,
  type TraceEntry,
  TraceError,
  type TraceMessage,
  type TraceRecord,
  type TraceSnapshot,
} from "./reference/index.js";
export { SITUATIONS, type Situation } from "./reports/coverage.js";
export {
  explainFinding,
  explainPlan,
  runPlan,
  type SimulationFailure,
  type SimulationOptions,
  type SimulationResult,
  simulate,
} from "./simulate.js";
export { forgetfulRegisters, registers } from "./workloads/registers.js";
export type {
  ClientOperation,
  ClientView,
  ReadOperation,
  SimulatedNode,
  SimulatedProcess,
  Workload,
  WriteOperation,
} from "./workloads/workload.js";
export { Finding, type RunReport, World } from "./world.js";
