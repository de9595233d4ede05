/** A channel to a member in another thread or process: the usual gRPC client, over a local socket. */
import type { Socket } from "node:net";
import { setTimeout } from "node:timers/promises";
import { CallCode, CallError, type CallOptions, Endpoint, RefusedCall, RemoteChannel } from "../client/index.js";
import { embeddedRefusal } from "./local-channel.js";
import { connectLocally, type SocketName } from "./local-socket.js";

const RETRY_MS = 20;
/** Calls wait this long for the socket before they fail and back off, so they continue as soon as a takeover is complete. */
const SOCKET_WAIT_MS = 2000;

export class SocketChannel extends RemoteChannel {
  readonly #closed: AbortController;

  constructor(directory: string, name: SocketName) {
    const closed = new AbortController();
    // As with a member in the same thread, calls wait for a leader, because there is no other member to try.
    super([new Endpoint(directory, { needsLeader: false, openSocket: () => untilConnected(directory, name, closed.signal) })]);
    this.#closed = closed;
  }

  override unary(path: string, request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    return super.unary(path, request, options).catch((error: unknown) => {
      throw error instanceof RefusedCall ? embeddedRefusal(error) : error;
    });
  }

  override close(): void {
    this.#closed.abort();
    super.close();
  }
}

async function untilConnected(directory: string, name: SocketName, closed: AbortSignal): Promise<Socket> {
  for (let waitedMs = 0; waitedMs < SOCKET_WAIT_MS && !closed.aborted; waitedMs += RETRY_MS) {
    const socket = await connectLocally(directory, name);
    if (socket !== null) return socket;
    await setTimeout(RETRY_MS);
  }
  throw new CallError(CallCode.UNAVAILABLE, "the member is not running, or is still starting", false);
}
