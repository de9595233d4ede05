/**
 * One host of a service with a shop for each tenant. Every shop is a Raft group with three replicas. start.ts runs five hosts, and
 * any of them accepts any request:
 *
 *   curl -X PUT localhost:7500/shops/acme
 *   curl -X POST 'localhost:7501/shops/acme/orders?item=anvil'
 *   curl localhost:7502/shops/acme/orders
 *   curl localhost:7503/shops/acme/live             streams the number of orders
 *   curl -X DELETE localhost:7504/shops/acme
 *
 * To add a sixth host, run `node server.js f`, and `quorate member add 127.0.0.1:7405 --data data/shops/a`. It takes its share of the
 * shops, and `quorate member retire f --data data/shops/a` takes them away again.
 *
 * Point a readiness probe at /ready, and Prometheus at /metrics. See docs/guides/many-groups.md.
 */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { openRaftHost, RaftError } from "@quorate/raft";
import { sendError } from "../seats/errors.js";
import { hostOptions, httpOf, id } from "./config.js";
import { shop } from "./shop.js";

const logger = { info() {}, warn: console.warn, error: console.error };
const host = await openRaftHost({ ...hostOptions, stateMachine: shop, placement: { replicas: 3 }, logger });

// This line stands in for a mail provider, which would use the key to drop duplicates.
host.onReplica((node, tenant) =>
  shop.handle(node, { ordered: (item, { key }) => console.log("receipt", JSON.stringify({ tenant, item, key })) }),
);

/** Resolves with the tenant's hosts. A tenant that exists keeps its data. */
async function create(tenant: string): Promise<unknown> {
  await host.createGroup(tenant);
  // The shop has been created, so a failed lookup must not become "nothing was changed". The shop may also be deleted by now.
  return (await host.locate(tenant).catch(() => null))?.voters ?? [];
}

async function serve(tenant: string, action: string, item: string, response: ServerResponse): Promise<unknown> {
  const route = host.route(tenant);
  if (action === "POST /orders") return json(response, await shop.at(route).order(item));
  if (action === "GET /orders") return json(response, await shop.at(route).orders());
  if (action !== "GET /live") return response.writeHead(404).end();
  // The watch follows the tenant from host to host, and ends if it is deleted.
  const gone = new AbortController();
  response.on("close", () => gone.abort()).setHeader("content-type", "text/event-stream");
  for await (const count of shop.watchQuery(route, "count", { signal: gone.signal }))
    await new Promise((sent) => response.write(`data: ${count}\n\n`, sent));
  return response.end();
}

function json(response: ServerResponse, value: unknown): unknown {
  return response.setHeader("content-type", "application/json").end(`${JSON.stringify(value)}\n`);
}

async function respond(response: ServerResponse): Promise<unknown> {
  const { method, url = "" } = response.req;
  const [path = "", query] = url.split("?");
  if (path === "/metrics")
    return response.setHeader("content-type", "text/plain; version=0.0.4").end(host.metrics({ groups: [] }));
  if (path === "/ready") {
    const { ready, reason } = host.readiness();
    return response.writeHead(ready ? 200 : 503).end(`${reason ?? "ready"}\n`);
  }
  const [, tenant, rest] = /^\/shops\/([\w-]{1,64})(\/\w+)?$/.exec(path) ?? [];
  if (tenant === undefined) return response.writeHead(404).end();
  if (method === "PUT" && rest === undefined) return json(response, await create(tenant));
  if (method === "DELETE" && rest === undefined) return host.removeGroup(tenant).then(() => response.writeHead(204).end());
  const item = new URLSearchParams(query).get("item") ?? "";
  return serve(tenant, `${method} ${rest}`, item, response);
}

/** A request that was in flight when its shop was deleted may have been executed. Its status is then 504, not 404. */
function fail(response: ServerResponse, error: unknown): void {
  const isMissing = error instanceof RaftError && error.reason === "groupNotFound" && error.outcome === "not-executed";
  if (isMissing && !response.headersSent)
    response.writeHead(404, { "content-type": "text/plain" }).end("there is no such tenant\n");
  else sendError(response, error);
}

const server = createServer((request, response) => {
  // During a shutdown, a kept-alive connection must not bring further requests.
  response.on("close", () => server.listening || request.socket.end());
  respond(response).catch((error: unknown) => fail(response, error));
});
await once(server.listen(httpOf(id)), "listening");
console.log(`${id} listens at http://127.0.0.1:${httpOf(id).port}`);

const signaled = new Promise<null>((resolve) => {
  for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => resolve(null));
});
if ((await Promise.race([signaled, host.failed]))?.code === "failed") process.exitCode = 1;
// Requests in progress get a second to finish. Streams never do.
setTimeout(() => server.closeAllConnections(), 1000).unref();
await once(server.close(), "close");
await host.close();
