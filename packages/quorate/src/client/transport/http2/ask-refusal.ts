/**
 * Finds out whether a server refuses this client's certificate. A Quorate server then sends a GOAWAY frame with the reason in place
 * of its settings (server/tls/refusal.ts). Like most HTTP/2 libraries, Node.js reports that only as a protocol error, so this reads
 * the frame from a connection of its own.
 */
import type { Socket } from "node:net";

/** The client's preface with empty settings (RFC 9113, 3.4), to which a server that accepts the client responds at once. */
const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0", "latin1");
const HEADER_BYTES = 9;
const GOAWAY = 7;
const INADEQUATE_SECURITY = 0xc;
/** The reason follows the last stream ID and the error code. */
const REASON_AT = HEADER_BYTES + 8;
const MAX_FRAME_BYTES = 16_384;

/** Resolves with the server's reason, or with null if it gives none in time. Closes the socket, which must be a new TLS socket. */
export function askRefusal(socket: Socket, timeoutMs: number): Promise<string | null> {
  return new Promise((resolve) => {
    const finish = (reason: string | null): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(reason);
    };
    const timer = setTimeout(finish, timeoutMs, null);
    let bytes = Buffer.alloc(0);
    socket.on("data", (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk]);
      if (bytes.length < HEADER_BYTES) return;
      const end = HEADER_BYTES + bytes.readUIntBE(0, 3);
      if (bytes[3] !== GOAWAY || end <= REASON_AT || end > MAX_FRAME_BYTES) return finish(null);
      if (bytes.length < end) return;
      finish(bytes.readUInt32BE(REASON_AT - 4) === INADEQUATE_SECURITY ? bytes.toString("utf8", REASON_AT, end) : null);
    });
    socket.on("error", () => finish(null)).on("close", () => finish(null));
    socket.write(PREFACE);
  });
}
