/**
 * @quorate/raft/sim: simulates whole clusters in one thread. `simulate` runs your workload with many seeds, and `World` runs a
 * single plan. The virtual ports can also be used on their own.
 */
export type { ClientsOptions, ReachableNode } from "./clients.js";
export type { Note, Observer } from "./cluster.js";
export { Coverage, SITUATIONS, type Situation } from "./coverage.js";
export * from "./crash-points/index.js";
export { type DeploymentReport, simulateDeployment } from "./deployment/simulate-deployment.js";
export { type Contact, type DiskTrouble, Platter, type PlatterOptions, tellPlan } from "./deprecated.js";
export { drawPlan, type PlanLimits } from "./draw-plan.js";
export type { Member } from "./member.js";
export type { Incident, Plan } from "./plan.js";
export { SeededRandom } from "./random.js";
export {
  parseTrace,
  printTrace,
  Reference,
  TRACE_HEADER,
  TracedRaft,
  TraceError,
  type TraceRecord,
} from "./reference/index.js";
export { forgetfulRegisters, Registers, registers } from "./registers.js";
export { Scheduler } from "./scheduler.js";
export { type Shrunk, shrink } from "./shrink.js";
export {
  explainFinding,
  explainPlan,
  runPlan,
  type SimulationFailure,
  type SimulationOptions,
  type SimulationResult,
  simulate,
} from "./simulate.js";
export { VirtualClock } from "./virtual-clock.js";
export { type DiskFaults, VirtualDisk, type VirtualDiskOptions } from "./virtual-disk.js";
export {
  FAIR_WEATHER,
  type NetworkWeather,
  VirtualNetwork,
  type VirtualNetworkOptions,
  type WatchedTransport,
} from "./virtual-network.js";
export type {
  ClientOperation,
  ReadOperation,
  SimulatedNode,
  SimulatedProcess,
  Workload,
  WriteOperation,
} from "./workload.js";
export { Finding, type RunReport, World, type WorldOptions } from "./world.js";
