/** The credentials of a client. No message in this file may include a value, because any of them can be a misplaced secret. */
import { invalid, messageOf } from "../../basics/errors.js";
import type { Log } from "../../basics/log.js";
import { hasLoneSurrogate, warnOfLoneSurrogate } from "../../basics/lone-surrogates.js";

/** A password or a token. A function is called before each login, so it can return a rotated secret. */
export type Secret = string | (() => string | Promise<string>);

/** How a client authenticates: with a user name and a password, or with a token that was issued elsewhere. */
export type ConnectAuthOptions = { readonly user: string; readonly password: Secret } | { readonly token: Secret };

const EXPECTED = "pass { user, password } or { token }";

/** Returns a validated copy. An invalid value gets a warning, because it may be the application's own `auth` setting. */
export function readAuthOptions(auth: ConnectAuthOptions | null | undefined, log: Log): ConnectAuthOptions | undefined {
  try {
    return auth === undefined || auth === null ? undefined : checkAuthOptions(auth, log);
  } catch (error) {
    log.warnOnce(`connect ignores its auth option and does not log in, because ${messageOf(error)}`);
    return undefined;
  }
}

function checkAuthOptions(auth: ConnectAuthOptions, log: Log): ConnectAuthOptions {
  if (typeof auth !== "object") throw invalid(`auth is not an object: ${EXPECTED}`);
  const { user, password, token } = auth as { readonly user?: unknown; readonly password?: unknown; readonly token?: unknown };
  if (token !== undefined) {
    if (user !== undefined || password !== undefined) throw invalid(`auth has both a token and a user or password: ${EXPECTED}`);
    return { token: checkSecret("auth.token", token) };
  }
  if (typeof user !== "string" || user === "") throw invalid(`auth.user is missing or empty: ${EXPECTED}`);
  if (hasLoneSurrogate(user)) warnOfLoneSurrogate(log, "auth.user");
  if (hasLoneSurrogate(password)) warnOfLoneSurrogate(log, "auth.password");
  return { user, password: checkSecret("auth.password", password) };
}

function checkSecret(name: string, secret: unknown): Secret {
  if (typeof secret === "function" || (typeof secret === "string" && secret !== "")) return secret as Secret;
  throw invalid(`${name} is missing or empty: pass a string, or a function that returns one`);
}
