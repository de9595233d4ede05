/** The `startRevision` command sets the revision of a store that has never been written to. Its body has the revision as field 1. */
import { WireReader, WireWriter } from "../../protocol/wire-format.js";
import { encodeCommand } from "../commands.js";

export function startRevisionCommand(revision: number): Uint8Array {
  const writer = new WireWriter(16);
  writer.int64Field(1, revision);
  return encodeCommand("startRevision", writer.finish());
}

export function decodeStartRevision(command: Uint8Array): number {
  const reader = new WireReader(command, 1);
  return reader.tag() === 0x08 ? reader.int64() : 0;
}
