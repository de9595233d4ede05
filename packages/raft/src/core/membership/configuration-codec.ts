/**
 * The binary encoding of a configuration, used in log entries and snapshots. The encoding is canonical and the decoder rejects
 * any other form, so equal configurations have equal bytes on every node.
 *
 * Layout: version u8 = 1, flags u8 (bit 0: leases), count u8, then for each member, sorted by id: id text, name text, address
 * text, part u8. Texts have a two-byte length prefix.
 *
 * In `part`, bit 0 marks a voter, bit 1 an outgoing voter, and bit 2 a learner. For a staged change, bit 3 marks a learner to
 * promote, bit 4 a voter to remove, and bit 5 a voter to demote.
 */
import { ByteReader, ByteWriter, DecodeError, decoding } from "../bytes.js";
import type { MemberId } from "../types.js";
import { encodeUtf8 } from "../utf8.js";
import type { Configuration, MemberRecord } from "./configuration.js";

const VERSION = 1;
export const MAX_MEMBERS = 64;
const MAX_NAME_BYTES = 64;
/** A name, `#` and sixteen digits. */
const MAX_ID_BYTES = MAX_NAME_BYTES + 17;
const MAX_ADDRESS_BYTES = 256;

const VOTER = 1;
const OUTGOING = 2;
const LEARNER = 4;
const TO_PROMOTE = 8;
const TO_REMOVE = 16;
const TO_DEMOTE = 32;
/**
 * The valid roles. A member is a voter in the new set, the old set or both, or is a learner. An outgoing voter may also be a
 * learner.
 */
const PARTS: ReadonlySet<number> = new Set([
  VOTER,
  OUTGOING,
  VOTER | OUTGOING,
  LEARNER,
  OUTGOING | LEARNER,
  LEARNER | TO_PROMOTE,
  VOTER | TO_REMOVE,
  VOTER | TO_DEMOTE,
]);

/** Whether a configuration can list this member. */
export function isPossibleMember({ id, name, address }: MemberRecord): boolean {
  const fits = (text: string, min: number, max: number): boolean => {
    const length = encodeUtf8(text)?.length ?? -1;
    return length >= min && length <= max;
  };
  return fits(id, 1, MAX_ID_BYTES) && fits(name, 1, MAX_NAME_BYTES) && fits(address, 0, MAX_ADDRESS_BYTES);
}

/** Encodes a configuration as it is stored in the log and in snapshots. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const writer = new ByteWriter();
  const { staged } = configuration;
  writer.u8(VERSION);
  writer.u8(configuration.leases ? 1 : 0);
  writer.u8(configuration.members.length);
  for (const { id, name, address } of configuration.members) {
    writer.text(id);
    writer.text(name);
    writer.text(address);
    writer.u8(
      (configuration.voters.includes(id) ? VOTER : 0) |
        (configuration.votersOutgoing.includes(id) ? OUTGOING : 0) |
        (configuration.learners.includes(id) ? LEARNER : 0) |
        (staged?.promote.includes(id) === true ? TO_PROMOTE : 0) |
        (staged?.remove.includes(id) === true ? TO_REMOVE : 0) |
        (staged?.demote.includes(id) === true ? TO_DEMOTE : 0),
    );
  }
  return writer.finish();
}

/** Decodes the data of a `configuration` entry. Returns null unless it is the canonical encoding of a valid configuration. */
export function decodeConfiguration(bytes: Uint8Array): Configuration | null {
  const decoded = decoding(() => read(new ByteReader(bytes)));
  return decoded.ok ? decoded.value : null;
}

function read(reader: ByteReader): Configuration {
  if (reader.u8() !== VERSION) throw new DecodeError("has an unknown version");
  const leases = reader.flag();
  const count = reader.u8();
  if (count > MAX_MEMBERS) throw new DecodeError(`has ${count} members`);
  const members: MemberRecord[] = [];
  const parts: number[] = [];
  const names = new Set<string>();
  for (let position = 0; position < count; position += 1) {
    const id = reader.text(MAX_ID_BYTES);
    const name = reader.text(MAX_NAME_BYTES);
    const address = reader.text(MAX_ADDRESS_BYTES);
    const part = reader.u8();
    const before = members.at(-1);
    if (id === "" || name === "" || !PARTS.has(part) || names.has(name) || (before !== undefined && before.id >= id)) {
      throw new DecodeError(`has an invalid member at position ${position}`);
    }
    names.add(name);
    members.push({ id, name, address });
    parts.push(part);
  }
  reader.end();
  const having = (bit: number): readonly MemberId[] =>
    members.filter((_, position) => ((parts[position] ?? 0) & bit) !== 0).map(({ id }) => id);
  const [voters, votersOutgoing, learners] = [having(VOTER), having(OUTGOING), having(LEARNER)];
  const [promote, remove, demote] = [having(TO_PROMOTE), having(TO_REMOVE), having(TO_DEMOTE)];
  if (voters.length === 0) throw new DecodeError("has no voter");
  const isStaged = promote.length + remove.length + demote.length > 0;
  if (isStaged && (promote.length === 0 || votersOutgoing.length > 0)) throw new DecodeError("has an invalid staged change");
  return { voters, votersOutgoing, learners, members, leases, staged: isStaged ? { promote, remove, demote } : null };
}
