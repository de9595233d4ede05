/** Requests another member's report from its client port. */
import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent as SecureAgent, request as secureRequest } from "node:https";
import { createSecureContext, rootCertificates } from "node:tls";
import {
  normalizedPem,
  REPEATS_VERIFICATION,
  rotatingLookup,
  serverIdentity,
  TlsCredentials,
  tlsErrorText,
} from "@quorate/raft/internal";
import { z } from "zod";
import { Agent, request } from "../../transport/http/node-http.js";
import { readText } from "../../transport/http/route.js";
import type { ServerOptions } from "../options/table.js";
import { HISTORY_SECONDS } from "./samples.js";
import type { MemberReport } from "./wire.js";

const TIMEOUT_MS = 2000;
const MAX_REPORT_BYTES = 256 * 1024;
/** The certificate files are read again after this long, because they may have been renewed. */
const RELOAD_MS = 60_000;

const number = z.number();
const optionalNumber = number.nullable();
const optionalText = z.string().nullable();

const memberReport: z.ZodType<MemberReport> = z.object({
  id: z.string(),
  nowMs: number,
  details: z.object({
    version: z.string(),
    uptimeMs: number,
    state: z.string(),
    role: z.enum(["leader", "follower", "preCandidate", "candidate"]),
    term: number,
    leader: optionalText,
    leaderHeardMs: optionalNumber,
    commitIndex: number,
    lastApplied: number,
    lastLogIndex: number,
    snapshotIndex: number,
    notReady: optionalText,
    recovering: optionalText,
    alarms: z.array(z.object({ type: z.string(), message: z.string() })),
    syncMs: optionalNumber,
    memoryBytes: number,
    memoryLimitBytes: number,
    dataBytes: optionalNumber,
    quotaBytes: number,
  }),
  links: z.array(z.object({ name: z.string(), connected: z.boolean(), silentMs: optionalNumber, matchIndex: optionalNumber })),
  samples: z
    .array(
      z.object({
        time: number,
        term: number,
        appliedPerSecond: number,
        syncMs: optionalNumber,
        memoryBytes: number,
        dataBytes: optionalNumber,
      }),
    )
    .max(HISTORY_SECONDS),
});

type TlsOptions = Pick<ServerOptions, "clientTls" | "peerTls">;

interface Secure {
  readonly agent: SecureAgent;
  /** The CAs that the agent trusts, on the runtimes that need them. */
  readonly authorities: readonly X509Certificate[];
  readonly at: number;
}

/** Parsed once, because there are more than a hundred. */
let publicAuthorities: readonly X509Certificate[] | undefined;

export class ReportClient {
  readonly #tls: TlsOptions;
  readonly #plain = new Agent({ keepAlive: true });
  #secure: Secure | null = null;

  constructor(tls: TlsOptions) {
    this.#tls = tls;
  }

  /** Resolves with the report, or with the reason why there is none. `token` is that of the console's user. */
  async fetch(clientUrl: string, seconds: number, token: string | null): Promise<MemberReport | string> {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    try {
      const url = new URL("/console/api/member", clientUrl);
      const isSecure = url.protocol === "https:";
      const secure = isSecure ? this.#currentSecure() : null;
      const transport =
        secure === null
          ? { agent: this.#plain }
          : { agent: secure.agent, ...serverIdentity(url.hostname.replace(/^\[|\]$/g, ""), secure.authorities) };
      if (token !== null && !isSecure && this.#tls.clientTls !== undefined)
        return `your token is not sent to ${clientUrl}, because that URL does not use TLS`;
      const headers = { "content-type": "application/json", ...(token !== null && { authorization: token }) };
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        const sent = (isSecure ? secureRequest : request)(url, {
          ...transport,
          lookup: rotatingLookup(0, TIMEOUT_MS),
          method: "POST",
          headers,
          signal,
        });
        sent.once("response", resolve).on("error", reject).end(JSON.stringify({ seconds }));
      });
      const body = await readText(response, MAX_REPORT_BYTES);
      if (body === null) throw new Error(`the response exceeds ${MAX_REPORT_BYTES} bytes`);
      if (response.statusCode === 404) return "its console is not enabled";
      if (body.includes("user name is empty")) return "it requires a token: log in with a password to see its details";
      if (response.statusCode !== 200) return `${clientUrl} responded with ${response.statusCode}: ${body.trim().slice(0, 300)}`;
      return memberReport.safeParse(JSON.parse(body)).data ?? "this version cannot read its report";
    } catch (error) {
      if (signal.aborted) return `${clientUrl} did not respond within ${TIMEOUT_MS / 1000} seconds`;
      const { code, message } = error as NodeJS.ErrnoException;
      if (code === "ECONNREFUSED") return `${clientUrl} refused the connection`;
      return `the request to ${clientUrl} failed: ${tlsErrorText(error as Error) ?? message}`;
    }
  }

  close(): void {
    this.#plain.destroy();
    this.#secure?.agent.destroy();
  }

  /**
   * The member presents its server certificate as a client certificate. No option names the CA of the other members' server
   * certificates, so it trusts the CAs that it is configured with, its own certificate chain, and the public CAs.
   */
  #currentSecure(): Secure {
    if (this.#secure !== null && performance.now() - this.#secure.at < RELOAD_MS) return this.#secure;
    const { clientTls, peerTls } = this.#tls;
    // Node.js ignores NODE_EXTRA_CA_CERTS when it is given a list of CAs.
    const files = [clientTls?.trustedCaFile, peerTls?.trustedCaFile, clientTls?.certFile, process.env["NODE_EXTRA_CA_CERTS"]];
    const trusted = files.filter((file) => file !== undefined).filter((file) => existsSync(file));
    const own = clientTls === undefined ? null : new TlsCredentials(clientTls, { field: "clientTls" }).options;
    const configured = trusted.map((file) => normalizedPem(readFileSync(file)));
    const authorities = REPEATS_VERIFICATION ? authoritiesWith(configured) : [];
    const secureContext = createSecureContext({
      ca: [...configured, ...rootCertificates],
      ...(own !== null && { cert: own.cert, key: own.key }),
    });
    // Requests that still use the old agent have ended by then.
    const old = this.#secure?.agent;
    setTimeout(() => old?.destroy(), TIMEOUT_MS).unref();
    this.#secure = { agent: new SecureAgent({ keepAlive: true, secureContext }), authorities, at: performance.now() };
    return this.#secure;
  }
}

/** The certificates in these normalized PEM texts, followed by the public CAs. */
function authoritiesWith(texts: readonly string[]): readonly X509Certificate[] {
  publicAuthorities ??= rootCertificates.map((pem) => new X509Certificate(pem));
  const blocks = texts.join("").match(/-----BEGIN ([A-Z0-9 ]*CERTIFICATE)-----[^-]*-----END \1-----\n/g) ?? [];
  return [...blocks.map((pem) => new X509Certificate(pem)), ...publicAuthorities];
}
