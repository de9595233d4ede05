/** The credentials of a client. No message in this file may include a value, because any of them can be a misplaced secret. */
import { checkOptionNames, isRecord, STRING } from "@quorate/raft/internal";
import { invalid } from "../../basics/errors.js";

/** A password or a token. A function is called before each login, so it can return a rotated secret. */
export type Secret = string | (() => string | Promise<string>);

/** How a client authenticates: with a user name and a password, or with a token that was issued elsewhere. */
export type ConnectAuthOptions = { readonly user: string; readonly password: Secret } | { readonly token: Secret };

const EXPECTED = "pass { user, password } or { token }";

/** Returns a validated copy. */
export function readAuthOptions(auth: ConnectAuthOptions | null | undefined): ConnectAuthOptions | undefined {
  if (auth === undefined || auth === null) return undefined;
  if (!isRecord(auth)) throw invalid(`auth is not an object: ${EXPECTED}`);
  checkOptionNames("auth", auth, ["user", "password", "token"]);
  const { user, password, token } = auth as { readonly user?: unknown; readonly password?: unknown; readonly token?: unknown };
  if (token !== undefined) {
    if (user !== undefined || password !== undefined) throw invalid(`auth has both a token and a user or password: ${EXPECTED}`);
    return { token: checkSecret("auth.token", token) };
  }
  if (!isText(user)) throw invalid(`auth.user is missing, empty or not valid Unicode: ${EXPECTED}`);
  return { user, password: checkSecret("auth.password", password) };
}

function checkSecret(name: string, secret: unknown): Secret {
  if (typeof secret === "function" || isText(secret)) return secret as Secret;
  throw invalid(`${name} is missing, empty or not valid Unicode: pass a string, or a function that returns one`);
}

function isText(value: unknown): value is string {
  return STRING.accepts(value) && value !== "";
}
