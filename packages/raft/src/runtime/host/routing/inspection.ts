/** The routed query behind `quorate group show`. The host serves it itself, so it works with every kind of state machine. */
import { encodeUtf8 } from "../../../core/utf8.js";
import type { MachineStatus } from "../../api/executor.js";
import { type MachineInspection, namedCallsOf } from "../../api/named-calls.js";
import type { Group } from "../../group/group.js";
import { statusOf } from "../../group/status/status.js";
import { addressOf, MISSING } from "../../wire/object-calls.js";

const NAME = encodeUtf8("quorate group show") as Uint8Array;
/** The format of a named query, but without the list of arguments that all of a program's queries have. */
export const INSPECTION = Uint8Array.of(0xc1, NAME.length, ...NAME);

export interface Inspection {
  readonly name: string;
  /** The shard that holds the object. The other fields then describe that shard, apart from `machine`. */
  readonly shard?: string;
  /** Null unless the group is an object or a shard. */
  readonly kind: string | null;
  readonly leader: string | null;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** The host whose replica is described. */
  readonly answeredBy: string;
  readonly appliedIndex: number;
  /** Null for a shard, and unless the state machine is from `defineMachine`. */
  readonly machine: MachineInspection | null;
  /** Only for a shard. */
  readonly objects?: MachineStatus["objects"];
}

export function isInspection(addressed: Uint8Array): boolean {
  const message = addressOf(addressed)?.message ?? addressed;
  return message.length === INSPECTION.length && message.every((byte, at) => byte === INSPECTION[at]);
}

/** Returns an `Inspection` as JSON, or the result for a missing object. */
export function inspectGroup(node: Group, machine: object, message: Uint8Array): Uint8Array {
  const object = addressOf(message)?.object;
  const described = namedCallsOf(machine)?.inspect(machine, object) ?? null;
  if (object !== undefined && described === null) return Uint8Array.of(MISSING);
  const { id, leader, voters, learners, lastApplied } = statusOf(node);
  const inspection: Inspection = {
    name: object === undefined ? (node.name ?? "") : `${node.kind}/${object}`,
    ...(object !== undefined && { shard: node.name ?? "" }),
    kind: node.kind ?? null,
    leader: leader?.name ?? null,
    voters,
    learners,
    answeredBy: id,
    appliedIndex: lastApplied,
    machine: described,
    ...(object === undefined && { objects: node.executor?.status().objects }),
  };
  // JSON escapes lone surrogates, so it can always be encoded.
  return encodeUtf8(JSON.stringify(inspection)) as Uint8Array;
}
