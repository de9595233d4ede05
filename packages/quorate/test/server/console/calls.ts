/** Calls to the console's API with any headers, and servers to send them to. */
import { type IncomingHttpHeaders, request } from "node:http";
import { onTestFinished } from "vitest";
import { connect, type Store } from "../../../src/client/index.js";
import type { Queries } from "../../../src/server/console/wire.js";
import { openSingle, type Single } from "../single.js";

export interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  readonly text: string;
}

/** Sends a GET if there is no body. */
export function send(port: number, path: string, body?: string, headers: Record<string, string> = {}): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const options = { host: "127.0.0.1", port, path, method: body === undefined ? "GET" : "POST", agent: false };
    request({ ...options, headers: { "content-type": "application/json", ...headers } }, (response) => {
      response.toArray().then((chunks: Buffer[]) => {
        const whole = Buffer.concat(chunks);
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: whole, text: whole.toString() });
      }, reject);
    })
      .on("error", reject)
      .end(body);
  });
}

export function post(port: number, name: string, body: unknown, headers: Record<string, string> = {}): Promise<Reply> {
  return send(port, `/console/api/${name}`, JSON.stringify(body), headers);
}

export async function query<Name extends keyof Queries>(
  port: number,
  name: Name,
  body: Queries[Name][0],
): Promise<Queries[Name][1]> {
  const { status, text } = await post(port, name, body);
  if (status !== 200) throw new Error(`${name} failed with ${status}: ${text}`);
  return JSON.parse(text) as Queries[Name][1];
}

export const base64 = (text: string): string => Buffer.from(text).toString("base64");
export const fromBase64 = (digits: string): string => Buffer.from(digits, "base64").toString();

/** A single member and a client, which are closed after the test. */
export async function openWithStore(...args: Parameters<typeof openSingle>): Promise<Single & { readonly store: Store }> {
  const single = await openSingle(...args);
  const store = connect({ endpoints: single.server.clientAddress });
  onTestFinished(async () => {
    await store.close();
    await single.close();
  });
  return { ...single, store };
}
