/**
 * The idempotency key of an event names the group that has emitted it, so that a recipient can ask whether the event is still pending.
 * Its form is fixed, which lets a recipient find it between a program's own prefix and suffix. Logs store it, so it must not
 * change: `q`, the CRC-32C of the group's name in 8 hexadecimal digits, `-`, and 20 digits of a leader's random nonce and
 * counter.
 */
import { encodeUtf8Lossy } from "../../core/utf8.js";
import { crc32c } from "../crc32c.js";

const EVENT_KEY = /q[0-9a-f]{8}-[0-9a-f]{20}/g;
export const EVENT_KEY_LENGTH = 30;

/** Identifies a group in the keys of its events. A node without a host has the empty name. */
export function senderOf(group: string): number {
  return crc32c(encodeUtf8Lossy(group)) >>> 0;
}

/** `nonce` has 48 bits, and `count` has 32. */
export function eventKey(sender: number, nonce: number, count: number): string {
  const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, "0");
  return `q${hex(sender, 8)}-${hex(nonce, 12)}${hex(count, 8)}`;
}

export function senderIn(key: string): number {
  return Number.parseInt(key.slice(1, 9), 16);
}

/** The event keys in the key of a call, or null if it has none. */
export function eventKeysIn(text: string): string[] | null {
  return text.match(EVENT_KEY);
}
