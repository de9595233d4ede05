/**
 * A header block: a HEADERS frame, followed by CONTINUATION frames until one is marked as the last. Nothing else may come in
 * between.
 */
import { ConnectionError, ErrorCode } from "./frames.js";

/** The maximum size of a block before decompression. */
const MAX_BYTES = 64 * 1024;
/** Frames may be empty, so their number needs a limit too. */
const MAX_FRAMES = 64;

export class HeaderBlock {
  readonly streamId: number;
  readonly isLast: boolean;
  readonly #parts: Buffer[] = [];
  #bytes = 0;

  /** `isLast`: the request ends with these headers. */
  constructor(streamId: number, isLast: boolean) {
    this.streamId = streamId;
    this.isLast = isLast;
  }

  add(part: Buffer): void {
    this.#bytes += part.length;
    if (this.#bytes > MAX_BYTES || this.#parts.length === MAX_FRAMES) {
      throw new ConnectionError(
        ErrorCode.ENHANCE_YOUR_CALM,
        `a header block has more than ${MAX_BYTES} bytes, or than ${MAX_FRAMES} frames`,
      );
    }
    this.#parts.push(Buffer.from(part));
  }

  join(): Buffer {
    return Buffer.concat(this.#parts);
  }
}
