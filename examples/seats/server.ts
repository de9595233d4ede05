/**
 * A seat reservation service with expiring holds, a live seat map and e-mails, replicated across three processes.
 *
 *   node server.js a                 run a, b and c in three terminals, and open the address that each prints
 *   node server.js a 2               restart them one at a time with the second release
 *
 *   curl -X POST 'localhost:7500/hold?id=S1&customer=ada'       returns a code
 *   curl -X POST 'localhost:7501/book?id=S1&code=CODE'
 *   curl -X POST 'localhost:7502/waitlist?customer=bob'         from the second release on
 *
 * Point a readiness probe at /ready, and Prometheus at /metrics. Keep both, and /status, away from the public. config.ts lists the
 * settings. Backups and membership changes need no code here: see docs/guides/deployment.md.
 */
import { once } from "node:events";
import { appendFile } from "node:fs/promises";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { openRaftNode } from "@quorate/raft";
import { http, id, mailFile, nodeOptions, release } from "./config.js";
import { BadRequest, sendError } from "./errors.js";
import { PAGE } from "./page.js";

/** How long a shutdown waits for requests, and then for e-mails. It exceeds the timeout of a command. */
const DRAIN_MS = 10_000;

// A real service has only its current release. This one contains both, so that you can deploy and roll back.
const { seats } = (await import(release === "2" ? "./seats-v2.js" : "./seats-v1.js")) as typeof import("./seats-v2.js");
const node = await openRaftNode({ ...nodeOptions, stateMachine: seats, logger: console });
const client = seats.client(node);

// This file stands in for a mail provider, which would use the key to drop duplicates.
const mail = seats.handle(node, {
  booked: (booking, { key }) => appendFile(mailFile, `${JSON.stringify({ key, ...booking })}\n`, { mode: 0o600 }),
});

const ROUTES = new Map<string, (parameter: (name: string) => string) => unknown>([
  ["POST /hold", (parameter) => client.hold(parameter("id"), parameter("customer"))],
  ["POST /book", (parameter) => client.book(parameter("id"), parameter("code"))],
  ["GET /status", () => node.status()],
  ["GET /seats", () => client.read((state) => Array.from(state.seats, ([id, seat]) => ({ id, ...seat, code: undefined })))],
]);
if (release === "2") ROUTES.set("POST /waitlist", (parameter) => client.joinWaitlist(parameter("customer")));

const mapStreams = new Set<ServerResponse>();

/** Sends the seat map as server-sent events. While the browser is slow, the watch skips to the latest map. */
async function streamMap(response: ServerResponse): Promise<void> {
  const gone = new AbortController();
  mapStreams.add(response);
  response.on("close", () => {
    mapStreams.delete(response);
    gone.abort();
  });
  response.setHeader("content-type", "text/event-stream");
  const maps = seats.watch(node, (state) => Array.from(state.seats, ([id, { status }]) => [id, status]), { signal: gone.signal });
  for await (const map of maps) await new Promise((sent) => response.write(`data: ${JSON.stringify(map)}\n\n`, sent));
  response.end();
}

async function respond(route: string, query: URLSearchParams, response: ServerResponse): Promise<void> {
  if (route === "GET /map") return streamMap(response);
  if (route === "GET /") return void response.setHeader("content-type", "text/html; charset=utf-8").end(PAGE);
  if (route === "GET /metrics") return void response.setHeader("content-type", "text/plain; version=0.0.4").end(node.metrics());
  if (route === "GET /ready") {
    const { ready, reason } = node.readiness();
    return void response.writeHead(ready ? 200 : 503).end(`${reason ?? "ready"}\n`);
  }
  const handler = ROUTES.get(route);
  if (handler === undefined) return void response.writeHead(404).end();
  const result = await handler((name) => {
    const value = query.get(name) ?? "";
    if (value.trim() === "" || value.length > 100) throw new BadRequest(`${name} must have 1 to 100 characters`);
    return value;
  });
  response.setHeader("content-type", "application/json").end(`${JSON.stringify(result ?? null)}\n`);
}

const server = createServer((request, response) => {
  const [path, query] = (request.url ?? "").split("?");
  // During a shutdown, a kept-alive connection must not bring further requests.
  response.on("close", () => server.listening || request.socket.end());
  respond(`${request.method} ${path}`, new URLSearchParams(query), response).catch((error: unknown) =>
    sendError(response, error),
  );
});
const signaled = new Promise<null>((resolve) => {
  for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => resolve(null));
});
await once(server.listen(http), "listening");
console.log(`${id} runs release ${release} at http://${http.host}:${(server.address() as AddressInfo).port}`);

// The logger reports why a node has stopped. A supervisor should restart a member that has failed, but not one that was removed.
const failure = await Promise.race([signaled, node.failed]);
if (failure?.code === "failed") process.exitCode = 1;

// Requests and e-mails in progress need the node, so it closes last. Browsers reconnect to the map by themselves.
for (const stream of mapStreams) stream.destroy();
setTimeout(() => server.closeAllConnections(), DRAIN_MS).unref();
await once(server.close(), "close");
await mail.close({ timeoutMs: DRAIN_MS });
await node.close();
