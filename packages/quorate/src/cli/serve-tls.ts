/** The TLS options of `quorate serve`, named as in etcd. */
import type { Command } from "commander";
import type { ClientTlsOptions, ServerOptions } from "../server/index.js";
import { usage } from "./failure.js";

export interface TlsArgs {
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly trustedCaFile?: string;
  readonly clientCertAuth?: boolean;
  readonly peerCertFile?: string;
  readonly peerKeyFile?: string;
  readonly peerTrustedCaFile?: string;
  readonly peerClientCertAuth?: boolean;
  readonly tlsOptional?: boolean;
  /** From QUORATE_SECRET, the config file, or the contents of --secret-file. */
  readonly secret?: string;
}

export type TlsSettings = Pick<ServerOptions, "clientTls" | "peerTls" | "secret">;

export function addServeTls(command: Command): void {
  command
    .option("--cert-file <file>", "the server certificate; enables TLS for clients")
    .option("--key-file <file>", "the private key for --cert-file")
    .option("--trusted-ca-file <file>", "require client certificates signed by this CA")
    .option("--client-cert-auth", "accepted for compatibility with etcd; requires --trusted-ca-file, which implies it")
    .option("--peer-cert-file <file>", "this member's peer certificate; enables TLS between members")
    .option("--peer-key-file <file>", "the private key for --peer-cert-file")
    .option("--peer-trusted-ca-file <file>", "the CA that signs the members' peer certificates")
    .option("--peer-client-cert-auth", "accepted for compatibility with etcd; peer certificates are always verified")
    .option("--tls-optional", "also accept plaintext connections, while clients and members migrate to TLS");
}

/** The server checks which files are needed, and whether they are valid. */
export function tlsSettings(args: TlsArgs): TlsSettings {
  if (args.clientCertAuth === true && args.trustedCaFile === undefined)
    throw usage("--client-cert-auth needs --trusted-ca-file: the CA that signs the client certificates");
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
      "--tls-optional needs certificates: pass --cert-file and --key-file for clients, or --peer-cert-file, --peer-key-file and --peer-trusted-ca-file for peers",
    );
  const { secret } = args;
  if (secret !== undefined && peerTls !== undefined)
    throw usage(
      "secret and peer certificates are both set: members authenticate with one or the other, so remove the secret or the --peer-…-file options",
    );
  return {
    ...(clientTls !== undefined && { clientTls }),
    ...(peerTls !== undefined && { peerTls }),
    ...(secret !== undefined && { secret }),
  };
}

/** Returns undefined if no file is given. If only some files are given, the server reports the missing ones. */
function given<Options>(optional: boolean, files: Readonly<Record<string, string | undefined>>): Options | undefined {
  const some = Object.entries(files).filter(([, file]) => file !== undefined);
  return some.length === 0 ? undefined : ({ ...Object.fromEntries(some), ...(optional && { optional }) } as Options);
}
