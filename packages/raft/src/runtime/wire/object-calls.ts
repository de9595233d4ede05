/**
 * A command or query for a shard names its object: the byte 0xc6, whether it may create the object u8, the name as text, and the message.
 * No log stores these bytes.
 */
import { ByteReader, ByteWriter, decoding } from "../../core/bytes.js";
import { MAX_GROUP_NAME_BYTES } from "../api/options.js";
import { bytesOf, type Command, TypedCall } from "../api/typed-call.js";

const ADDRESSED = 0xc6;
const HEADER_BYTES = 4;
/** The first byte of the result for a missing object. The rest is empty, or the result of a command that has rejected `initial`. */
export const MISSING = 5;

export interface Addressed<Message extends Command = Command> {
  readonly object: string;
  readonly mayCreate: boolean;
  readonly message: Message;
}

/** Keeps a typed call unencoded on its way to a leader in this process. */
class ObjectCall extends TypedCall implements Addressed {
  readonly object: string;
  readonly mayCreate: boolean;
  readonly message: TypedCall;

  constructor(object: string, mayCreate: boolean, message: TypedCall) {
    super(message.name, message.args, HEADER_BYTES + object.length + message.length);
    this.object = object;
    this.mayCreate = mayCreate;
    this.message = message;
  }

  encode(): Uint8Array {
    return addressed(this.object, this.mayCreate, bytesOf(this.message));
  }
}

export function addressed(object: string, mayCreate: boolean, message: Uint8Array): Uint8Array;
export function addressed(object: string, mayCreate: boolean, message: Command): Command;
export function addressed(object: string, mayCreate: boolean, message: Command): Command {
  if (!(message instanceof Uint8Array)) return new ObjectCall(object, mayCreate, message);
  const writer = new ByteWriter(HEADER_BYTES + object.length + message.length);
  writer.u8(ADDRESSED);
  writer.u8(Number(mayCreate));
  writer.text(object);
  writer.raw(message);
  return writer.finish();
}

/** Returns null for a message that names no object. */
export function addressOf(message: Uint8Array): Addressed<Uint8Array> | null;
export function addressOf(message: Command): Addressed | null;
export function addressOf(message: Command): Addressed | null {
  if (!(message instanceof Uint8Array)) return message instanceof ObjectCall ? message : null;
  return message[0] === ADDRESSED ? decodeAddress(message) : null;
}

function decodeAddress(bytes: Uint8Array): Addressed | null {
  const reader = new ByteReader(bytes, 1);
  const address = decoding(() => ({
    mayCreate: reader.flag(),
    object: reader.text(MAX_GROUP_NAME_BYTES),
    message: reader.raw(reader.remaining),
  }));
  return address.ok ? address.value : null;
}
