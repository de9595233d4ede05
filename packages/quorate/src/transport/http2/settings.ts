/** SETTINGS frames. Source: RFC 9113, section 6.5. */
import {
  ConnectionError,
  DEFAULT_FRAME_BYTES,
  ErrorCode,
  MAX_FRAME_BYTES,
  MAX_WINDOW_BYTES,
  readUint32,
  Setting,
  writeUint32,
} from "./frames.js";
import type { Sender } from "./sender.js";

const SETTING_BYTES = 6;

export function encodeSettings(settings: readonly (readonly [setting: number, value: number])[]): Buffer {
  const payload = Buffer.alloc(settings.length * SETTING_BYTES);
  for (const [index, [setting, value]] of settings.entries()) {
    payload.writeUInt16BE(setting, index * SETTING_BYTES);
    writeUint32(payload, index * SETTING_BYTES + 2, value);
  }
  return payload;
}

/** Applies the peer's settings. Returns by how much the windows of open streams grow. */
export function applySettings(payload: Buffer, sender: Sender): number {
  if (payload.length % SETTING_BYTES !== 0) {
    throw new ConnectionError(
      ErrorCode.FRAME_SIZE_ERROR,
      `SETTINGS has ${payload.length} bytes, not a multiple of ${SETTING_BYTES}`,
    );
  }
  const windowBefore = sender.initialWindow;
  for (let at = 0; at < payload.length; at += SETTING_BYTES) apply(payload.readUInt16BE(at), readUint32(payload, at + 2), sender);
  return sender.initialWindow - windowBefore;
}

function apply(setting: number, value: number, sender: Sender): void {
  switch (setting) {
    case Setting.HEADER_TABLE_SIZE:
      sender.encoder.setTableBytes(value);
      break;
    case Setting.ENABLE_PUSH:
      if (value > 1) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, `ENABLE_PUSH is ${value}, neither 0 nor 1`);
      break;
    case Setting.INITIAL_WINDOW_SIZE:
      if (value > MAX_WINDOW_BYTES)
        throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, `a window of ${value} bytes is too large`);
      sender.initialWindow = value;
      break;
    case Setting.MAX_FRAME_SIZE:
      if (value < DEFAULT_FRAME_BYTES || value > MAX_FRAME_BYTES) {
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, `MAX_FRAME_SIZE is ${value}`);
      }
      // Larger frames would only make streams wait longer for each other.
      break;
    default:
  }
}
