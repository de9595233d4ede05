/**
 * A failed command prints one line that says what went wrong and what to do. It exits with 1 if the operation failed, 2 if an
 * option or argument is invalid (nothing was changed), 3 if `serve`'s node was removed from its cluster, and 4 if the output
 * could not be written, regardless of any other result.
 */
import { HOW_TO_LOG_IN } from "../client/errors.js";

/** `lock` and `lead` also pass on the exit codes of their command (hold/run.ts). */
export type ExitCode = number;

/** A separate exit code, because some commands use 1 and 2 for their verdicts. */
export const OUTPUT_LOST = 4;

/**
 * An expected failure. Its message is one human-readable line without codes or a stack trace, and is printed after `quorate: `.
 */
export class CommandFailure extends Error {
  override readonly name = "CommandFailure";
  readonly exitCode: ExitCode;

  constructor(message: string, exitCode: ExitCode = 1, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.exitCode = exitCode;
  }
}

/** A usage error. The message should give the option, its value and the fix. */
export function usage(message: string): CommandFailure {
  return new CommandFailure(message, 2);
}

/** Maps the option names in the library's errors to command-line flags. */
const OPTION_OF_FIELD: Readonly<Record<string, string>> = {
  heartbeatIntervalMs: "--heartbeat-ms",
  electionTimeoutMs: "--election-ms",
  snapshotLogEntries: "--snapshot-entries",
  snapshotLogBytes: "--snapshot-bytes",
  trailingEntries: "--trailing-entries",
  snapshotBytesPerSecond: "--snapshot-send-bytes",
  segmentBytes: "--segment-bytes",
  maxConnections: "--max-connections",
  clusterToken: "--cluster-token",
  minVoters: "--min-voters",
  replaceAfterMs: "--replace-after-ms",
  listenPeer: "--peer-listen",
  peerAddress: "--peer-address",
  listenAddress: "--peer-listen",
  listenClient: "--client-listen",
  advertiseClient: "--advertise-client",
  "clientTls.optional": "--tls-optional",
  "peerTls.optional": "--tls-optional",
  "clientTls.certFile": "--cert-file",
  "clientTls.keyFile": "--key-file",
  "clientTls.trustedCaFile": "--trusted-ca-file",
  "peerTls.certFile": "--peer-cert-file",
  "peerTls.keyFile": "--peer-key-file",
  "peerTls.trustedCaFile": "--peer-trusted-ca-file",
  // For client commands.
  "tls.certFile": "--cert",
  "tls.keyFile": "--key",
  "tls.trustedCaFile": "--cacert",
};

const FIELD = new RegExp(`\\b(${Object.keys(OPTION_OF_FIELD).join("|").replaceAll(".", "\\.")})\\b`, "g");

const NO_SUCH_FILE = "there is no such file or directory";
/** The form of the library's disk errors: `list /data: ENOENT there is no such …`. */
const DISK_WORDS = /^[a-z]+ (\/[^\n]*?): (?:ENOENT|EEXIST|ENOSPC|EIO|EACCES|EROFS|ENOTDIR) /;

/** Removes the system call and the error code from a disk error's message. */
export function withoutCodes(message: string): string {
  const plain = message.replace(DISK_WORDS, "$1: ");
  return plain.endsWith(NO_SUCH_FILE) ? `${plain}: check the path` : plain;
}

/** Rewrites an error of the library for the command line. */
export function inOptionWords(message: string): string {
  const named = withoutCodes(message).replaceAll(FIELD, (field) => OPTION_OF_FIELD[field] ?? field);
  // These field names are also ordinary words, so they are replaced only at the start of the message.
  return named
    .replace(/^id is\b/, "--name is")
    .replace(/^(name|discover|expect|voters) (?=is\b|has\b|names\b|lets\b)/, "--$1 ")
    .replace(
      /set secret (\(.*\)) or mandatory peer TLS, or set insecure/,
      "set QUORATE_SECRET $1 or peer certificates, or pass --insecure",
    )
    .replace(/^address is\b/, "--peer-address is")
    .replace(/^cluster(?=:| lists\b)/, "--cluster")
    .replace(/^directory is\b/, "--data is");
}

export function inLoginWords(message: string): string {
  return message.replaceAll(HOW_TO_LOG_IN, "log in with --user, or set QUORATE_USER and QUORATE_PASSWORD");
}

interface SystemError extends Error {
  readonly code: string;
  readonly address?: string;
  readonly port?: number;
  readonly path?: string;
}

function isSystemError(error: unknown): error is SystemError {
  return error instanceof Error && "code" in error && typeof error.code === "string" && "syscall" in error;
}

const SYSTEM_SENTENCES: Readonly<Record<string, (where: string) => string>> = {
  EADDRINUSE: (where) => `the address ${where} is in use: stop the program that listens there, or choose another port`,
  EADDRNOTAVAIL: (where) => `the address ${where} does not belong to this machine: listen on a local address, or on 0.0.0.0`,
  ENOTFOUND: (where) => `the host of ${where} could not be resolved: check its spelling, or use an IP address`,
  EACCES: (where) => `permission denied for ${where}: choose another path or port, or change its permissions`,
  EPERM: (where) => `permission denied for ${where}: choose another path or port, or change its permissions`,
  EROFS: (where) => `${where} is on a read-only file system: choose another directory`,
  ENOSPC: (where) => `no space is left on the device for ${where}: free some space, or choose another directory`,
  ENOENT: (where) => `${where} does not exist and cannot be created: choose another directory`,
  ENOTDIR: (where) => `a parent of ${where} is not a directory: choose another path`,
  EEXIST: (where) => `${where} exists and is not a directory: choose another path`,
};

/** The message and the exit code for any error. Null for an unexpected one, which is a bug and must be shown with its stack. */
export function describeFailure(error: unknown): { readonly message: string; readonly exitCode: ExitCode } | null {
  if (error instanceof CommandFailure) return { message: inLoginWords(error.message), exitCode: error.exitCode };
  // Checks the fields and not the class, because the error may come from another copy of the library.
  if (error instanceof Error && "outcome" in error && "code" in error) {
    return { message: inLoginWords(inOptionWords(oneLine(error.message))), exitCode: error.code === "invalidArgument" ? 2 : 1 };
  }
  if (isSystemError(error)) {
    const where = error.path ?? (error.port === undefined ? (error.address ?? "it") : `${error.address ?? "*"}:${error.port}`);
    return { message: SYSTEM_SENTENCES[error.code]?.(where) ?? oneLine(error.message), exitCode: 1 };
  }
  return null;
}

function oneLine(text: string): string {
  return text.replaceAll(/\s*\n\s*/g, " ").trim();
}
