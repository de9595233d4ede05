/** Reads the two kinds of files that `quorate simulate` writes: a trace, and a plan, which is run again to produce a trace. */
import { InputError, MAX_FILE_BYTES, MAX_TRACE_NODES, MAX_TRACE_RECORDS, quoted } from "../model/limits.js";
import {
  type Culprit,
  errorMessage,
  Finding,
  forgetfulRegisters,
  type Plan,
  parseTrace,
  Reference,
  registers,
  TraceError,
  type TraceRecord,
  World,
} from "./raft.js";
import { nameOf } from "./words.js";

export interface Trace {
  /** The records up to the violation. */
  readonly records: readonly TraceRecord[];
  readonly violation: string | null;
  /** The node and the entry that the violation is about, if they are known. Index 0 stands for no entry. */
  readonly culprit?: Culprit | undefined;
  /** Where the verdict comes from. */
  readonly note: string;
}

const REMEDY = "Choose a .trace.jsonl or .plan.json file from quorate simulate.";
const INCOMPLETE = "The file is incomplete";
const COPY_AGAIN = "Copy it again, or repeat the run of quorate simulate.";
const MAX_VIOLATION_CHARACTERS = 2000;

/** Throws an InputError if the file is not a valid trace or plan. */
export async function readTrace(file: Blob): Promise<Trace> {
  if (file.size > MAX_FILE_BYTES)
    throw new InputError(
      `It has ${file.size} bytes, and the limit is ${MAX_FILE_BYTES / 2 ** 20} MiB. Open the shrunk trace that quorate simulate wrote.`,
    );
  const text = decode(new Uint8Array(await file.arrayBuffer()));
  const whole = jsonIn(text);
  checkComplete(text, whole !== null);
  const trace = whole !== null && "incidents" in whole ? runPlan(whole) : checkTrace(text);
  if (trace.records.length === 0) throw new InputError(`It has no records. ${REMEDY}`);
  const nodes = new Set(trace.records.map(({ node }) => nameOf(node))).size;
  if (nodes > MAX_TRACE_NODES) throw new InputError(`It has ${nodes} nodes, and the limit is ${MAX_TRACE_NODES}.`);
  return { ...trace, violation: trace.violation?.slice(0, MAX_VIOLATION_CHARACTERS) ?? null };
}

/** The finding in the header of a truncated trace would be shown for records that do not lead to it. */
function checkComplete(text: string, isJson: boolean): void {
  const lines = text.split("\n").filter((line) => line.trim() !== "");
  const expected = jsonIn(lines[0] ?? "")?.["records"];
  if (!isJson && text.trimStart().startsWith("{") && jsonIn(lines.at(-1) ?? "") === null && lines.at(-1)?.trimEnd() !== "}")
    throw new InputError(`${INCOMPLETE}: it ends in the middle of a record or a plan. ${COPY_AGAIN}`);
  if (!isJson && lines[0]?.trim() === "{") throw new InputError(`It is not a valid plan, because it is not JSON. ${REMEDY}`);
  if (typeof expected === "number" && lines.length - 1 < expected)
    throw new InputError(`${INCOMPLETE}: it has ${lines.length - 1} of ${expected} records. ${COPY_AGAIN}`);
}

function culpritIn(header: Record<string, unknown> | null): Culprit | undefined {
  const { node, index } = (header?.["culprit"] ?? {}) as Record<string, unknown>;
  return typeof node === "string" && typeof index === "number" && Number.isSafeInteger(index) ? { node, index } : undefined;
}

function decode(bytes: Uint8Array): string {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw new InputError(`It is not UTF-8 text. ${REMEDY}`);
  }
}

function jsonIn(text: string): Record<string, unknown> | null {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" ? (value as Record<string, unknown> | null) : null;
  } catch {
    return null;
  }
}

