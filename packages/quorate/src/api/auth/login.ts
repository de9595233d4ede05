/** etcdserverpb.Auth/Authenticate. The password never enters the log, and neither does the token. */
import { AuthFaults, authCommand, commandOnBehalfOf, decodeResult, SYSTEM } from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { faultError } from "../errors.js";
import { type Header, headerAt } from "../header.js";
import { Lane } from "../lanes.js";
import { timeoutOf } from "../store-access.js";
import type { Authority } from "./authority.js";
import type { Passwords } from "./passwords.js";
import { hashOfToken, newSimpleToken } from "./simple-tokens.js";

const MAX_ATTEMPTS = 3;
const NO_HASH = new Uint8Array(0);
const NO_PASSWORD_USER = new GrpcError(GrpcCode.UNKNOWN, "auth: authentication failed, password was given for no password user");

export interface LoginParts {
  readonly backend: Backend;
  readonly authority: Authority;
  readonly passwords: Passwords;
}

interface Credentials {
  readonly name: string;
  readonly password: string;
}

interface LoggedIn {
  readonly header: Header;
  readonly token: string;
}

/** A password that changes during the check is checked again, because it may have been set to the same text. */
export async function logIn(parts: LoginParts, credentials: Credentials, context: CallContext): Promise<LoggedIn> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const loggedIn = await tryLogin(parts, credentials, context);
    if (loggedIn !== null) return loggedIn;
  }
  throw new GrpcError(GrpcCode.UNAVAILABLE, "quorate: the password kept changing during the login: try again");
}

/** Resolves with null if the password changed after it was read. */
async function tryLogin(
  { backend, authority, passwords }: LoginParts,
  { name, password }: Credentials,
  context: CallContext,
): Promise<LoggedIn | null> {
  const { node } = backend;
  const options = { timeoutMs: timeoutOf(context) };
  const lookUp = async () => {
    const { enabled, ...found } = await node.read(
      ({ auth, currentRevision }) => ({
        enabled: auth.enabled,
        user: auth.users.get(name),
        revision: auth.revision,
        currentRevision,
      }),
      options,
    );
    if (!enabled) throw faultError(AuthFaults.AUTH_NOT_ENABLED);
    return found;
  };

  const { user, revision } = await lookUp();
  if (user?.noPassword === true) throw NO_PASSWORD_USER;
  const isMatch = await passwords.matches(password, user?.passwordHash ?? NO_HASH, context);
  if (user === undefined || !isMatch) throw faultError(AuthFaults.AUTH_FAILED);

  if (authority.jwt !== null) {
    // The token must carry the latest auth revision, and the password may have changed in the meantime.
    const latest = await lookUp();
    if (latest.user?.credentialsRevision !== user.credentialsRevision) return null;
    return { header: headerAt(backend, latest.currentRevision), token: await authority.jwt.issue(name, latest.revision) };
  }
  const token = newSimpleToken();
  const command = authCommand({ kind: "login", name, hash: hashOfToken(token), revision, number: Date.now() });
  const applied = await node.propose(commandOnBehalfOf(SYSTEM, command), { ...options, caller: Lane.auth });
  const result = decodeResult(applied.result);
  if (!result.ok && result.fault.message === AuthFaults.AUTH_FAILED.message) return null;
  if (!result.ok) throw faultError(result.fault);
  return { header: headerAt(backend, result.revision), token };
}
