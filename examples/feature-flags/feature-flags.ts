/**
 * Feature flags served over HTTP. A flag that you set in one process reaches the others moments later.
 *
 *   node feature-flags.js a        run a, b and c in three terminals
 *   curl -X PUT -d '{"isOn":true}' http://127.0.0.1:7600/new-checkout
 *   curl http://127.0.0.1:7602/new-checkout
 *
 * Each process uses a mirror to keep all flags in memory, so reading a flag needs no network request.
 *
 * Data is stored in ./data/<name>, or under DATA if that is set. PORT and HTTP_PORT are the first of three consecutive peer ports
 * and HTTP ports.
 */
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { json, openStore, StoreError } from "quorate";

interface Flag {
  readonly isOn: boolean;
}

function parseFlag(value: unknown): Flag {
  if (typeof value === "object" && value !== null && "isOn" in value && typeof value.isOn === "boolean")
    return { isOn: value.isOn };
  throw new Error('a flag is {"isOn":true} or {"isOn":false}');
}

const names = ["a", "b", "c"];
const name = process.argv[2] ?? "a";
const port = Number(process.env["PORT"] ?? 7400);
const cluster = names.map((each, index) => ({ name: each, address: `127.0.0.1:${port + index}` }));
const directory = join(process.env["DATA"] ?? "data", name);
const codec = json(parseFlag);
const store = await openStore({ name, cluster, directory, codec });

const flags = await store.mirror("flags/");

async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const key = `flags${request.url}`;
  try {
    if (request.method === "PUT") await store.put(key, parseFlag(JSON.parse(await text(request))));
    else if (request.method === "DELETE") await store.delete(key);
    response.end(`${JSON.stringify(flags.get(key) ?? { isOn: false })}\n`);
  } catch (error) {
    response
      .writeHead(error instanceof StoreError ? 503 : 400)
      .end(`${error instanceof Error ? error.message : String(error)}\n`);
  }
}

const server = createServer((request, response) => void answer(request, response));
server.listen(Number(process.env["HTTP_PORT"] ?? 7600) + names.indexOf(name), "127.0.0.1", () => console.log(`${name} is open`));
