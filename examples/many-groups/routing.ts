/** Takes each request to a host that has a replica of its tenant. */
import { once } from "node:events";
import { type IncomingMessage, type ServerResponse, request as send } from "node:http";
import { pipeline } from "node:stream/promises";
import type { RaftHost } from "@quorate/raft";
import { httpOf } from "./config.js";

/** The host has no replica, and did nothing. */
const MISDIRECTED = 421;

export function noSuchTenant(response: ServerResponse): ServerResponse {
  return response.writeHead(404, { "content-type": "text/plain" }).end("there is no such tenant\n");
}

export async function route(host: RaftHost, tenant: string, response: ServerResponse, serve: () => Promise<unknown>) {
  // A location is a hint. If none of its hosts takes the request, ask for a fresh one.
  for (const refresh of [false, true]) {
    const location = await host.locate(tenant, { refresh });
    if (location === null) return noSuchTenant(response);
    if (location.local) return serve();
    if (response.req.headers["x-forwarded-by-host"] !== undefined) return response.writeHead(MISDIRECTED).end();
    for (const name of location.voters) if (await forward(name, response)) return response;
  }
  return response.writeHead(503).end("the tenant is unavailable, and nothing was changed: try again\n");
}

/** Returns false only if the request was certainly not executed. After any other failure, a retry could place an order twice. */
async function forward(name: string, response: ServerResponse): Promise<boolean> {
  const { method, url: path } = response.req;
  const request = send({ ...httpOf(name), method, path, headers: { "x-forwarded-by-host": "1" }, timeout: 15_000 }).end();
  request.on("timeout", () => request.destroy()).on("error", () => response.headersSent && response.destroy());
  try {
    const [reply] = (await once(request, "response")) as [IncomingMessage];
    if (reply.statusCode === MISDIRECTED) reply.resume();
    else await pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers));
  } catch (error) {
    // If the client has already disconnected, `pipeline` leaves the reply open, and a stream would keep this process alive.
    request.destroy();
    if ((error as NodeJS.ErrnoException).code === "ECONNREFUSED") return false;
    if (!response.headersSent) response.writeHead(504).end("the request may have taken effect: check before you retry\n");
  }
  return response.headersSent;
}
