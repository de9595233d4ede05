/** Sends one discovery probe: connects to a peer port, authenticates like a peer, writes a request and reads the response. */
import type { Socket } from "node:net";
import { decoding } from "../../core/bytes.js";
import { ProbeRefused } from "../../runtime/ports.js";
import { decodeResponse, encodeProbe, HandshakeReader, isProbe } from "../../runtime/wire/handshake.js";
import type { PeerSecurity } from "../tls/peer-security.js";
import { connectionErrorText, isRefusal, parseAddress } from "./address.js";
import { dial } from "./dial.js";
import type { TcpSettings } from "./options.js";

interface ProbeSettings extends TcpSettings {
  /** The default is short, because the next probe can use a late answer. */
  readonly lookupTimeoutMs?: number;
}

/** Calls `done` once, and never before it returns. Returns a function that cancels the probe without a callback. */
export function sendProbe(
  address: string,
  request: Uint8Array,
  security: PeerSecurity | null,
  { connectTimeoutMs, handshakeTimeoutMs, lookupTimeoutMs = 2 * connectTimeoutMs }: ProbeSettings,
  done: (error: Error | null, response: Uint8Array | null) => void,
): () => void {
  const target = parseAddress(address);
  if (target === null) {
    const immediate = setImmediate(() => done(new Error("it is not a valid host:port"), null));
    return () => clearImmediate(immediate);
  }
  // Twice the usual timeout, because a probe is not repeated as quickly as a link's dial.
  let socket = dial(target, { lookupTimeoutMs, connectTimeoutMs: 2 * connectTimeoutMs, attempt: 0 });
  let timer: NodeJS.Timeout | undefined;
  let isOver = false;
  const cancel = (): void => {
    isOver = true;
    clearTimeout(timer);
    socket.destroy();
  };
  const finish = (failure: string | null, response: Uint8Array | null = null): void => {
    if (isOver) return;
    cancel();
    done(failure === null ? null : new Error(failure), response);
  };

  const watch = (current: Socket): void => {
    current.on("error", (error) => finish(security?.errorText(error) ?? connectionErrorText(error)));
    current.on("close", () => {
      if (current === socket) finish("it closed the connection");
    });
  };
  const exchange = (): void => {
    const reader = new HandshakeReader();
    socket.on("data", (chunk: Buffer) => {
      const read = decoding(() => {
        const envelope = reader.push(chunk);
        // Throws the reason if the response is a refusal.
        if (envelope !== null && !isProbe(envelope)) decodeResponse(envelope);
        return envelope;
      });
      if (!read.ok) finish(read.reason);
      else if (read.value !== null) finish(null, read.value.body);
    });
    socket.write(encodeProbe(request));
  };

  socket.once("error", (error) => {
    if (isOver || !isRefusal(error)) return;
    cancel();
    done(new ProbeRefused(connectionErrorText(error)), null);
  });
  watch(socket);
  socket.once("connect", () => {
    timer = setTimeout(() => finish(`no response within ${handshakeTimeoutMs} ms`), handshakeTimeoutMs);
    if (security === null) return exchange();
    socket = security.dial(socket, target.host);
    watch(socket);
    socket.once("secureConnect", exchange);
  });
  return cancel;
}
