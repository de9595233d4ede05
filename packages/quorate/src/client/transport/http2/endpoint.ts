/**
 * One address of the cluster. It dials when first needed, redials with backoff, and tracks whether calls succeed.
 *
 * An address may lead to several members, through a load balancer or a name with several records. So if calls keep failing on a
 * live connection, for example because its member is partitioned, the endpoint replaces the connection.
 */

import type { Socket } from "node:net";
import { detached, type TlsCredentials } from "@quorate/raft/internal";
import { type Log, PROCESS_LOG } from "../../basics/log.js";
import { parseAddress, urlOf } from "../address.js";
import { CallCode, CallError, HttpError, type StreamListener } from "../channel.js";
import { renew } from "../tls.js";
import { verdictOf } from "../verdicts.js";
import { askRefusal } from "./ask-refusal.js";
import type { Http2Call } from "./call.js";
import { type CallSettings, ClientConnection } from "./connection.js";
import { dial } from "./dial.js";

const MIN_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;
/** Calls must fail for this long before the connection is replaced, so that an ordinary election causes no redials. */
const REPLACE_AFTER_MS = 1000;
/** A failing endpoint is avoided, and not redialed, for half the time that it has been failing, within these bounds. */
const MIN_AVOID_MS = 250;
const MAX_AVOID_MS = 5000;
/**
 * How often an endpoint is dialed again, without backoff, before its refusal of a certificate is confirmed. One address may lead to
 * several members, of which only some refuse.
 */
export const REDIALS_AFTER_REFUSAL = 2;

export interface EndpointOptions {
  /** Default 2,000. */
  readonly connectTimeoutMs?: number;
  /** If false, the server responds even when it knows no leader. */
  readonly needsLeader?: boolean;
  /** The TLS credentials. If null, TLS connections use the CAs that Node.js trusts. */
  readonly credentials?: TlsCredentials | null;
  /** Opens the socket in place of TCP, in which case the address only appears in messages. Rejects with a CallError. */
  readonly openSocket?: (() => Promise<Socket>) | undefined;
  readonly log?: Log | undefined;
}

export interface CallTarget extends Omit<CallSettings, "needsLeader"> {
  /** A member may respond even if it knows no leader. */
  readonly isStale: boolean;
}

export class Endpoint {
  readonly address: string;
  /** Why the last connection failed or was closed. */
  failure = "no connection has been attempted yet";
  /** The server's reason, if it refused this client's certificate in the latest attempt to connect. */
  refusal: string | null = null;
  /** Called when the current connection seems to have stopped responding. */
  onSuspected: (() => void) | null = null;
  /** Called when a dial has succeeded or failed, before those who wait for it continue. */
  onDialed: (() => void) | null = null;

  readonly #connectTimeoutMs: number;
  readonly #needsLeader: boolean;
  readonly #credentials: TlsCredentials | null;
  readonly #openSocket: (() => Promise<Socket>) | undefined;
  readonly #log: Log;
  /** The connection that takes new calls. */
  #current: ClientConnection | null = null;
  /** All connections, including those that are still connecting or draining. */
  readonly #connections = new Set<ClientConnection>();
  #dialing: Promise<void> | null = null;
  #dials = 0;
  #isClosed = false;
  #failedDials = 0;
  /** The TLS files of the latest dial, and how many consecutive dials with those files were refused. */
  #presented: TlsCredentials["options"] | undefined;
  #refusedDials = 0;
  /** These are times of `performance.now()`. */
  #backoffUntil = 0;
  #avoidUntil = 0;
  #lastDialAt = 0;
  #failingSince: number | null = null;

  /** The address must be normalized (see address.ts). */
  constructor(address: string, options: EndpointOptions = {}) {
    const { connectTimeoutMs = 2000, needsLeader = true, credentials = null, openSocket, log = PROCESS_LOG } = options;
    this.#log = log;
    this.address = address;
    this.#credentials = credentials;
    this.#openSocket = openSocket;
    this.#connectTimeoutMs = connectTimeoutMs;
    this.#needsLeader = needsLeader;
  }

  get isConnected(): boolean {
    return this.#current?.acceptsCalls === true;
  }

  /** The connection that takes new calls. */
  get connection(): ClientConnection | null {
    return this.isConnected ? this.#current : null;
  }

  /** Connected, and not known to be silent. */
  get isResponsive(): boolean {
    return this.isConnected && this.#current?.isSilent === false;
  }

