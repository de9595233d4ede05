/** The routed query behind `quorate group show`. The host serves it itself, so it works with every kind of state machine. */
import { encodeUtf8 } from "../../../core/utf8.js";
import { type MachineInspection, namedCallsOf } from "../../api/named-calls.js";
import type { Group } from "../../group/group.js";
import { statusOf } from "../../group/status/status.js";

const NAME = encodeUtf8("quorate group show") as Uint8Array;
/** The format of a named query, but without the list of arguments that all of a program's queries have. */
export const INSPECTION = Uint8Array.of(0xc1, NAME.length, ...NAME);

export interface Inspection {
  readonly name: string;
  /** Null unless the group is an object. */
  readonly kind: string | null;
  readonly leader: string | null;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** The host whose replica is described. */
  readonly answeredBy: string;
  readonly appliedIndex: number;
  /** Null unless the state machine is from `defineMachine`. */
  readonly machine: MachineInspection | null;
}

export function isInspection(message: Uint8Array): boolean {
  return message.length === INSPECTION.length && message.every((byte, at) => byte === INSPECTION[at]);
}

/** Returns an `Inspection` as JSON. */
export function inspectGroup(node: Group, machine: object): Uint8Array {
  const { id, leader, voters, learners, lastApplied } = statusOf(node);
  const inspection: Inspection = {
    name: node.name ?? "",
    kind: node.kind ?? null,
    leader: leader?.name ?? null,
    voters,
    learners,
    answeredBy: id,
    appliedIndex: lastApplied,
    machine: namedCallsOf(machine)?.inspect(machine) ?? null,
  };
  // JSON escapes lone surrogates, so it can always be encoded.
  return encodeUtf8(JSON.stringify(inspection)) as Uint8Array;
}
