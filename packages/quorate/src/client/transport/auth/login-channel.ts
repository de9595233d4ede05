/** A channel that sends a token with every call, and logs in again when the server rejects that token. */
import { setTimeout as sleep } from "node:timers/promises";
import { CallCode, CallError, type CallOptions, type Channel, type Grant, type StreamListener } from "../channel.js";
import type { Http2Call } from "../http2/call.js";
import { type RemoteChannel, RoutedCall } from "../http2/remote-channel.js";
import { Login } from "./login.js";
import type { ConnectAuthOptions } from "./options.js";
import { isPermissionDenied, isTokenOutdated, LoginError, needsNewToken } from "./rejections.js";

/** How many tokens one call tries. If fresh tokens keep failing, the members probably have different JWT keys. */
export const MAX_TOKENS = 5;
const PAUSE_MS = 50;

/** Returns the channel itself if there are no credentials. */
export function withLogin(channel: RemoteChannel, auth: ConnectAuthOptions | undefined): RemoteChannel | LoginChannel {
  return auth === undefined ? channel : new LoginChannel(channel, auth);
}

export class LoginChannel implements Channel {
  readonly login: Login;
  readonly #channel: RemoteChannel;

  constructor(channel: RemoteChannel, auth: ConnectAuthOptions) {
    this.#channel = channel;
    this.login = new Login(channel, auth);
    if (this.login.isRenewable)
      channel.setLogin({
        logInAt: (connection) => new Login(connection, auth),
        expire: () => this.login.expire(this.login.current),
      });
  }

  get conflict(): string | null {
    return this.#channel.conflict;
  }

  /** Resending is safe for every call, because a request whose token was rejected was not executed. */
  async unary(path: string, request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    let { timeoutMs, maxDurationMs = timeoutMs } = options;
    const deadline = performance.now() + maxDurationMs;
    for (let tokens = 1; ; tokens += 1) {
      let grant = this.login.current;
      if (grant === null || tokens > 1) {
        grant = await unsent(this.#grantAfter((tokens - 2) * PAUSE_MS), deadline, options);
        maxDurationMs = Math.max(1, deadline - performance.now());
        timeoutMs = Math.min(timeoutMs, maxDurationMs);
      }
      try {
        return await this.#channel.unary(path, request, { ...options, timeoutMs, maxDurationMs, token: grant.token });
      } catch (error) {
        if (!(error instanceof CallError && blamesToken(error, grant))) throw error;
        this.login.expire(grant);
        if (isPermissionDenied(error) && tokens > 1) throw error;
        if (!this.login.isRenewable) throw new LoginError(`the token was rejected: ${error.message}; pass a new one`);
        if (tokens < MAX_TOKENS) continue;
        // This ends when the administrator stops making changes, so the caller may keep trying.
        if (isTokenOutdated(error)) throw error;
        throw new LoginError(`${MAX_TOKENS} tokens in a row were rejected: ${error.message}; check the members' token settings`);
      }
    }
  }

  /** A stream keeps the token that it was opened with. If that is rejected, the owner of the stream opens another one. */
  stream(path: string, listener: StreamListener, isBackground = false): Http2Call {
    const call = new RoutedCall(listener);
    const begin = (grant: Grant): void =>
      call.begin(() => {
        listener.authenticated?.(grant);
        const ended = (error: CallError | null): void => {
          if (error !== null && blamesToken(error, grant)) this.login.expire(grant);
          listener.ended(error);
        };
        const watched = { message: (bytes: Uint8Array) => listener.message(bytes), heard: () => listener.heard?.(), ended };
        return this.#channel.stream(path, watched, isBackground, grant.token);
      });
    this.login.grant().then(begin, (error: CallError) => call.fail(error));
    return call;
  }

  close(): void {
    this.#channel.close();
  }

  async #grantAfter(pauseMs: number): Promise<Grant> {
    if (pauseMs > 0) await sleep(pauseMs);
    return await this.login.grant();
  }
}

/**
 * Without a token, a server that has since enabled authentication takes the name in the client certificate for the user. It then
 * reports a missing permission instead of a missing token.
 */
function blamesToken(error: CallError, { token }: Grant): boolean {
  return needsNewToken(error) || (token === undefined && isPermissionDenied(error));
}

/** Waits for the shared login. A caller that gives up leaves it running for the others. */
function unsent(grant: Promise<Grant>, deadline: number, { timeoutMs, signal }: CallOptions): Promise<Grant> {
  return new Promise((resolve, reject) => {
    const stop = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    };
    const giveUp = (code: number, message: string): void => {
      stop();
      reject(new CallError(code, message, false));
    };
    const abort = (): void => giveUp(CallCode.CANCELLED, "the call was aborted");
    const expire = (): void => giveUp(CallCode.DEADLINE_EXCEEDED, `the login did not finish within ${Math.round(timeoutMs)} ms`);
    const timer = setTimeout(expire, Math.max(1, Math.min(timeoutMs, deadline - performance.now())));
    signal?.addEventListener("abort", abort, { once: true });
    void grant.then(resolve, reject).then(stop);
    if (signal?.aborted === true) abort();
  });
}
