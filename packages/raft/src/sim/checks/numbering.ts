/** The operation number that the simulator puts before each command, so that it can follow the command through the log. */

export const NUMBER_BYTES = 8;

/** The number of every entry that a versioned machine appends by itself, such as a timer. Clients count from 1. */
export const OWN_OPERATION = 0;

/** An entry that several operations share gets a number from here on. */
export const FIRST_SHARED = 2 ** 40;

/** A command with its number. */
export function numbered(operation: number, command: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(NUMBER_BYTES + command.length);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, operation % 2 ** 32, true);
  view.setUint32(4, Math.floor(operation / 2 ** 32), true);
  bytes.set(command, NUMBER_BYTES);
  return bytes;
}

export function numberOf(command: Uint8Array): number {
  const view = new DataView(command.buffer, command.byteOffset, command.byteLength);
  return view.getUint32(0, true) + view.getUint32(4, true) * 2 ** 32;
}
