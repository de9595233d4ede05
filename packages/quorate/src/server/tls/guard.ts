/** Decides who may use the client port. A rejected caller is logged, and is told why if that is safe (refusal.ts). */
import type { Socket } from "node:net";
import { invalidOption, NO_CERTIFICATE, TLS_FIRST_BYTE, TlsAcceptor, type TlsCredentials } from "@quorate/raft/internal";
import { WarningLimiter } from "@quorate/raft/internal/node";
import type { Routes } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { PortGuard, Protocol } from "../../transport/port/client-port.js";
import type { Accepts } from "../listener.js";
import { type ClientTlsOptions, readCredentials } from "./options.js";
import { failConnection, refusalOf } from "./refusal.js";

export interface Guard extends PortGuard {
  /** The guard for one of several addresses, which accepts TLS, plaintext or both. */
  forAddress(accepts: Accepts): PortGuard;
  stop(): void;
}

/** Enough time to send a request and read the response. */
const REFUSED_FOR_MS = 5000;

const NEEDS_TLS =
  "this server requires TLS: use an https:// address, and specify the CA that signed its certificate (quorate and etcdctl: --cacert ca.crt)";
const NEEDS_CERTIFICATE = "this server requires a client certificate signed by its trusted CA";
const CLIENT_CERT_HINT = "provide one (quorate and etcdctl: --cert client.crt --key client.key)";
const HAS_NO_TLS =
  "uses TLS, but this port does not: give the client an http:// address, or start the server with a certificate (--cert-file and --key-file, clientTls in a program)";

export interface GuardOptions {
  /** Where clients reach this server, if known. Its certificate should name this host. */
  readonly host?: string;
  /** How long the connection of a refused caller may last. Default 5,000. */
  readonly refusedForMs?: number;
}

export function guardOf(
  tls: ClientTlsOptions | undefined,
  routes: Routes,
  warn: (message: string) => void,
  { host, refusedForMs = REFUSED_FOR_MS }: GuardOptions = {},
): Guard {
  const limiter = new WarningLimiter();
  const log = (socket: Socket, what: string): void => {
    const caller = (socket.remoteAddress ?? "an unknown address").replace(/^::ffff:/, "");
    if (limiter.allow(`${caller} ${what}`)) warn(`a client at ${caller} ${what}`);
  };
  return tls === undefined
    ? withoutTls(log)
    : withTls({ credentials: readCredentials(tls, host), tls, routes, log, warn, refusedForMs });
}

/** A rejected caller must not hold a connection slot indefinitely. */
function endAfter(milliseconds: number, socket: Socket): void {
  const timer = setTimeout(() => socket.destroy(), milliseconds).unref();
  socket.once("close", () => clearTimeout(timer));
}

type Log = (socket: Socket, what: string) => void;

function withoutTls(log: Log): Guard {
  return {
    forAddress({ tls }) {
      if (tls)
        throw invalidOption(
          "clientTls.certFile",
          undefined,
          "is missing: an address that accepts TLS needs a certificate",
          "missingOption",
        );
      return this;
    },
    requiresCertificate: false,
    accept: (socket, serve) => serve(socket, null),
    refuses(socket, first) {
      if (first[0] !== TLS_FIRST_BYTE) return false;
      log(socket, HAS_NO_TLS);
      // A client that wants TLS reports this as "not TLS".
      socket.end("HTTP/1.0 400 Bad Request\r\n\r\nthis port does not speak TLS\n");
      socket.resume();
      return true;
    },
    stop: () => undefined,
  };
}

interface Parts {
  readonly credentials: TlsCredentials;
  readonly tls: ClientTlsOptions;
  readonly routes: Routes;
  readonly log: Log;
  readonly warn: (message: string) => void;
  readonly refusedForMs: number;
}

function withTls({ credentials, tls, routes, log, warn, refusedForMs }: Parts): Guard {
  const acceptorOf = (...protocols: readonly Protocol[]): TlsAcceptor =>
    new TlsAcceptor({ credentials, asksForCertificate: tls.trustedCaFile !== undefined, protocols });
  const acceptors = { h2: acceptorOf("h2", "http/1.1"), "http/1.1": acceptorOf("http/1.1", "h2") };
  if (tls.optional === true)
    warn(
      "clients without TLS are accepted too: once all clients use TLS, restart this server without that option (--tls-optional, or clientTls.optional in a program)",
    );
  const plain = refusalOf(routes, new GrpcError(GrpcCode.FAILED_PRECONDITION, NEEDS_TLS), 400);
  const guardFor = (acceptsPlaintext: boolean): PortGuard => ({
    requiresCertificate: tls.trustedCaFile !== undefined && tls.optional !== true && !acceptsPlaintext,
    accept(socket, serve, preferred) {
      acceptors[preferred].accept(socket, {
        secured(inner, rejectionReason) {
          if (rejectionReason === null) return serve(inner, null);
          log(socket, `is refused: ${rejectionReason}`);
          endAfter(refusedForMs, socket);
          const why =
            rejectionReason === NO_CERTIFICATE ? CLIENT_CERT_HINT : `this client was rejected because ${rejectionReason}`;
          failConnection(inner, `${NEEDS_CERTIFICATE}: ${why}`);
        },
        plain() {
          if (acceptsPlaintext) return serve(socket, null);
          log(socket, "is refused: it does not use TLS");
          endAfter(refusedForMs, socket);
          serve(socket, plain);
        },
        failed: (reason) => log(socket, `was not served: ${reason}`),
      });
    },
    refuses: () => false,
  });
  return {
    ...guardFor(tls.optional === true),
    forAddress: (accepts) => (accepts.tls ? guardFor(accepts.plaintext) : withoutTls(log)),
    stop: credentials.watch(warn),
  };
}
