/** Recognizes the errors of authentication and authorization. etcd's clients tell them apart by their messages. */
import { CallCode, CallError, RefusedCall } from "../channel.js";

/** The client has no usable token. The request itself was not executed. */
export class LoginError extends CallError {
  /** A later login may succeed, because the secret is being rotated. */
  readonly isTransient: boolean;

  constructor(message: string, isTransient = false) {
    super(CallCode.UNAUTHENTICATED, message, false);
    this.isTransient = isTransient;
  }
}

/** Matches the end of the message, because the cancel reason of a watch has a prefix such as `rpc error: code = …`. */
function endsWith(...texts: readonly string[]): (error: CallError) => boolean {
  return (error) => error instanceof RefusedCall && texts.some((text) => error.message.endsWith(`etcdserver: ${text}`));
}

export const isTokenMissing = endsWith("user name is empty");
const isTokenInvalid = endsWith("invalid auth token");
/** Users, roles or permissions have changed since the token was issued, or while the request was in flight. */
export const isTokenOutdated = endsWith("revision of auth store is old");
export const isPermissionDenied = endsWith("permission denied");
export const isPasswordWrong = endsWith("authentication failed, invalid user ID or password");
export const isAuthDisabled = endsWith("authentication is not enabled");

/** The request was not executed, and may succeed with a new token. */
export function needsNewToken(error: CallError): boolean {
  return isTokenMissing(error) || isTokenInvalid(error) || isTokenOutdated(error);
}
