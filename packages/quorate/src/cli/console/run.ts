/**
 * `quorate console`: relays a browser's requests to the console on an embedded member's local socket.
 *
 * Every user of the machine can connect to a loopback port, so each path must start with a random secret. A cookie would not do,
 * because browsers send a host's cookies to all of its ports. The headers are passed on, and the member checks the host name and
 * the origin as it does on a client port.
 */
import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { pipeline } from "node:stream/promises";
import { attach } from "../../embedded/attach.js";
import { ACTIONS_HEADER } from "../../server/http/local-protocol.js";
import { createServer, request } from "../../transport/http/node-http.js";
import { checkAttachable } from "../calls/channels.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import type { ConsoleSettings } from "./commands.js";

interface Host {
  readonly print: (line: string) => void;
  readonly stopRequested: Promise<unknown>;
}

const MAX_CONNECTIONS = 256;

export async function serveConsole(settings: ConsoleSettings, { print, stopRequested }: Host): Promise<ExitCode> {
  const { directory, port, actions } = settings;
  await checkAttachable(directory, "http");
  const prefix = `/${randomBytes(16).toString("hex")}`;
  const server = createServer((incoming, response) => {
    const path = pathBelow(prefix, incoming.url ?? "");
    if (path === null) refuse(response, 403, "open the link that quorate console has printed");
    else
      relay(settings, path, incoming, response).catch((error: Error) => refuse(response, 502, `${directory}: ${error.message}`));
  });
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(port, "127.0.0.1"), "listening").catch((error: NodeJS.ErrnoException) => {
    const reason = error.code === "EADDRINUSE" ? "it is already in use" : error.message;
    throw new CommandFailure(`cannot listen on port ${port}: ${reason}; choose another with --port`);
  });
  print(`The ${actions ? "" : "read-only "}console of ${directory} is at this private link (press Ctrl-C to stop):`);
  print(`http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}/console/`);
  await stopRequested;
  server.close();
  server.closeAllConnections();
  return 0;
}

/** Null unless the URL has the secret prefix, followed by a path of the console. The socket has other routes too. */
function pathBelow(prefix: string, url: string): string | null {
  const given = Buffer.from(url.slice(0, prefix.length));
  const path = url.slice(prefix.length);
  const hasSecret = given.length === prefix.length && timingSafeEqual(given, Buffer.from(prefix));
  return hasSecret && /^\/console(\/|$)/.test(path) ? path : null;
}

async function relay(
  { directory, actions }: ConsoleSettings,
  path: string,
  incoming: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const socket = await attach(directory, "http");
  if (response.destroyed) return void socket.destroy();
  response.once("close", () => socket.destroy());
  const headers = { ...incoming.headers, [ACTIONS_HEADER]: String(actions) };
  const reply = await new Promise<IncomingMessage>((resolve, reject) => {
    incoming.pipe(
      request({ createConnection: () => socket, method: incoming.method, path, headers }, resolve).on("error", reject),
    );
  });
  await pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers));
}

function refuse(response: ServerResponse, status: number, reason: string): void {
  if (response.headersSent) return void response.destroy();
  const headers = { "content-type": "text/plain; charset=utf-8", "x-content-type-options": "nosniff", connection: "close" };
  response.writeHead(status, headers).end(`${reason}\n`);
}
