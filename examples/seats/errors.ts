/** Turns errors into HTTP responses. */
import type { ServerResponse } from "node:http";
import { RaftError, Rejection } from "@quorate/raft";

export class BadRequest extends Error {}

/** Only our own messages are meant for customers. Those of other errors can contain addresses and paths. */
export function describeError(error: unknown): { status: number; text: string } {
  if (error instanceof BadRequest) return { status: 400, text: error.message };
  if (error instanceof Rejection) return { status: 409, text: error.message };
  if (error instanceof RaftError && error.reason === "keyReused")
    return { status: 422, text: "this Idempotency-Key was already used for a different request" };
  if (error instanceof RaftError && error.option === "key")
    return { status: 400, text: "the Idempotency-Key must have 1 to 1024 characters" };
  if (error instanceof RaftError && error.code !== "invalidArgument" && error.code !== "tooLarge") {
    if (error.outcome !== "not-executed")
      return { status: 504, text: "the request may have taken effect: check before you retry" };
    return { status: 503, text: "the service is unavailable, and nothing was changed: try again" };
  }
  return { status: 500, text: "internal error" };
}

export function sendError(response: ServerResponse, error: unknown): void {
  const { status, text } = describeError(error);
  if (status === 500) console.error(error);
  if (response.headersSent) return void response.destroy();
  if (status === 503) response.setHeader("retry-after", "1");
  response.writeHead(status, { "content-type": "text/plain; charset=utf-8" }).end(`${text}\n`);
}
