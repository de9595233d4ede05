/** Serves one call of the control protocol on a connection, with one line of JSON for each message. */
import type { Socket } from "node:net";
import { clearInterval, setInterval } from "node:timers";
import { RaftError } from "../../runtime/api/errors.js";
import { invalid } from "../../runtime/api/given-options.js";
import { asError } from "../../runtime/task.js";
import { type ControlReply, type ControlRequest, dataOfError } from "./protocol.js";
import { ControlCall } from "./service.js";

const MAX_REQUEST_BYTES = 64 * 1024;
/** A client that keeps the member waiting for this many seconds is disconnected, because its backup keeps a snapshot on disk. */
const STALL_SECONDS = 30;

type Execute = (request: ControlRequest, call: ControlCall) => Promise<unknown>;

/** Tests shorten `secondMs`. */
export function serveConnection(socket: Socket, execute: Execute, secondMs = 1000): void {
  /** Null while it is the member's turn. Ticks are counted, so that a pause of this process does not count against the client. */
  let waitedSeconds: number | null = 0;
  const timer = setInterval(() => {
    if (waitedSeconds === null) return;
    waitedSeconds += 1;
    if (waitedSeconds >= STALL_SECONDS) socket.destroy();
  }, secondMs).unref();
  const call = new ControlCall((json) => {
    const hasSpace = socket.write(`${json}\n`);
    if (!hasSpace) waitedSeconds ??= 0;
    return hasSpace;
  });
  socket.on("drain", () => {
    waitedSeconds = null;
    call.drained();
  });
  for (const event of ["end", "error"]) socket.on(event, () => socket.destroy());
  socket.on("close", () => {
    clearInterval(timer);
    call.ended();
  });

  const respond = async (line: Buffer): Promise<void> => {
    waitedSeconds = null;
    try {
      await call.send({ result: await execute(parseRequest(line), call) });
    } catch (error) {
      await call.send(errorReply(error));
    }
    waitedSeconds = 0;
    socket.end();
  };
  /** Null once the request is complete. The socket is still read afterwards, to notice when the client disconnects. */
  let received: Buffer | null = Buffer.alloc(0);
  socket.on("data", (chunk: Buffer) => {
    if (received === null) return;
    received = Buffer.concat([received, chunk]);
    const end = received.indexOf("\n");
    if (end < 0 && received.length <= MAX_REQUEST_BYTES) return;
    respond(end < 0 ? received : received.subarray(0, end)).catch(() => socket.destroy());
    received = null;
  });
}

function parseRequest(line: Buffer): ControlRequest {
  if (line.length > MAX_REQUEST_BYTES) throw invalid(`the request exceeds the limit of ${MAX_REQUEST_BYTES} bytes`);
  try {
    const request = JSON.parse(line.toString()) as ControlRequest;
    if (typeof request.method === "string") return request;
  } catch {
    // Reported below.
  }
  throw invalid("the request is not a line of JSON with a method: use this socket through the quorate command");
}

function errorReply(error: unknown): ControlReply {
  if (error instanceof RaftError) return { error: dataOfError(error) };
  return errorReply(new RaftError("failed", asError(error).message, { outcome: "unknown", retry: "never" }));
}
