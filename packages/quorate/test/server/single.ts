/** Runs a single-member cluster in this process, and calls it over plain HTTP/2. */
import { mkdtempSync, rmSync } from "node:fs";
import { connect, constants } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, until } from "@quorate/test-support";
import { openServer, type QuorateServer, type ServerOptions } from "../../src/server/index.js";

export interface Single {
  readonly server: QuorateServer;
  readonly port: number;
  readonly directory: string;
  /** The initial members. */
  readonly cluster: readonly { readonly name: string; readonly address: string }[];
  readonly close: () => Promise<void>;
}

/** If `alone` is false, this is the only running member of a cluster of three, which therefore never bootstraps. */
export async function openSingle(
  alone = true,
  more: Partial<ServerOptions> = {},
  extras: Parameters<typeof openServer>[1] = {},
): Promise<Single> {
  const directory = mkdtempSync(join(tmpdir(), "quorate-single-"));
  const [peer = 0, second = 0, third = 0] = await freePorts(3);
  const others = alone ? [] : [second, third].map((each, index) => ({ name: `other${index}`, address: `127.0.0.1:${each}` }));
  const cluster = [{ name: "a", address: `127.0.0.1:${peer}` }, ...others];
  const options = {
    name: "a",
    cluster,
    directory,
    listenClient: "127.0.0.1:0",
    segmentBytes: 1024 * 1024,
    electionTimeoutMs: 200,
    heartbeatIntervalMs: 20,
    ...more,
  };
  const server = await openServer(options, extras).catch((error: unknown) => {
    rmSync(directory, { recursive: true, force: true });
    throw error;
  });
  if (alone) {
    await until(
      () => server.node.status().leader !== null,
      () => "the server to lead itself",
    );
  }
  const port = Number(server.clientAddress.split(":")[1]);
  const close = async (): Promise<void> => {
    await server.close();
    rmSync(directory, { recursive: true, force: true });
  };
  return { server, port, directory, cluster, close };
}

/** A single member that has been restarted with `join`, so that it accepts new voters. */
export async function openGrowable(more: Partial<ServerOptions> = {}): Promise<Single> {
  const { server, directory, cluster, close } = await openSingle(true, more);
  await server.close();
  const restarted = await openSingle(true, { ...more, directory, cluster, join: true });
  return { ...restarted, directory, cluster, close: () => restarted.close().then(close) };
}

/**
 * Waits until the server has published its client URL and its feature version, which it does in the background. Tests that
 * count log entries call this first, so that those two entries do not interfere.
 */
export async function introduced({ server }: Single): Promise<void> {
  await until(
    () =>
      server.node.read(({ members, announcements }) => members.size === 1 && announcements.size === 1, { consistency: "stale" }),
    () => "the server to introduce itself",
  );
}

export interface Answer {
  readonly httpStatus: number;
  /** Null: the call ended without one. */
  readonly code: number | null;
  readonly text: string;
  /** The one message of the answer; empty when there is none. */
  readonly message: Uint8Array;
  /** Those of the response. */
  readonly headers: Readonly<Record<string, unknown>>;
}

export function frame(message: Uint8Array): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

/** One call, with any body at all. Settles also when the server ends the connection. */
export function call(
  port: number,
  path: string,
  body: Uint8Array,
  headers: Readonly<Record<string, string>> = {},
): Promise<Answer> {
  return new Promise((resolve) => {
    const session = connect(`http://127.0.0.1:${port}`);
    let httpStatus = 0;
    let code: number | null = null;
    let text = "";
    let answered: Readonly<Record<string, unknown>> = {};
    const chunks: Buffer[] = [];
    session.on("error", () => {});
    session.once("close", () => {
      const whole = Buffer.concat(chunks);
      resolve({ httpStatus, code, text, message: whole.subarray(Math.min(5, whole.length)), headers: answered });
    });
    const stream = session.request({
      ":method": "POST",
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
      ...headers,
    });
    const onHeaders = (found: Readonly<Record<string, unknown>>): void => {
      const status = found["grpc-status"];
      const message = found["grpc-message"];
      if (typeof status === "string") code = Number(status);
      if (typeof message === "string") text = decodeURIComponent(message);
    };
    stream.on("response", (found) => {
      httpStatus = Number(found[":status"]);
      answered = { ...found };
      onHeaders(found);
    });
    stream.on("trailers", onHeaders);
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    stream.on("error", () => {});
    stream.once("close", () => session.close());
    // A server that neither answers nor ends the call would be a hang.
    stream.setTimeout(20_000, () => session.destroy());
    stream.end(Buffer.from(body));
    stream.once("aborted", () => stream.close(constants.NGHTTP2_NO_ERROR));
  });
}
