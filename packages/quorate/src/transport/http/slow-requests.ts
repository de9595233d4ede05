/**
 * Closes HTTP/1.1 connections whose request does not complete in time. Node's server does this only for sockets that it accepted
 * itself, but the client port hands it sockets that are already accepted.
 */
import type { IncomingMessage, Server } from "node:http";
import type { Duplex } from "node:stream";

const TIMEOUT_RESPONSE = "HTTP/1.1 408 Request Timeout\r\nConnection: close\r\n\r\n";

/**
 * An idle connection is closed after this part of the timeout. Node's default of five seconds is a common polling interval, and a
 * request that is sent while its connection closes fails.
 */
const KEEP_ALIVE_RATIO = 0.8;

const timers = new WeakMap<Duplex, NodeJS.Timeout>();

/** Exempts a request whose body is a stream of messages, which may stay open indefinitely. */
export function allowOpenBody({ socket }: IncomingMessage): void {
  clearTimeout(timers.get(socket));
}

export function limitRequestTime(server: Server, timeoutMs: number): void {
  server.keepAliveTimeout = Math.floor(KEEP_ALIVE_RATIO * timeoutMs);
  const begin = (socket: Duplex): void => {
    clearTimeout(timers.get(socket));
    if (socket.destroyed) return;
    const expired = (): void => {
      socket.end(TIMEOUT_RESPONSE);
      socket.destroy();
    };
    timers.set(socket, setTimeout(expired, timeoutMs).unref());
  };
  server.on("connection", (socket) => {
    begin(socket);
    socket.once("close", () => {
      clearTimeout(timers.get(socket));
      timers.delete(socket);
    });
  });
  server.on("request", (request, response) => {
    const { socket } = request;
    // A pipelined response waits for the one before it, which may be a stream that never ends. Node stops reading the socket
    // meanwhile, so it would not even notice that the client has gone.
    if (response.socket === null) {
      const queued = setTimeout(() => socket.destroy(), timeoutMs).unref();
      response.once("socket", () => clearTimeout(queued));
    }
    request.once("end", () => clearTimeout(timers.get(socket)));
    // The next request on the connection, or the unread rest of this one.
    response.once("finish", () => begin(socket));
  });
}
