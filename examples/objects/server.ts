/**
 * One host of an online shop, whose carts, sellers, orders, products and customers are objects with three replicas. start.ts runs five
 * hosts, and any of them accepts any request:
 *
 *   curl -X POST 'localhost:7500/products/anvil/stock?count=10&price=30'
 *   curl -X POST 'localhost:7500/customers/ada/balance?amount=100' -H 'Idempotency-Key: 1'     safe to repeat
 *   curl -X POST 'localhost:7501/carts/ada/items?shop=acme&item=anvil'
 *   curl -X POST  localhost:7501/carts/ada/checkout
 *   curl -X POST 'localhost:7502/shops/acme/orders?buyer=ada&item=anvil'                       orders without a cart
 *   curl localhost:7502/customers/ada/purchases     `ROUTES` has the other queries
 *   curl localhost:7503/shops/acme/live             streams the number of orders
 *   curl -X DELETE localhost:7504/shops/acme
 *
 * To add a sixth host, run `node server.js f`, and `quorate member add 127.0.0.1:7405 --data data/shops/a`. It takes its share of the
 * shards, and `quorate member retire f --data data/shops/a` takes them away again.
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
const { cart, shop, order, product, customer } = host.objects;

/** Each resolves with the body of its response. */
type Route = (name: string, options: { key: string | undefined }, get: (parameter: string) => string) => Promise<unknown>;

const ROUTES = new Map<string, Route>([
  ["POST /carts/NAME/items", (name, options, get) => cart(name, options).add(get("shop"), get("item"))],
  ["GET /carts/NAME/items", (name) => cart(name).lines()],
  ["POST /carts/NAME/checkout", (name, options) => cart(name, options).checkout()],
  ["GET /shops", (_name, _options, get) => shop.list({ after: get("after").slice(0, 64), limit: 100 })],
  ["POST /shops/NAME/orders", (name, options, get) => shop(name, options).order(get("buyer"), get("item"))],
  ["GET /shops/NAME/orders", (name) => shop(name).orders()],
  ["DELETE /shops/NAME", (name) => shop.remove(name)],
  ["GET /orders/NAME", (name) => order(name).details()],
  [
    "POST /products/NAME/stock",
    (name, options, get) => product(name, options).restock(Number(get("count")), Number(get("price"))),
  ],
  ["GET /products/NAME/stock", (name) => product(name).stock()],
  ["POST /customers/NAME/balance", (name, options, get) => customer(name, options).deposit(Number(get("amount")))],
  ["GET /customers/NAME/balance", (name) => customer(name).balance()],
  ["GET /customers/NAME/purchases", (name) => customer(name).purchases()],
]);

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
  const route = ROUTES.get(action);
  if (route === undefined) return response.writeHead(404).end();
  const parameters = new URLSearchParams(query);
  const body = await route(name, { key: headersDistinct["idempotency-key"]?.[0] }, (each) => parameters.get(each) ?? "");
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
