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
 * Data is stored in ./data, or in DATA if that is set. PEER_PORTS and HTTP_PORTS each list three ports.
 */
import { appendFile } from "node:fs/promises";
import { createServer, type ServerResponse } from "node:http";
import { join } from "node:path";
import { openRaftNode, RaftError, Rejection } from "@quorate/raft";
import { PAGE } from "./page.js";

const [id = "a", release = "1"] = process.argv.slice(2);
const { DATA = "data", PEER_PORTS = "7400,7401,7402", HTTP_PORTS = "7500,7501,7502" } = process.env;
const names = ["a", "b", "c"];
const cluster = names.map((name, index) => ({ name, address: `127.0.0.1:${PEER_PORTS.split(",")[index]}` }));
const port = Number(HTTP_PORTS.split(",")[names.indexOf(id)]);

// A real service has only its current release. This one contains both, so that you can deploy and roll back.
const { seats } = (await import(release === "2" ? "./seats-v2.js" : "./seats-v1.js")) as typeof import("./seats-v2.js");
const node = await openRaftNode({ id, cluster, directory: join(DATA, id), stateMachine: seats });
const client = seats.client(node);

// This file stands in for a mail provider, which would use the key to drop duplicates.
const mail = seats.handle(node, {
  booked: (booking, { key }) => appendFile(join(DATA, "mail.jsonl"), `${JSON.stringify({ key, ...booking })}\n`),
});

const ROUTES = new Map<string, (parameter: (name: string) => string) => unknown>([
  ["POST /hold", (parameter) => client.hold(parameter("id"), parameter("customer"))],
  ["POST /book", (parameter) => client.book(parameter("id"), parameter("code"))],
  ["GET /status", () => node.status()],
  ["GET /seats", () => client.read((state) => Array.from(state.seats, ([id, seat]) => ({ id, ...seat, code: undefined })))],
]);
if (release === "2") ROUTES.set("POST /waitlist", (parameter) => client.joinWaitlist(parameter("customer")));

/** Sends the seat map as server-sent events. While the browser is slow, the watch skips to the latest map. */
async function streamMap(response: ServerResponse): Promise<void> {
  const gone = new AbortController();
  response.on("close", () => gone.abort());
  response.setHeader("content-type", "text/event-stream");
  const maps = seats.watch(node, (state) => Array.from(state.seats, ([id, { status }]) => [id, status]), { signal: gone.signal });
  for await (const map of maps) await new Promise((sent) => response.write(`data: ${JSON.stringify(map)}\n\n`, sent));
  response.end();
}

async function respond(route: string, query: URLSearchParams, response: ServerResponse): Promise<void> {
  if (route === "GET /map") return streamMap(response);
  if (route === "GET /") return void response.setHeader("content-type", "text/html; charset=utf-8").end(PAGE);
  const handler = ROUTES.get(route);
  if (handler === undefined) return void response.writeHead(404).end();
  const result = await handler((name) => query.get(name) ?? "");
  response.setHeader("content-type", "application/json").end(`${JSON.stringify(result ?? null)}\n`);
}

const server = createServer((request, response) => {
  const [path, query] = (request.url ?? "").split("?");
  respond(`${request.method} ${path}`, new URLSearchParams(query), response).catch((error: unknown) => {
    if (response.headersSent) return void response.destroy();
    const status = error instanceof Rejection ? 409 : error instanceof RaftError ? 503 : 500;
    response.writeHead(status, { "content-type": "text/plain; charset=utf-8" });
    response.end(`${error instanceof Error ? error.message : String(error)}\n`);
  });
});
server.listen(port, "127.0.0.1", () => console.log(`${id} runs release ${release} at http://127.0.0.1:${port}`));

async function shutDown(): Promise<void> {
  server.close();
  await mail.close();
  await node.close();
  server.closeAllConnections();
}
process.once("SIGTERM", () => void shutDown()).once("SIGINT", () => void shutDown());
