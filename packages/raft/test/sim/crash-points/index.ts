/**
 * Crash-point testing. recording-disk.ts records every disk effect of a workload, images.ts enumerates what a crash after each
 * effect can leave, and run.ts checks that a new process finds everything guaranteed by then. The workloads cover the log, the
 * identity file, snapshots, a single node, and one member of three.
 */
export { type IdentityCaseOptions, identityCase } from "./identity-case.js";
export { type LogCase, type LogCaseOptions, logCase } from "./log-case.js";
export { type MemberCase, type MemberCaseOptions, memberCase } from "./member-case.js";
export { type NodeCaseOptions, nodeCase } from "./node-case.js";
export { type CrashCase, type CrashPlan, type CrashReport, runCrashPoints } from "./run.js";
export { type SnapshotCaseOptions, snapshotCase } from "./snapshot-case.js";
