/**
 * One host of a marketplace, in which every shop and every customer is an object with three replicas. start.ts runs five hosts, and
 * any of them accepts any request:
 *
 *   curl -X POST 'localhost:7500/shops/acme/orders?buyer=ada&item=anvil' -H 'Idempotency-Key: 1'    safe to repeat
 *   curl -X POST 'localhost:7501/customers/ada/reviews?shop=acme&item=anvil&stars=5'
 *   curl localhost:7502/shops/acme/ratings          also /shops, /shops/acme/orders and /customers/ada/purchases
 *   curl localhost:7503/shops/acme/live             streams the number of orders
 *   curl -X DELETE localhost:7504/shops/acme
 *
 * To add a sixth host, run `node server.js f`, and `quorate member add 127.0.0.1:7405 --data data/shops/a`. It takes its share of the
 * objects, and `quorate member retire f --data data/shops/a` takes them away again.
 *
 * Point a readiness probe at /ready, and Prometheus at /metrics. See docs/guides/objects.md.
 */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { openRaftHost, RaftError } from "@quorate/raft";
import { sendError } from "../seats/errors.js";
import { hostOptions, httpOf, id } from "./config.js";
import { connect, objects } from "./service.js";

const logger = { info() {}, warn: console.warn, error: console.error };
const host = await openRaftHost({ ...hostOptions, objects, logger });
connect(host);
const { shop, customer } = host.objects;

/** Resolves with the body of the response. Returns undefined for an unknown action. */
function call(action: string, name: string, query: URLSearchParams, key: string | undefined): Promise<unknown> | undefined {
  const get = (parameter: string): string => query.get(parameter) ?? "";
  switch (action) {
    case "GET /shops":
      return shop.list();
    case "POST /shops/NAME/orders":
      return shop(name, { key }).order(get("buyer"), get("item"));
    case "GET /shops/NAME/orders":
      return shop(name).orders();
    case "GET /shops/NAME/ratings":
      return shop(name).ratings();
    case "DELETE /shops/NAME":
      return shop.remove(name);
    case "GET /customers/NAME/purchases":
      return customer(name).purchases();
    case "POST /customers/NAME/reviews":
      return customer(name, { key }).review(get("shop"), get("item"), Number(get("stars")));
    default:
      return undefined;
  }
}

/** The watch follows the shop from host to host, and ends if it is deleted. */
async function stream(name: string, response: ServerResponse): Promise<void> {
  const gone = new AbortController();
  response.on("close", () => gone.abort()).setHeader("content-type", "text/event-stream");
  for await (const count of shop.watch(name, "count", { signal: gone.signal }))
    await new Promise((sent) => response.write(`data: ${count}\n\n`, sent));
  response.end();
}

async function respond(response: ServerResponse): Promise<unknown> {
  const { method, url = "", headersDistinct } = response.req;
  const [path = "", query] = url.split("?");
  if (path === "/metrics")
    return response.setHeader("content-type", "text/plain; version=0.0.4").end(host.metrics({ groups: [] }));
  if (path === "/ready") {
    const { ready, reason } = host.readiness();
    return response.writeHead(ready ? 200 : 503).end(`${reason ?? "ready"}\n`);
  }
  const [, kind, name = "", rest = ""] = /^\/(\w+)(?:\/([\w-]{1,64})(\/\w+)?)?$/.exec(path) ?? [];
  const action = `${method} /${kind}${name && "/NAME"}${rest}`;
  if (action === "GET /shops/NAME/live") return stream(name, response);
  const pending = call(action, name, new URLSearchParams(query), headersDistinct["idempotency-key"]?.[0]);
  if (pending === undefined) return response.writeHead(404).end();
  const body = await pending;
  if (body === undefined) return response.writeHead(204).end();
  return response.setHeader("content-type", "application/json").end(`${JSON.stringify(body)}\n`);
}

/** A request that was in flight when its shop was deleted may have been executed. Its status is then 504, not 404. */
function fail(response: ServerResponse, error: unknown): void {
  const isMissing = error instanceof RaftError && error.reason === "groupNotFound" && error.outcome === "not-executed";
  if (isMissing && error.cause !== undefined) sendError(response, error.cause);
  else if (isMissing && !response.headersSent) response.writeHead(404, { "content-type": "text/plain" }).end("not found\n");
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
