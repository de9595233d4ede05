/** Calls a server over one shared connection, for tests that make many calls. */
import { type ClientHttp2Session, connect } from "node:http2";
import { frame } from "./single.js";

export interface Reply {
  readonly code: number;
  readonly text: string;
  /** The first message of the answer; empty when there is none. */
  readonly message: Uint8Array;
}

export class Line {
  readonly #session: ClientHttp2Session;

  constructor(port: number) {
    this.#session = connect(`http://127.0.0.1:${port}`);
  }

  ask(path: string, request: Uint8Array): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const stream = this.#session.request({
        ":method": "POST",
        ":path": path,
        "content-type": "application/grpc",
        te: "trailers",
      });
      let code = -1;
      let text = "";
      const chunks: Buffer[] = [];
      const onHeaders = (headers: Readonly<Record<string, unknown>>): void => {
        if (typeof headers["grpc-status"] === "string") code = Number(headers["grpc-status"]);
        if (typeof headers["grpc-message"] === "string") text = decodeURIComponent(headers["grpc-message"]);
      };
      stream.on("response", onHeaders);
      stream.on("trailers", onHeaders);
      stream.on("data", (chunk: Buffer) => chunks.push(chunk));
      stream.once("error", reject);
      stream.once("close", () => {
        const whole = Buffer.concat(chunks);
        if (code === -1) reject(new Error(`${path} ended without a status`));
        else resolve({ code, text, message: whole.subarray(Math.min(5, whole.length)) });
      });
      stream.end(frame(request));
    });
  }

  close(): void {
    this.#session.destroy();
  }
}
