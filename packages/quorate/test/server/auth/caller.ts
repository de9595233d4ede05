/** Calls a server over gRPC as a particular user, without the retries of a real client. */
import { connect, type SecureClientSessionOptions } from "node:http2";
import type { DescMethod, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { until } from "@quorate/test-support";
import { Auth } from "../../../src/protocol/gen/auth_pb.js";
import { decode, encode, pathOf } from "../../../src/protocol/rpc.js";
import { bytes } from "../../store/harness.js";
import { frame } from "../single.js";

export const DENIED = "etcdserver: permission denied";
export const NO_USER = "etcdserver: user name is empty";
export const BAD_TOKEN = "etcdserver: invalid auth token";
export const OLD_REVISION = "etcdserver: revision of auth store is old";
export const LOGIN_FAILED = "etcdserver: authentication failed, invalid user ID or password";
/** The lowest cost keeps the tests fast. */
export const FAST = { bcryptCost: 4 };

export interface Stream<M extends DescMethod> {
  readonly responses: MessageShape<M["output"]>[];
  /** Resolves with the error message, or with "" for OK. */
  readonly ended: Promise<string>;
  send(request: MessageInitShape<M["input"]>): void;
  /** Waits for the response at this position. */
  response(index: number): Promise<MessageShape<M["output"]>>;
  finish(): void;
  close(): void;
}

export class Caller {
  readonly port: number;
  readonly token: string | undefined;
  readonly #tls: SecureClientSessionOptions | undefined;

  constructor(port: number, token?: string, tls?: SecureClientSessionOptions) {
    this.port = port;
    this.token = token;
    this.#tls = tls;
  }

  /** The same user at another member. */
  at(port: number): Caller {
    return new Caller(port, this.token, this.#tls);
  }

  open<M extends DescMethod>(method: M, timeoutMs?: number): Stream<M> {
    const session = connect(`${this.#tls === undefined ? "http" : "https"}://127.0.0.1:${this.port}`, this.#tls);
    const stream = session.request({
      ":method": "POST",
      ":path": pathOf(method),
      "content-type": "application/grpc",
      ...(this.token !== undefined && { token: this.token }),
      ...(timeoutMs !== undefined && { "grpc-timeout": `${timeoutMs}m` }),
    });
    const responses: MessageShape<M["output"]>[] = [];
    let status = "the call ended without a status";
    let unread = Buffer.alloc(0);
    const readStatus = (headers: Record<string, unknown>): void => {
      if ("grpc-status" in headers) status = decodeURIComponent((headers["grpc-message"] as string | undefined) ?? "");
    };
    session.on("error", () => undefined);
    stream.on("error", () => undefined);
    stream.on("response", readStatus).on("trailers", readStatus);
    stream.on("data", (chunk: Buffer) => {
      unread = Buffer.concat([unread, chunk]);
      while (unread.length >= 5 && unread.length >= 5 + unread.readUInt32BE(1)) {
        const end = 5 + unread.readUInt32BE(1);
        responses.push(decode<M["output"]>(method.output, unread.subarray(5, end)));
        unread = unread.subarray(end);
      }
    });
    const ended = new Promise<string>((resolve) => {
      const end = (): void => {
        session.destroy();
        resolve(status);
      };
      stream.once("end", end).once("close", end);
    });
    return {
      responses,
      ended,
      send: (request) => void stream.write(frame(encode<M["input"]>(method.input, request))),
      async response(index) {
        await until(
          () => responses.length > index,
          () => `response ${index} of ${method.name}; the status is: ${status}`,
        );
        return responses[index] as MessageShape<M["output"]>;
      },
      finish: () => void stream.end(),
      close: () => session.destroy(),
    };
  }

  /** Rejects with the server's message. */
  async call<M extends DescMethod>(
    method: M,
    request: MessageInitShape<M["input"]>,
    timeoutMs?: number,
  ): Promise<MessageShape<M["output"]>> {
    const stream = this.open(method, timeoutMs);
    stream.send(request);
    stream.finish();
    const error = await stream.ended;
    if (error !== "") throw new Error(error);
    return stream.response(0);
  }

  /** The server's error message, or "ok". */
  outcome<M extends DescMethod>(method: M, request: MessageInitShape<M["input"]>, timeoutMs?: number): Promise<string> {
    return this.call(method, request, timeoutMs).then(
      () => "ok",
      (error: Error) => error.message,
    );
  }

  async logIn(name: string, password = `${name}'s password`): Promise<Caller> {
    const { token } = await this.call(Auth.method.authenticate, { name, password });
    return new Caller(this.port, token, this.#tls);
  }

  async addRoot(): Promise<void> {
    await this.call(Auth.method.userAdd, { name: "root", password: "root's password" });
    await this.call(Auth.method.userGrantRole, { user: "root", role: "root" });
  }

  /** Resolves with root. */
  async enable(): Promise<Caller> {
    await this.addRoot();
    await this.call(Auth.method.authEnable, {}, 7000);
    return this.logIn("root");
  }

  /** Adds a user and a role of the same name, with access to each prefix, and resolves with that user. */
  async addUser(name: string, prefixes: Readonly<Record<string, keyof typeof ACCESS>> = {}): Promise<Caller> {
    await this.call(Auth.method.userAdd, { name, password: `${name}'s password` });
    await this.call(Auth.method.roleAdd, { name });
    await this.call(Auth.method.userGrantRole, { user: name, role: name });
    for (const [start, access] of Object.entries(prefixes))
      await this.call(Auth.method.roleGrantPermission, { name, perm: { permType: ACCESS[access], ...prefix(start) } });
    return this.logIn(name);
  }
}

const ACCESS = { read: 0, write: 1, readwrite: 2 } as const;

/** The range of a prefix that ends in a slash. */
export function prefix(start: string): { key: Uint8Array; rangeEnd: Uint8Array } {
  return { key: bytes(start), rangeEnd: bytes(`${start.slice(0, -1)}0`) };
}
