/** The chunks of a transfer with the job `cut` (../host/backups/cut.ts). They need peer protocol 16. */
import { type Field, listOf, oneOf, struct, text, u32, u32List } from "./fields.js";

/** Keeps a reply in which every group has failed below the size of a chunk. */
export const MAX_CUT_GROUPS = 512;
export const MAX_CUT_REASON_CHARACTERS = 160;

export interface CutRequest {
  readonly step: "prepare" | "hold" | "capture" | "release";
  readonly groups: readonly number[];
}

export interface CutReply {
  /** Only after `prepare`: the groups that have no events, and cannot be held. */
  readonly unversioned: readonly number[];
  readonly failures: readonly { readonly group: number; readonly reason: string }[];
}

export const cutRequest: Field<CutRequest> = struct<CutRequest>({
  step: oneOf(["prepare", "hold", "capture", "release"]),
  groups: u32List(MAX_CUT_GROUPS),
});

export const cutReply: Field<CutReply> = struct<CutReply>({
  unversioned: u32List(MAX_CUT_GROUPS),
  failures: listOf(struct({ group: u32, reason: text(3 * MAX_CUT_REASON_CHARACTERS) }), MAX_CUT_GROUPS, "groups"),
});