function checkTrace(text: string): Trace {
  let records: TraceRecord[];
  try {
    records = parseTrace(text);
  } catch (error) {
    if (!(error instanceof TraceError)) throw error;
    throw new InputError(`It is not a valid trace (${error.message.slice(0, 200)}). ${REMEDY}`);
  }
  if (records.length > MAX_TRACE_RECORDS) throw tooLong();
  const reference = new Reference();
  for (const [index, record] of records.entries()) {
    const violation = reference.accept(record);
    if (violation !== null)
      return {
        records: records.slice(0, index + 1),
        violation,
        culprit: { node: nameOf(record.node), index: record.type === "apply" ? record.entry.index : 0 },
        note: `The reference model of Raft rejects record ${index + 1}.`,
      };
  }
  const header = jsonIn(/\S.*/.exec(text)?.[0] ?? "");
  const finding = header?.["finding"];
  return typeof finding === "string"
    ? {
        records,
        violation: finding,
        culprit: culpritIn(header),
        note: "The simulator reported the violation.",
      }
    : { records, violation: null, note: "The reference model of Raft accepts every record, and the file reports no violation." };
}

function tooLong(): InputError {
  return new InputError(`It has more than ${MAX_TRACE_RECORDS} records. Open the shrunk trace that quorate simulate wrote.`);
}

function runPlan(fields: Record<string, unknown>): Trace {
  const plan = checkPlan(fields);
  if (plan.workload === undefined) return runUnnamed(plan);
  const { name, builtIn } = plan.workload;
  const workload = [registers, forgetfulRegisters].find((each) => builtIn && each.name === name);
  if (workload !== undefined) return runWorkload(plan, workload);
  throw new InputError(
    `It is a plan of the workload ${quoted(name)}, whose code the playground does not have. Open the trace instead: the .trace.jsonl file next to the plan.`,
  );
}

/** Plans from earlier versions do not name their workload, so the built-in ones are tried in turn. */
function runUnnamed(plan: Plan): Trace {
  const correct = runWorkload(plan, registers);
  if (correct.violation !== null) return correct;
  const forgetful = runWorkload(plan, forgetfulRegisters);
  return forgetful.violation === null ? correct : { ...forgetful, note: `${correct.note} ${forgetful.note}` };
}

function checkPlan(fields: Record<string, unknown>): Plan {
  const wrong = (name: string, needed: string): InputError =>
    new InputError(`It is not a valid plan, because "${name}" must be ${needed}. ${REMEDY}`);
  for (const name of ["seed", "nodes", "standby", "syncMicros", "stormMicros", "stormEvents", "coreExtra"])
    if (!Number.isSafeInteger(fields[name]) || Number(fields[name]) < 0) throw wrong(name, "a non-negative integer");
  for (const name of ["incidents", "drift", "priorities"]) if (!Array.isArray(fields[name])) throw wrong(name, "a list");
  for (const name of ["options", "weather", "clients"])
    if (typeof fields[name] !== "object" || fields[name] === null) throw wrong(name, "an object");
  const plan = fields as unknown as Plan;
  if (plan.nodes < 1 || plan.nodes + plan.standby > MAX_TRACE_NODES)
    throw wrong("nodes", `from 1 to ${MAX_TRACE_NODES}, including standby`);
  if (!(plan.clients.count <= 1000)) throw wrong("clients.count", "at most 1000");
  if (plan.workload !== undefined && typeof plan.workload?.name !== "string") throw wrong("workload.name", "a string");
  return plan;
}

function runWorkload(plan: Plan, workload: typeof registers): Trace {
  const records: TraceRecord[] = [];
  const trace = (record: TraceRecord): void => {
    if (records.push(record) > MAX_TRACE_RECORDS) throw tooLong();
  };
  let world: Pick<World<never, never>, "run" | "culprit"> | undefined;
  try {
    world = new World({ plan, workload, trace });
    const { hash } = world.run();
    return {
      records,
      violation: null,
      note: `The plan passes with the workload ${workload.name} (event hash ${hash.toString(16)}).`,
    };
  } catch (error) {
    if (records.length > MAX_TRACE_RECORDS) throw tooLong();
    const isBroken =
      !(error instanceof Finding) ||
      records.length === 0 ||
      error.cause instanceof TypeError ||
      error.cause instanceof RangeError;
    if (isBroken) throw new InputError(`The plan cannot be run (${errorMessage(error)}). ${REMEDY}`);
    return {
      records,
      violation: error.complaint,
      culprit: world?.culprit,
      note: `The plan fails with the workload ${workload.name}.`,
    };
  }
}
