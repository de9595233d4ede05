/** Describes the log entries of a machine from `defineMachine`, for tools. */
import { decoding } from "../../core/bytes.js";
import { isPartEntry } from "../../runtime/api/versioned-data.js";
import { decodeSessionRequest, type SessionRequest } from "../../runtime/group/session-table/request.js";
import { defaultCodec } from "../values/codec.js";
import { splitCommand } from "../values/messages.js";
import { readBatch, type SlotRecord } from "./batch-entry.js";
import { BRIEF, COMPLETE, describeChanges } from "./describe-changes.js";
import { decodeChanges, decodeEffects, decodePart } from "./entries.js";
import type { Step } from "./steps.js";

export interface DescribedCommand {
  /** Starts with the command's name. */
  readonly text: string;
  /** Each change in full. Null if there is no list of changes that the default codec can read. */
  readonly changes: () => string[] | null;
  /** The session's request in a slot of a batch entry, without its command. Null if it is malformed. */
  readonly session?: SessionRequest | null;
}

/** Describes each command of an entry. Returns null for any other bytes. */
export function describeCommands(data: Uint8Array): DescribedCommand[] | null {
  const described = decoding(() => {
    if (isPartEntry(data)) {
      const { purpose, version, isLast } = decodePart(data);
      return [withoutChanges(`(${isLast ? "last part" : "part"} of the ${purpose}, version ${version})`)];
    }
    const effects = decodeEffects(data);
    if (effects === null) {
      const name = splitCommand(data)?.name;
      return name === undefined ? null : [withoutChanges(name)];
    }
    const { records, result } = effects;
    if (records !== null) return readBatch({ records, result }).map(describe);
    return [describe({ ...effects, name: Buffer.from(effects.name).toString(), session: null })];
  });
  return described.ok ? described.value : null;
}

function withoutChanges(text: string): DescribedCommand {
  return { text, changes: () => null };
}

const STEP_TEXTS = {
  moves: "allows moves",
  key: "stores a key",
  sweep: "drops expired keys",
  paths: "records the key paths",
  rewrite: "rewrites an event",
  floor: "raises the version of all objects",
  create: "creates the object",
  destroy: "destroys the object",
  drop: "removes the object",
};

function describeStep(step: Step): string {
  if (step.kind === "version") return `migrates to version ${step.version}`;
  if (step.kind === "add") return step.backlog === "timers" ? "sets a timer" : "emits an event";
  if (step.kind === "remove") return step.backlog === "timers" ? "removes a timer" : "acknowledges an event";
  if (step.kind === "hold") return step.hold === undefined ? "releases the events" : "holds the events for a backup";
  if (step.kind !== "put") return STEP_TEXTS[step.kind];
  if (step.form === "none") return "discards an incomplete object";
  return `stores ${step.isFirst && step.isLast ? "" : "part of "}the ${step.form === "initial" ? "initial state" : "object"}`;
}

function describe({ name, object, result, changes, steps, session }: SlotRecord): DescribedCommand {
  const decoded = () => (changes instanceof Uint8Array ? decodeChanges(defaultCodec, changes) : changes);
  const outcome = [undefined, "rejected", "failed", "refused", undefined, "no such object"][result[0] ?? 0];
  const described = steps.map(describeStep);
  const subject = object === undefined ? name : `${name} on ${JSON.stringify(object)}`;
  const changed = changes.length === 0 ? [] : (describeChanges(decoded, BRIEF) ?? [`${changes.length} bytes of changes`]);
  return {
    text: `${subject} (${outcome ?? ([...changed, ...new Set(described)].join(", ") || "no changes")})`.trimStart(),
    changes: () => (changes.length === 0 ? [] : describeChanges(decoded, COMPLETE)),
    ...(session !== null && { session: decodeSessionRequest(session.request) }),
  };
}
