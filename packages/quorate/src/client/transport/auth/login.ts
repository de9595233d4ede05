/**
 * Obtains and renews the token of one client. All calls share one login, and a failed login is not repeated at once, because
 * checking a password is deliberately expensive for the server.
 */
import { detached } from "@quorate/raft/internal";
import { Auth } from "../../../protocol/gen/auth_pb.js";
import { ProtobufError } from "../../../protocol/index.js";
import { decode, encode, pathOf } from "../../../protocol/rpc.js";
import { messageOf } from "../../basics/errors.js";
import { CallCode, CallError, type Channel, type Grant, type LoginState, RefusedCall } from "../channel.js";
import { isUnimplemented, verdictOf } from "../verdicts.js";
import type { ConnectAuthOptions, Secret } from "./options.js";
import { isAuthDisabled, isPasswordWrong, LoginError } from "./rejections.js";

const AUTHENTICATE = Auth.method.authenticate;
/** The timeout doubles after each login that exceeds it, so that a busy server is not sent the same work again and again. */
const FIRST_TIMEOUT_MS = 3000;
const MAX_TIMEOUT_MS = 30_000;
/** How long a failure is reported without asking the server again. The time doubles with each failure, up to these limits. */
const FIRST_COOLDOWN_MS = { outage: 20, refusal: 250 };
const MAX_COOLDOWN_MS = { outage: 500, refusal: 5000 };
/** The server and the source of a rotated secret never change at the same instant. Failures are transient for this long. */
const ROTATION_GRACE_MS = 30_000;

interface Failure {
  readonly error: CallError;
  /** The secret that was refused, or null if the login failed for another reason. */
  readonly secret: string | null;
  readonly until: number;
}

export class Login implements LoginState {
  readonly #channel: Pick<Channel, "unary">;
  /** Null if the secret is a token. */
  readonly #user: string | null;
  readonly #secret: Secret;
  #grant: Grant | null = null;
  #pending: Promise<Grant> | null = null;
  #hasSucceeded = false;
  #timeoutMs = FIRST_TIMEOUT_MS;
  #failure: Failure | null = null;
  #failures = 0;
  #refusedSince: number | null = null;

  constructor(channel: Pick<Channel, "unary">, auth: ConnectAuthOptions) {
    this.#channel = channel;
    this.#user = "token" in auth ? null : auth.user;
    this.#secret = "token" in auth ? auth.token : auth.password;
  }

  get current(): Grant | null {
    return this.#grant;
  }

  get isRenewable(): boolean {
    return this.#user !== null || typeof this.#secret === "function";
  }

  /** Logs in if necessary. Rejects with a CallError whose outcome is `not-executed`. */
  grant(): Promise<Grant> {
    if (this.#grant !== null) return Promise.resolve(this.#grant);
    this.#pending ??= detached(() => this.#logIn()).finally(() => {
      this.#pending = null;
    });
    return this.#pending;
  }

  expire(grant: Grant | null): void {
    if (grant === this.#grant) this.#grant = null;
  }

  async #logIn(): Promise<Grant> {
    const cooling = this.#failure !== null && performance.now() < this.#failure.until ? this.#failure : null;
    if (cooling?.secret === null) throw cooling.error;
    const secret = await this.#readSecret().catch((error: unknown) => {
      throw this.#refused(`cannot read the ${this.#user === null ? "token" : "password"}: ${messageOf(error)}`, null);
    });
    // A rotated secret is worth trying at once.
    if (cooling?.secret === secret) throw cooling.error;
    const token = this.#user === null ? secret : await this.#authenticate(this.#user, secret);
    if (token !== undefined && !/^[ -~]+$/.test(token))
      throw this.#refused("the token is not valid in a header: it must consist of printable ASCII characters", secret);
    this.#grant = { token };
    this.#hasSucceeded = true;
    this.#timeoutMs = FIRST_TIMEOUT_MS;
    this.#failure = null;
    this.#failures = 0;
    this.#refusedSince = null;
    return this.#grant;
  }

  async #readSecret(): Promise<string> {
    const source = this.#secret;
    if (typeof source === "string") return source;
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_resolve, reject) => {
      timer = setTimeout(reject, MAX_TIMEOUT_MS, new Error(`its function did not return within ${MAX_TIMEOUT_MS} ms`)).unref();
    });
    try {
      const secret: unknown = await Promise.race([(async () => await source())(), late]);
      if (typeof secret !== "string" || secret === "") throw new Error("its function did not return a non-empty string");
      return secret;
    } finally {
      clearTimeout(timer);
    }
  }

  async #authenticate(name: string, password: string): Promise<string | undefined> {
    try {
      const request = encode(AUTHENTICATE.input, { name, password });
      const limits = { timeoutMs: this.#timeoutMs, maxDurationMs: MAX_TIMEOUT_MS };
      const response = await this.#channel.unary(pathOf(AUTHENTICATE), request, limits);
      return decode(AUTHENTICATE.output, response).token;
    } catch (error) {
      const prefix = `cannot log in as ${JSON.stringify(name)}`;
      if (error instanceof ProtobufError) throw this.#refused(`${prefix}: the response is malformed`, password);
      if (!(error instanceof CallError)) throw error;
      // Earlier versions of Quorate have no Auth service.
      if (isAuthDisabled(error) || isUnimplemented(error)) return undefined;
      if (isPasswordWrong(error)) throw this.#refused(`${prefix}: the user name or the password is wrong`, password);
      const { code, isTransient } = verdictOf(error);
      if (code === "closed") throw error;
      if (!isTransient) throw this.#refused(`${prefix}: ${error.message}`, password);
      if (code === "overloaded") throw this.#coolDown(new RefusedCall(error.code, error.message), null, "refusal");
      if (error.code === CallCode.DEADLINE_EXCEEDED) this.#timeoutMs = Math.min(2 * this.#timeoutMs, MAX_TIMEOUT_MS);
      // Whatever became of the login, the request that waits for it has not been sent.
      throw this.#coolDown(new CallError(CallCode.UNAVAILABLE, `${prefix}: ${error.message}`, false), null, "outage");
    }
  }

  #refused(message: string, secret: string | null): CallError {
    const now = performance.now();
    this.#refusedSince ??= now;
    const mayBeRotating =
      this.#hasSucceeded && typeof this.#secret === "function" && now - this.#refusedSince < ROTATION_GRACE_MS;
    return this.#coolDown(new LoginError(message, mayBeRotating), secret, "refusal");
  }

  #coolDown(error: CallError, secret: string | null, kind: "outage" | "refusal"): CallError {
    const ms = Math.min(FIRST_COOLDOWN_MS[kind] * 2 ** this.#failures, MAX_COOLDOWN_MS[kind]);
    this.#failures += 1;
    this.#failure = { error, secret, until: performance.now() + ms * (0.5 + Math.random() / 2) };
    return error;
  }
}
