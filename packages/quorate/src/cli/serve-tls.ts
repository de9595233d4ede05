/** The TLS options of `quorate serve`, named as in etcd. */
import type { Command } from "commander";
import type { ClientTlsOptions, ServerOptions } from "../server/index.js";
import { usage } from "./failure.js";

export interface TlsArgs {
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly trustedCaFile?: string;
  readonly clientCertAuth?: true;
  readonly peerCertFile?: string;
  readonly peerKeyFile?: string;
  readonly peerTrustedCaFile?: string;
  readonly peerClientCertAuth?: true;
  readonly tlsOptional?: true;
}

export type TlsSettings = Pick<ServerOptions, "clientTls" | "peerTls">;

export function addServeTls(command: Command): void {
  command
    .option("--cert-file <file>", "speak TLS with clients, and show them this certificate")
    .option("--key-file <file>", "the certificate's private key")
    .option("--trusted-ca-file <file>", "serve only clients that show a certificate from this authority")
    .option("--client-cert-auth", "implied by --trusted-ca-file, which it needs; accepted for command lines written for etcd")
    .option("--peer-cert-file <file>", "speak TLS with the other members, and show them this certificate")
    .option("--peer-key-file <file>", "the certificate's private key")
    .option("--peer-trusted-ca-file <file>", "the authority of all members' certificates")
    .option("--peer-client-cert-auth", "always on between members; accepted for command lines written for etcd")
    .option("--tls-optional", "also accept connections without TLS, while clients and members switch to it");
}

/** The server checks which files are needed, and whether they are valid. */
export function tlsSettings(args: TlsArgs): TlsSettings {
  if (args.clientCertAuth === true && args.trustedCaFile === undefined)
    throw usage("--client-cert-auth needs --trusted-ca-file: the authority of the clients' certificates");
  const optional = args.tlsOptional === true;
  const clientTls = given<ClientTlsOptions>(optional, {
    certFile: args.certFile,
    keyFile: args.keyFile,
    trustedCaFile: args.trustedCaFile,
  });
  const peerTls = given<NonNullable<ServerOptions["peerTls"]>>(optional, {
    certFile: args.peerCertFile,
    keyFile: args.peerKeyFile,
    trustedCaFile: args.peerTrustedCaFile,
  });
  if (peerTls === undefined && args.peerClientCertAuth === true)
    throw usage("--peer-client-cert-auth needs --peer-cert-file, --peer-key-file and --peer-trusted-ca-file");
  if (optional && clientTls === undefined && peerTls === undefined)
    throw usage(
      "--tls-optional needs certificates: --cert-file and --key-file, or those for members, --peer-cert-file and so on",
    );
  return { ...(clientTls !== undefined && { clientTls }), ...(peerTls !== undefined && { peerTls }) };
}

/** Undefined if no file is given. The server reports a missing one. */
function given<Options>(optional: boolean, files: Readonly<Record<string, string | undefined>>): Options | undefined {
  const some = Object.entries(files).filter(([, file]) => file !== undefined);
  return some.length === 0 ? undefined : ({ ...Object.fromEntries(some), ...(optional && { optional }) } as Options);
}
