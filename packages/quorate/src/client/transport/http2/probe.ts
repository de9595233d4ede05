/** Asks the server of one connection for its cluster ID. Nothing here keeps the process alive. */
import { Maintenance } from "../../../protocol/gen/maintenance_pb.js";
import { decode, pathOf } from "../../../protocol/rpc.js";
import { LoginError, needsNewToken } from "../auth/rejections.js";
import { CallCode, CallError, type CallOptions, type Channel, type Grant, type LoginState } from "../channel.js";
import type { Identity } from "../cluster-pin.js";
import { isNoLeader, verdictOf } from "../verdicts.js";
import type { ClientConnection } from "./connection.js";

const STATUS = Maintenance.method.status;
const STATUS_TIMEOUT_MS = 2000;

/** Creates a login with the client's credentials, which sends its requests through the given channel. */
export type LogInAt = (channel: Pick<Channel, "unary">) => LoginState & { grant(): Promise<Grant> };

export class Probe {
  identity: Identity = { is: "asking" };
  /** The server does not accept the client's token, which may come from another cluster. */
  needsLogin = false;
  readonly #connection: ClientConnection;
  readonly #login: ReturnType<LogInAt> | undefined;
  readonly #changed: () => void;
  /** The attempt in progress. The result of one that has been replaced is ignored. */
  #attempt: object | null = null;
  #hasLoggedIn = false;
  /** Checking a password is expensive, so credentials that were refused are tried again only when the client has a new token. */
  #isLoginRefused = false;

  constructor(connection: ClientConnection, logInAt: LogInAt | null, changed: () => void) {
    this.#connection = connection;
    this.#login = logInAt?.(this);
    this.#changed = changed;
  }

  /** Does nothing while an attempt is in progress. */
  ask(token: string | undefined): void {
    if (this.#attempt === null) void this.#run(() => this.#identify(this.#login?.current?.token ?? token), token !== undefined);
  }

  /** The new token may succeed where the previous one has failed. */
  tokenChanged(token: string | undefined): void {
    this.#isLoginRefused = false;
    if (this.identity.is === "member" || this.identity.is === "anonymous") return;
    this.identity = { is: "asking" };
    void this.#run(() => this.#identify(token), token !== undefined);
  }

  /** Asks with a token from this connection's server. */
  logIn(): void {
    const login = this.#login;
    if (login === undefined) return;
    if (this.identity.is === "failed" && !this.#hasLoggedIn) this.identity = { is: "loggingIn" };
    this.#hasLoggedIn = true;
    login.expire(login.current);
    const attempt = async (): Promise<Identity> => {
      try {
        return await this.#identify((await login.grant()).token);
      } catch (error) {
        this.#isLoginRefused = error instanceof LoginError || (error instanceof CallError && needsNewToken(error));
        throw error;
      }
    };
    void this.#run(attempt, false);
  }

  unary(path: string, request: Uint8Array, { timeoutMs, isStale = false, token }: CallOptions): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      if (!this.#connection.acceptsCalls) throw new CallError(CallCode.UNAVAILABLE, "the connection was lost", false);
      let response: Uint8Array = new Uint8Array(0);
      const call = this.#connection.open(
        { path, needsLeader: !isStale, isBackground: true, token },
        {
          message: (bytes) => {
            response = bytes;
          },
          ended: (error) => {
            clearTimeout(timer);
            if (error === null) resolve(response);
            else reject(error);
          },
        },
      );
      const timer = setTimeout(() => {
        call.cancel();
        reject(new CallError(CallCode.DEADLINE_EXCEEDED, `no response within ${timeoutMs} ms`));
      }, timeoutMs).unref();
      call.sendLast(request);
    });
  }

  async #run(identify: () => Promise<Identity>, hasToken: boolean): Promise<void> {
    const attempt = {};
    this.#attempt = attempt;
    this.needsLogin = false;
    const result = await identify().catch((error: unknown) => (error instanceof CallError ? error : null));
    if (this.#attempt !== attempt) return;
    this.#attempt = null;
    if (result instanceof CallError) {
      // etcd does not reject a token from another cluster until its own log has reached the index in that token.
      const blamesToken = needsNewToken(result) || result.code === CallCode.DEADLINE_EXCEEDED;
      this.needsLogin = hasToken && blamesToken && this.#login !== undefined && !this.#isLoginRefused;
    }
    const identity = result instanceof CallError || result === null ? identityAfter(result) : result;
    // A failure is no reason to forget an ID.
    this.identity = identity.is !== "member" && this.identity.is === "member" ? { ...this.identity, ledAt: null } : identity;
    this.#changed();
  }

  /** The first request requires a leader, so that a member without one is not asked for a login that it cannot serve. */
  async #identify(token: string | undefined): Promise<Identity> {
    const ask = (isStale: boolean): Promise<Uint8Array> =>
      this.unary(pathOf(STATUS), new Uint8Array(0), { timeoutMs: STATUS_TIMEOUT_MS, isStale, token });
    const response = await ask(false).catch((error: unknown) => {
      if (!(error instanceof CallError && isNoLeader(error))) throw error;
      return ask(true).catch(() => Promise.reject(error));
    });
    const { header, leader } = decode(STATUS.output, response);
    if (header === undefined || header.clusterId === 0n) return { is: "anonymous" };
    return { is: "member", id: header.clusterId, ledAt: leader === 0n ? null : performance.now() };
  }
}

/** `error` is null if the response was malformed. */
function identityAfter(error: CallError | null): Identity {
  if (error === null) return { is: "anonymous" };
  const { code, isTransient } = verdictOf(error);
  return { is: isTransient || code === "unauthenticated" ? "failed" : "anonymous" };
}
