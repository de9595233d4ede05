/**
 * Mutual authentication by a shared secret, using TLS 1.3 with an external pre-shared key (RFC 8446, section 2.2). OpenSSL
 * combines the key with an ephemeral Diffie-Hellman exchange, so a leaked secret does not decrypt recorded traffic.
 */
import { constants, hkdfSync } from "node:crypto";
import type { Socket } from "node:net";
import {
  connect,
  createSecureContext,
  createServer,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
} from "node:tls";
import { invalid } from "../../runtime/api/given-options.js";
import { HANDSHAKE_CUT, tlsErrorText } from "./error-texts.js";
import { Handshakes } from "./handshakes.js";
import type { PeerSecurity } from "./peer-security.js";
import { serverNameOf } from "./server-identity.js";

const CONTEXT: SecureContextOptions = {
  minVersion: "TLSv1.3",
  // OpenSSL binds a key from `pskCallback` to SHA-256, and ignores the key if a suite with another hash is negotiated.
  ciphers: "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256",
  // Without tickets, every connection has to prove that it knows a current secret.
  secureOptions: constants.SSL_OP_NO_TICKET,
  // Trust no CA. A TLS 1.3 server is free to ignore the key and present a certificate instead.
  ca: [],
};

const SAME_SECRET = "give all members the same secret (docs/guides/security.md)";
const WRONG_SECRET = `it uses a different secret: ${SAME_SECRET}`;
/** The caller need not be a member at all, so there is no advice. */
const NO_SECRET = "it did not prove that it knows the secret";
const REJECTED = `it rejected this node's secret: ${SAME_SECRET}`;
const CERTIFICATE = `it presented a certificate, but this node uses a secret: ${SAME_SECRET}`;
/** The code of the error for a peer that completed the handshake without the shared key. */
const NO_KEY = "ERR_QUORATE_NO_SHARED_KEY";

/** The alerts of a server that has no matching key, and no certificate to fall back on. */
const REJECTION = /ALERT_(HANDSHAKE_FAILURE|ILLEGAL_PARAMETER|DECRYPT_ERROR|UNKNOWN_PSK_IDENTITY)/;
/** OpenSSL's verification errors, such as UNABLE_TO_VERIFY_LEAF_SIGNATURE. Without a trusted CA, every certificate causes one. */
const VERIFICATION = /^(?!ERR_).*(CERT|SIGNATURE)/;

interface Key {
  /** Sent in plaintext, so that the server can choose among its keys. */
  readonly identity: string;
  readonly psk: Buffer;
}

function keyOf(secret: string): Key {
  const derive = (purpose: string, bytes: number): Buffer => Buffer.from(hkdfSync("sha256", secret, "", purpose, bytes));
  return { identity: derive("quorate peer identity 1", 16).toString("hex"), psk: derive("quorate peer key 1", 32) };
}

export class PeerSecret implements PeerSecurity {
  readonly isOptional = false;
  readonly plaintextObjection = `the caller does not use a secret, but this node requires one: ${SAME_SECRET}`;
  readonly acceptor: Handshakes;
  readonly #own: Key;
  readonly #context: SecureContext;

  /** Dials with the first secret, and accepts all of them. */
  constructor(secrets: readonly [string, ...string[]]) {
    checkRuntime();
    this.#own = keyOf(secrets[0]);
    this.#context = createSecureContext(CONTEXT);
    const keys = new Map(secrets.map(keyOf).map(({ identity, psk }) => [identity, psk]));
    const offers = new WeakMap<Socket, "known" | "unknown">();
    const server = createServer({
      ...CONTEXT,
      pskCallback: (inner, identity) => {
        const socket = this.acceptor.socketOf(inner);
        if (socket !== undefined) offers.set(socket, keys.has(identity) ? "known" : "unknown");
        return keys.get(identity) ?? null;
      },
    });
    this.acceptor = new Handshakes(server, {
      objection: (inner) => (usedKey(inner) ? null : NO_SECRET),
      failure(error, socket) {
        if (offers.get(socket) === "unknown") return WRONG_SECRET;
        const text = error === null ? null : tlsErrorText(error);
        if (text === null) return HANDSHAKE_CUT;
        return offers.has(socket) ? text : `${NO_SECRET} (${text})`;
      },
    });
  }

  dial(socket: Socket, host: string): TLSSocket {
    return connect({
      socket,
      ...serverNameOf(host),
      secureContext: this.#context,
      pskCallback: () => this.#own,
      // Explicit, so that NODE_TLS_REJECT_UNAUTHORIZED=0 cannot make a certificate acceptable.
      rejectUnauthorized: true,
      // Node.js calls this only if the handshake did not use the key.
      checkServerIdentity: () => Object.assign(new Error(CERTIFICATE), { code: NO_KEY }),
    });
  }

  errorText(error: Error): string | null {
    const code = "code" in error ? String(error.code) : "";
    if (code === NO_KEY || VERIFICATION.test(code)) return CERTIFICATE;
    return REJECTION.test(code) ? REJECTED : tlsErrorText(error);
  }

  watch(): () => void {
    return () => undefined;
  }
}

/** Bun and Deno accept `pskCallback` but cannot complete such a handshake, so their members would wait for each other forever. */
function checkRuntime(): void {
  const runtime = ["Bun", "Deno"].find((name) => name.toLowerCase() in process.versions);
  if (runtime !== undefined)
    throw invalid(
      `secret needs TLS with pre-shared keys, which ${runtime} does not support: use peer certificates, or run on Node.js`,
    );
}

/** TLS 1.3 reports a handshake with a pre-shared key as a resumed session. */
function usedKey(inner: TLSSocket): boolean {
  return inner.isSessionReused();
}
