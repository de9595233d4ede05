/** Checks and copies the arguments and the result of a typed call, instead of encoding them. */
import { type Command, TypedCall } from "../../runtime/api/typed-call.js";
import { defaultCodec, type MachineCodec } from "./codec.js";
import { Copier, type Inspector, isPrimitive } from "./copier.js";
import { writeJson } from "./json-writer.js";
import { commandOf, encodeCommand, encodeResult, withoutOmitted } from "./messages.js";
import type { SizeMeter } from "./size-meter.js";

/** A larger call is encoded at once, because its bytes take less space than its copy, and none in the heap. */
const MAX_UNENCODED_BYTES = 64 * 1024;
const NO_RESULT = encodeResult(defaultCodec, undefined);
const argumentsPath = (): string => "arguments";
const resultPath = (): string => "";

class Call extends TypedCall {
  encode(): Uint8Array {
    // The command may have run here in a batch that was never appended.
    this.result = undefined;
    return commandOf(this.name, writeJson(this.args));
  }
}

/** Throws InvalidValue, like `encodeCommand`. */
export function prepareCall(codec: MachineCodec, name: string, args: readonly unknown[], meter: SizeMeter): Command {
  if (codec !== defaultCodec) return encodeCommand(codec, name, args, meter);
  const copier = new Copier(argumentsPath, meter);
  const copies = withoutOmitted(args).map((each) => copier.copy(each, 1));
  if (copier.isPreserved) {
    // The copies wait in the heap, so `maxPendingBytes` must bound them too.
    const call = new Call(name, copies, 4 + name.length + Math.max(meter.used, meter.heapBytes >>> 1));
    return call.length <= MAX_UNENCODED_BYTES ? call : call.encode();
  }
  meter.beforeRoundTrip();
  return encodeCommand(codec, name, copies);
}

/** Returns the result to log. A result beyond `maxBytes` is encoded, so that it counts toward the entry's size as it does for any caller. */
export function keepResult(
  call: TypedCall,
  result: unknown,
  meter: SizeMeter,
  maxBytes: number,
  inspector?: Inspector,
): Uint8Array {
  const before = meter.used;
  const copier = isPrimitive(result) ? null : new Copier(resultPath, meter, inspector);
  if (copier === null) meter.add(result);
  const copy = copier === null ? result : copier.copy(result, 1);
  if (copier?.isPreserved === false) meter.beforeRoundTrip();
  if (copier?.isPreserved === false || meter.used - before > maxBytes) return encodeResult(defaultCodec, copy);
  call.result = copy;
  return NO_RESULT;
}