  /** Responsive, and no call has failed recently. */
  get isHealthy(): boolean {
    return this.isResponsive && (this.#failingSince === null || performance.now() >= this.#avoidUntil);
  }

  /** The member last said that it is the leader, and no call to it has failed since. */
  get isLeader(): boolean {
    return this.#current?.isLeader === true && this.isHealthy;
  }

  /** Connects if necessary. Returns null while the endpoint is backing off after a failure. Rejects with a CallError. */
  connect({ skipsBackoff = false } = {}): Promise<void> | null {
    if (this.#dialing !== null) return this.#dialing;
    if (this.isConnected) return Promise.resolve();
    return this.#isClosed || (!skipsBackoff && performance.now() < this.#backoffUntil) ? null : this.#redial();
  }

  /** The dial in progress. Rejects with a CallError. */
  get dialing(): Promise<void> | null {
    return this.#dialing;
  }

  /** Replaces the connection unless it has recently been heard from. Calls avoid it until then, or until it responds. */
  refresh(): void {
    if (this.#current?.isQuiet !== true || !this.isConnected) return;
    this.#current.isSilent = true;
    this.#redial().catch(() => undefined);
  }

  /** Whether the server keeps refusing the certificate, and its files have not been replaced. Further dials must then back off. */
  async isRefusalConfirmed(): Promise<boolean> {
    await renew(this.#credentials, this.#log);
    return this.#refusedDials > REDIALS_AFTER_REFUSAL && this.#presented === this.#credentials?.options;
  }

  open({ path, isStale, isBackground, isWrite, hasPriority, token }: CallTarget, listener: StreamListener): Http2Call {
    const connection = this.#current;
    if (connection?.acceptsCalls !== true)
      throw new CallError(CallCode.UNAVAILABLE, `${this.address}: the connection was lost`, false);
    const call = connection.open(
      { path, needsLeader: this.#needsLeader && !isStale, isBackground, isWrite, hasPriority, token },
      {
        message: (bytes) => listener.message(bytes),
        heard: () => listener.heard?.(),
        ended: (error) => {
          // A partitioned member still serves stale reads, so those do not show that it has recovered.
          if (error === null && !isStale) this.#failingSince = null;
          else if (error !== null && blamesServer(error)) this.#failed(connection);
          listener.ended(error);
        },
      },
    );
    return {
      ...call,
      cancel: (reason) => {
        call.cancel(reason);
        if (reason === "silent") this.#failed(connection);
      },
    };
  }

  /** Counts a call that could not use the current connection as a failure, so that the connection is eventually replaced. */
  passOver(): void {
    if (this.#current !== null) this.#failed(this.#current);
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections) connection.destroy(null);
  }

  #failed(connection: ClientConnection): void {
    connection.isLeader = false;
    if (connection !== this.#current || !connection.acceptsCalls) return;
    const now = performance.now();
    this.#failingSince ??= now;
    const failingMs = now - this.#failingSince;
    const avoidMs = Math.min(Math.max(failingMs / 2, MIN_AVOID_MS), MAX_AVOID_MS);
    this.#avoidUntil = now + avoidMs;
    // The old connection stays in use until the new one is ready: the whole cluster may be failing, and stale reads still work.
    if (failingMs >= REPLACE_AFTER_MS && now - this.#lastDialAt >= avoidMs) this.#redial().catch(() => undefined);
  }

  #redial(): Promise<void> {
    // The connection outlives the call that needs it first.
    this.#dialing ??= detached(() => this.#dial()).finally(() => {
      this.#dialing = null;
      this.onDialed?.();
    });
    return this.#dialing;
  }

  async #openConnection(): Promise<ClientConnection> {
    if (this.#openSocket !== undefined) {
      const socket = await this.#openSocket().catch((error: CallError) => {
        this.failure = error.message;
        throw error;
      });
      return new ClientConnection("http://localhost", socket, this.#connectTimeoutMs);
    }
    if (this.#credentials !== null) await renew(this.#credentials, this.#log);
    if (this.#presented !== this.#credentials?.options) this.#refusedDials = 0;
    this.#presented = this.#credentials?.options;
    const target = parseAddress(this.address);
    // Validate before creating the socket: `http2.connect` throws for a host such as 127.0.0.256, which would leak the socket.
    if (target === null || !URL.canParse(urlOf(this.address))) {
      this.failure = "it is not a valid address: check the host";
      throw new CallError(CallCode.UNAVAILABLE, this.failure, false);
    }
    if (this.#isClosed) throw new CallError(CallCode.CANCELLED, "the store is closed", false);
    const socket = dial(target, this.#credentials, this.#dials, this.#connectTimeoutMs);
    return new ClientConnection(urlOf(this.address), socket, this.#connectTimeoutMs);
  }

  async #dial(): Promise<void> {
    this.#lastDialAt = performance.now();
    const connection = await this.#openConnection();
    if (this.#isClosed) connection.destroy(null);
    this.#dials += 1;
    this.#connections.add(connection);
    // Also limits the rate of dials to a server that accepts each connection and drops it at once.
    this.#backOff();
    void connection.ended.then((reason) => {
      this.#connections.delete(connection);
      this.failure = reason;
    });
    try {
      await connection.ready;
    } catch (error) {
      this.refusal = connection.mayBeRefused ? await this.#askRefusal() : null;
      this.#refusedDials = this.refusal === null ? 0 : this.#refusedDials + 1;
      this.#failedDials += 1;
      this.#backOff();
      if (this.refusal === null) throw error;
      this.failure = this.refusal;
      throw new CallError(CallCode.UNAVAILABLE, this.refusal, false);
    }
    this.refusal = null;
    this.#refusedDials = 0;
    this.#failedDials = 0;
    this.#current?.drain();
    this.#current = connection;
    connection.onSuspected = () => {
      if (connection === this.#current) this.onSuspected?.();
    };
  }

  /** Asks the server that was just dialed. */
  async #askRefusal(): Promise<string | null> {
    const target = parseAddress(this.address);
    if (target?.isSecure !== true || this.#isClosed) return null;
    return await askRefusal(dial(target, this.#credentials, this.#dials - 1, this.#connectTimeoutMs), this.#connectTimeoutMs);
  }

  #backOff(): void {
    const ms = Math.min(MIN_BACKOFF_MS * 2 ** this.#failedDials, MAX_BACKOFF_MS);
    this.#backoffUntil = performance.now() + ms * (0.5 + Math.random() / 2);
  }
}

/** Whether the error suggests trying another member. Overload does not, because it affects the whole cluster. */
function blamesServer(error: CallError): boolean {
  const { code } = verdictOf(error);
  return error instanceof HttpError ? code !== "tooLarge" : code === "unavailable";
}
