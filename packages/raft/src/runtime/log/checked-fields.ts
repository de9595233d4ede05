/**
 * The common header of files in a data directory: magic u32, format u16, the fields' length u32 and crc32c u32, and then the
 * fields.
 */
import { ByteWriter } from "../../core/bytes.js";
import { crc32c } from "../crc32c.js";
import { aligned } from "./record.js";

/** The size of the header before the fields. */
export const PREFIX_BYTES = 14;

/** The result is padded with zeros to a multiple of `blockBytes`. */
export function encodeChecked(magic: number, format: number, write: (fields: ByteWriter) => void, blockBytes = 1): Uint8Array {
  const body = new ByteWriter();
  write(body);
  const fields = body.finish();
  const length = aligned(PREFIX_BYTES + fields.length, blockBytes);
  const writer = new ByteWriter(length);
  writer.u32(magic);
  writer.u16(format);
  writer.u32(fields.length);
  writer.u32(crc32c(fields));
  writer.raw(fields);
  writer.raw(new Uint8Array(length - writer.length));
  return writer.finish();
}
