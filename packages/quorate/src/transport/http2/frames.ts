/** The frames of HTTP/2 as numbers. Source: RFC 9113, sections 4, 6 and 7. */

export const FRAME_HEADER_BYTES = 9;

export const FrameType = {
  DATA: 0,
  HEADERS: 1,
  PRIORITY: 2,
  RST_STREAM: 3,
  SETTINGS: 4,
  PUSH_PROMISE: 5,
  PING: 6,
  GOAWAY: 7,
  WINDOW_UPDATE: 8,
  CONTINUATION: 9,
} as const;

export const Flag = {
  /** For SETTINGS and PING. */
  ACK: 0x1,
  /** For DATA and HEADERS. */
  END_STREAM: 0x1,
  END_HEADERS: 0x4,
  PADDED: 0x8,
  PRIORITY: 0x20,
} as const;

export const Setting = {
  HEADER_TABLE_SIZE: 1,
  ENABLE_PUSH: 2,
  MAX_CONCURRENT_STREAMS: 3,
  INITIAL_WINDOW_SIZE: 4,
  MAX_FRAME_SIZE: 5,
  MAX_HEADER_LIST_SIZE: 6,
} as const;

export const ErrorCode = {
  NO_ERROR: 0x0,
  PROTOCOL_ERROR: 0x1,
  INTERNAL_ERROR: 0x2,
  FLOW_CONTROL_ERROR: 0x3,
  STREAM_CLOSED: 0x5,
  FRAME_SIZE_ERROR: 0x6,
  REFUSED_STREAM: 0x7,
  CANCEL: 0x8,
  COMPRESSION_ERROR: 0x9,
  ENHANCE_YOUR_CALM: 0xb,
  INADEQUATE_SECURITY: 0xc,
} as const;

/** The defaults before a side has seen the other's settings. */
export const DEFAULT_WINDOW_BYTES = 65_535;
export const DEFAULT_FRAME_BYTES = 16_384;
export const MAX_FRAME_BYTES = 2 ** 24 - 1;
export const MAX_WINDOW_BYTES = 2 ** 31 - 1;

/** The peer broke a rule. The connection ends with this code. */
export class ConnectionError extends Error {
  override readonly name = "ConnectionError";
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

/** Returns where the frame's payload begins. */
export function writeFrameHeader(
  into: Buffer,
  at: number,
  length: number,
  type: number,
  flags: number,
  streamId: number,
): number {
  into[at] = length >>> 16;
  into[at + 1] = length >>> 8;
  into[at + 2] = length;
  into[at + 3] = type;
  into[at + 4] = flags;
  writeUint32(into, at + 5, streamId);
  return at + FRAME_HEADER_BYTES;
}

export function writeUint32(into: Buffer, at: number, value: number): void {
  into[at] = value >>> 24;
  into[at + 1] = value >>> 16;
  into[at + 2] = value >>> 8;
  into[at + 3] = value;
}

export function readUint32(from: Buffer, at: number): number {
  return (readUint24(from, at) * 256 + (from[at + 3] as number)) >>> 0;
}

export function readUint24(from: Buffer, at: number): number {
  return ((from[at] as number) << 16) | ((from[at + 1] as number) << 8) | (from[at + 2] as number);
}

export function protocolError(message: string): ConnectionError {
  return new ConnectionError(ErrorCode.PROTOCOL_ERROR, message);
}

export const PRIORITY_BYTES = 5;

const PAYLOAD_BYTES: ReadonlyMap<number, number> = new Map([
  [FrameType.PRIORITY, PRIORITY_BYTES],
  [FrameType.RST_STREAM, 4],
  [FrameType.PING, 8],
  [FrameType.WINDOW_UPDATE, 4],
]);

/** Some frames have a fixed length. */
export function checkLength(type: number, bytes: number): void {
  const right = PAYLOAD_BYTES.get(type) ?? bytes;
  if (bytes !== right)
    throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, `a frame of type ${type} has ${bytes} bytes, not ${right}`);
}

/** How many bytes of padding follow the data of a padded frame. Does not count the byte with their number. */
export function paddingOf(buffer: Buffer, start: number, end: number): number {
  if (start === end) throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "a padded frame does not say how much padding it has");
  const padding = buffer[start] as number;
  if (end - start < 1 + padding) throw protocolError(`a frame of ${end - start} bytes has ${padding} bytes of padding`);
  return padding;
}
