/** The reference model: an abstract Raft that checks traces. Begin reading at reference.ts. */
export { Reference } from "./reference.js";
export type { RuleName } from "./rules.js";
export * from "./trace.js";
export { parseTrace, printFailedTrace, printTrace, TRACE_HEADER, TraceError } from "./trace-lines.js";
export { TracedRaft } from "./traced-raft.js";
