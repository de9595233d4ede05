/**
 * A failed command prints one line that says what went wrong and what to do. It exits with 1 if the operation failed, 2 if an
 * option or argument is invalid (nothing was changed), 3 if `serve`'s node was removed from its cluster, and 4 if the output
 * could not be written, regardless of any other result.
 */
import { DiskError, logLine, type OptionNamer, StructuredError, type Wording } from "@quorate/raft/internal";
import { StoreError } from "../client/basics/errors.js";
import { authAdvice } from "../client/calls/outcomes.js";
import { isTokenMissing } from "../client/transport/auth/rejections.js";
import { CallError } from "../client/transport/channel.js";

/** `lock` and `lead` also pass on the exit codes of their command (locks/hold/run.ts). */
export type ExitCode = number;

/** A separate exit code, because some commands use 1 and 2 for their verdicts. */
export const OUTPUT_LOST = 4;

/**
 * An expected failure. Its message is one human-readable line without codes or a stack trace, and is printed after `quorate: `.
 */
export class CommandFailure extends StructuredError {
  override readonly name = "CommandFailure";
  readonly exitCode: ExitCode;

  constructor(message: string | Wording, exitCode: ExitCode = 1, cause?: unknown) {
    super(message, { cause });
    this.exitCode = exitCode;
  }
}

/** A usage error. The message should give the option, its value and the fix. */
export function usage(message: string | Wording): CommandFailure {
  return new CommandFailure(message, 2);
}

/** Formats a failure or a warning for standard error. Messages are escaped here, so they may quote anyone's text as it is. */
export function errorLine(message: string): string {
  return `quorate: ${logLine(message)}\n`;
}

export const HOW_TO_LOG_IN = "log in with --user, or set QUORATE_USER and QUORATE_PASSWORD";

/** Words an error of the library, the server or the client for the command line. `name` returns the flag for an option. */
export function messageOf(error: Error, name: OptionNamer): string {
  const { cause } = error;
  if (error instanceof DiskError) return diskMessage(error);
  if (cause instanceof DiskError && "code" in error && error.code === "dataDirectory") return diskMessage(cause);
  if (error instanceof StoreError && cause instanceof CallError && isTokenMissing(cause))
    return `${cause.message}${authAdvice(cause, HOW_TO_LOG_IN)}`;
  return error instanceof StructuredError ? error.messageWith(name) : error.message;
}

/** Omits the system call and the error code. */
function diskMessage({ code, path, detail, message }: DiskError): string {
  if (code === "ENOSPC") return `${path}: no space is left on the disk; free some space, and run the command again`;
  if (code === "ENOENT") return `${path}: ${detail}: check the path`;
  return code === "OTHER" ? message : `${path}: ${detail}`;
}

/**
 * Whether an error of the offline tools is a refusal, a disk error, or a problem found while reading, such as another node's
 * files or an unsupported version. Any other error is the system's own or a bug.
 */
export function isExpected(error: unknown): error is Error {
  return error instanceof Error && !("syscall" in error) && ["Refusal", "DiskError", "Error"].includes(error.name);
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
export function describeFailure(
  error: unknown,
  name: OptionNamer,
): { readonly message: string; readonly exitCode: ExitCode } | null {
  if (error instanceof CommandFailure) return { message: error.messageWith(name), exitCode: error.exitCode };
  // Checks the fields and not the class, because the error may come from another copy of the library.
  if (error instanceof Error && "outcome" in error && "code" in error) {
    return { message: messageOf(error, name), exitCode: error.code === "invalidArgument" ? 2 : 1 };
  }
  if (isSystemError(error)) {
    const where = error.path ?? (error.port === undefined ? (error.address ?? "it") : `${error.address ?? "*"}:${error.port}`);
    return { message: SYSTEM_SENTENCES[error.code]?.(where) ?? error.message, exitCode: 1 };
  }
  return null;
}
