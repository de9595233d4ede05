/** Sends the HTTP requests of `quorate member` with a token, and logs in again if a node rejects it. */
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import type { TlsCredentials } from "@quorate/raft/internal";
import {
  CallCode,
  CallError,
  clientCredentials,
  Endpoint,
  Login,
  parseAddress,
  RemoteChannel,
  verdictOf,
} from "../../client/index.js";
import { MAX_TOKENS } from "../../client/transport/auth/login-channel.js";
import { type HttpResponse, httpRequest } from "../../embedded/http-request.js";
import { socketOf } from "../calls/channels.js";
import type { Connection } from "../calls/connection.js";
import { CommandFailure, HOW_TO_LOG_IN } from "../failure.js";

export class MemberAccess {
  readonly #credentials: TlsCredentials | null;
  readonly #login: Login | null;
  readonly #given: readonly string[];
  readonly #directory: string | undefined;
  /** Where to log in. The password only goes to endpoints that the user named, never to one that a node advertised. */
  #target = { endpoint: "", timeoutMs: 0 };

  constructor({ endpoints, directory, tls, auth }: Connection) {
    this.#directory = directory;
    this.#given = endpoints;
    this.#credentials = clientCredentials(tls);
    this.#login = auth === undefined ? null : new Login({ unary: (path, request) => this.#call(path, request) }, auth);
  }

  /** Rejects with a CallError if another node or a later attempt may succeed, and otherwise with a CommandFailure. */
  async request(endpoint: string, path: string, json: string | null, timeoutMs: number): Promise<HttpResponse> {
    const isGiven = this.#given.includes(endpoint);
    if (isGiven) this.#target = { endpoint, timeoutMs };
    else if (this.#directory !== undefined) throw new CallError(CallCode.UNAVAILABLE, "--data uses only the local socket", false);
    else if (this.#login !== null && this.#given.every(usesTls) && !usesTls(endpoint))
      throw new CallError(CallCode.UNAVAILABLE, "the token is not sent there, because that URL does not use TLS", false);
    else if (this.#credentials !== null && !usesTls(endpoint))
      throw new CallError(CallCode.UNAVAILABLE, "TLS options are set, but that URL does not use TLS", false);
    else if (this.#login !== null && !this.#given.some(isThisMachine) && isThisMachine(endpoint))
      throw new CallError(CallCode.UNAVAILABLE, "the token is not sent there, because that URL leads to this machine", false);
    for (let tokens = 1; ; tokens += 1) {
      const grant = (await this.#login?.grant().catch(rethrowLoginFailure)) ?? null;
      const response = await httpRequest(endpoint, path, json, {
        timeoutMs,
        credentials: this.#credentials,
        token: grant?.token,
        ...socketOf(this.#directory, "http"),
      });
      if (![400, 401, 403].includes(response.status)) return response;
      const body = await text(response.body);
      if (body.includes("etcdserver: permission denied"))
        throw new CommandFailure("permission denied: log in as a user who has the root role");
      if (!/etcdserver: (user name is empty|invalid auth token|revision of auth store is old)/.test(body))
        return { status: response.status, body: Readable.from([Buffer.from(body)]) };
      // An advertised address may lead to another cluster.
      if (!isGiven && (this.#login === null || tokens > 1))
        throw new CallError(CallCode.UNAVAILABLE, "it rejected the token", false);
      if (this.#login === null) throw new CommandFailure(`the cluster requires authentication: ${HOW_TO_LOG_IN}`);
      if (tokens === MAX_TOKENS) throw new CommandFailure(`${endpoint} rejected ${MAX_TOKENS} tokens in a row: ${body.trim()}`);
      this.#login.expire(grant);
    }
  }

  async #call(path: string, request: Uint8Array): Promise<Uint8Array> {
    const { endpoint, timeoutMs } = this.#target;
    const channel = new RemoteChannel([new Endpoint(endpoint, { connectTimeoutMs: timeoutMs, credentials: this.#credentials })]);
    try {
      return await channel.unary(path, request, { timeoutMs });
    } finally {
      channel.close();
    }
  }
}

function usesTls(address: string): boolean {
  return parseAddress(address)?.isSecure === true;
}

/** A remote node may advertise its loopback address. Any local program could listen there and collect tokens. */
function isThisMachine(address: string): boolean {
  return /^(localhost|127(\.\d+){3}|0\.0\.0\.0|\[?::1?\]?)$/i.test(parseAddress(address)?.host ?? "");
}

function rethrowLoginFailure(error: unknown): never {
  throw error instanceof CallError && !verdictOf(error).isTransient ? new CommandFailure(error.message) : error;
}
