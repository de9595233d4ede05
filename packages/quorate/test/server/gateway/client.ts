/** An HTTP/1.1 client that controls every header, and when the body is written and the response is read. */
import { type ClientRequest, type IncomingMessage, request } from "node:http";
import { until } from "@quorate/test-support";

export const base64 = (text: string): string => Buffer.from(text).toString("base64");

export interface Answer {
  readonly status: number;
  readonly headers: IncomingMessage["headers"];
  readonly text: string;
}

export class Exchange {
  readonly request: ClientRequest;
  response: IncomingMessage | null = null;
  text = "";
  /** Resolves when the response has ended or the connection is gone. */
  readonly closed: Promise<void>;

  /** With `isPaused`, nothing is read until `response.resume()` is called. */
  constructor(
    port: number,
    path: string,
    headers: Readonly<Record<string, string>> = {},
    { method = "POST", isPaused = false } = {},
  ) {
    // The content type is what curl sends with -d.
    const all = { "content-type": "application/x-www-form-urlencoded", connection: "keep-alive", ...headers };
    this.request = request({ host: "127.0.0.1", port, path, method, headers: all, agent: false });
    this.closed = new Promise((resolve) => {
      this.request.on("error", () => resolve());
      this.request.on("response", (response) => {
        this.response = response;
        if (isPaused) response.pause();
        response.setEncoding("utf8").on("close", resolve).on("error", resolve);
        response.on("data", (text: string) => {
          this.text += text;
        });
      });
    });
  }

  send(...messages: readonly object[]): this {
    this.request.write(messages.map((message) => JSON.stringify(message)).join(""));
    return this;
  }

  /** Waits for at least `count` lines, and returns all complete ones. */
  async lines(count: number): Promise<unknown[]> {
    const complete = (): string[] => this.text.split("\n").slice(0, -1);
    await until(
      () => complete().length >= count,
      () => `${count} lines, but got ${this.text.slice(0, 500)}`,
    );
    return complete().map((line) => JSON.parse(line) as unknown);
  }

  async answer(): Promise<Answer> {
    await this.closed;
    this.request.destroy();
    return { status: this.response?.statusCode ?? 0, headers: this.response?.headers ?? {}, text: this.text };
  }
}

export function post(
  port: number,
  path: string,
  body: object | string,
  headers: Readonly<Record<string, string>> = {},
  method = "POST",
): Promise<Answer> {
  const exchange = new Exchange(port, path, headers, { method });
  exchange.request.end(typeof body === "string" || body instanceof Uint8Array ? body : JSON.stringify(body));
  return exchange.answer();
}
