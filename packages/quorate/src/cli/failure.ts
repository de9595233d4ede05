/**
 * How a command fails: with one sentence that says what was wrong and what to do, and an exit code. 1: the command could not be
 * carried out. 2: the options or arguments are wrong, and nothing was changed. 3: only for `serve`, the node was removed from its
 * cluster. 4: the output could not be written, whatever else happened.
 */

/** `lock` and `lead` also pass on the exit codes of their command (hold/run.ts). */
export type ExitCode = number;

/** A code of its own, because in some commands 1 and 2 are verdicts. */
export const OUTPUT_LOST = 4;

/** The message is one sentence for a person, without codes or a stack. It is printed after `quorate: `. */
export class CommandFailure extends Error {
  override readonly name = "CommandFailure";
  readonly exitCode: ExitCode;

  constructor(message: string, exitCode: ExitCode = 1, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.exitCode = exitCode;
  }
}

/** An option or argument that can't be used. The message names the option, the value and the remedy. */
export function usage(message: string): CommandFailure {
  return new CommandFailure(message, 2);
}

/** Errors of the library name its fields. On the command line these are options. */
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

/** A disk error without the system call and its code, which are for programs. */
export function withoutCodes(message: string): string {
  const plain = message.replace(DISK_WORDS, "$1: ");
  return plain.endsWith(NO_SUCH_FILE) ? `${plain}: check the path` : plain;
}

/** Rewrites an error of the library for the command line. */
export function inOptionWords(message: string): string {
  const named = withoutCodes(message).replaceAll(FIELD, (field) => OPTION_OF_FIELD[field] ?? field);
  // Field names are also ordinary words, so they are replaced only at the beginning.
  return named
    .replace(/^id is\b/, "--name is")
    .replace(/^address is\b/, "--peer-address is")
    .replace(/^cluster(?=:| lists\b)/, "--cluster")
    .replace(/^directory is\b/, "--data is");
}

/** A warning of a running server about its certificates. The node knows only those for its peers, and calls them `tls`. */
export function tlsInOptionWords(warning: string): string {
  const named = warning.replaceAll(/\btls\.(?=[a-z])/g, "peerTls.");
  return /\b(client|peer)Tls\./.test(named) ? inOptionWords(named) : warning;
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
  if (error instanceof CommandFailure) return { message: error.message, exitCode: error.exitCode };
  // Checks the fields and not the class, because the error may come from another copy of the library.
  if (error instanceof Error && "outcome" in error && "code" in error) {
    return { message: inOptionWords(oneLine(error.message)), exitCode: error.code === "invalidArgument" ? 2 : 1 };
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
