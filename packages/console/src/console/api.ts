/** Calls to the member that served this page. */
import type { Actions, Queries } from "../../../quorate/src/server/console/wire.js";
import { type Credentials, endSession, needsLogin, session, setToken } from "./session.js";

export type * from "../../../quorate/src/server/console/wire.js";

/** The member did not respond at all, as opposed to responding with an error. */
export class NoResponse extends Error {}

/** The member, or a proxy in front of it, responded with an error. */
export class ErrorResponse extends Error {
  readonly status: number;

  constructor(status: number, text: string) {
    super(text.trim().slice(0, 500) || `HTTP status ${status}`);
    this.status = status;
  }
}

/** An action got no proof of its result, and may have taken effect or may still do so. */
export class UnknownOutcome extends Error {}

/** The statuses with which a member refuses an action. Any other may follow a timeout, or come from a proxy that has forwarded it. */
const REFUSALS: ReadonlySet<number> = new Set([400, 401, 403, 409, 421, 429]);

/** The request was not executed, and the login form is open. */
export class LoginNeeded extends Error {}

const STATUS_TIMEOUT_MS = 4000;
/** Longer than the server's own timeout, so that its error arrives first. */
const CALL_TIMEOUT_MS = 15_000;

/** These errors mean that the request was not executed, and may succeed with a new token. */
const TOKEN_REJECTED = /^etcdserver: (user name is empty|invalid auth token|revision of auth store is old)$/;
const MAX_TOKENS = 3;

/** A timeout in milliseconds, or a signal with which the user cancels a request that may take any time. */
type Limit = number | AbortSignal;

async function send(name: string, request: unknown, limit: Limit, token: string | null): Promise<Response> {
  const response = await fetch(`api/${name}`, {
    method: "POST",
    headers: { "content-type": "application/json", ...(token !== null && { authorization: token }) },
    body: JSON.stringify(request),
    signal: typeof limit === "number" ? AbortSignal.timeout(limit) : limit,
  }).catch(() => {
    throw new NoResponse("the member did not respond");
  });
  if (!response.ok) throw new ErrorResponse(response.status, await response.text().catch(() => ""));
  return response;
}

async function post(name: string, request: unknown, limit: Limit): Promise<Response> {
  for (let tokens = 1; ; tokens += 1) {
    const { token } = session;
    try {
      return await send(name, request, limit, token);
    } catch (error) {
      if (!TOKEN_REJECTED.test((error as Error).message) || tokens === MAX_TOKENS) throw error;
      if (session.token === token) await renewToken();
    }
  }
}

export async function logIn(credentials: Credentials): Promise<void> {
  const previous = session.credentials;
  const response = await send("login", credentials, CALL_TIMEOUT_MS, null);
  const { token } = (await response.json()) as Queries["login"][1];
  // The user has logged out during a renewal. A stored token would survive the reload that follows.
  if (session.credentials !== previous) return;
  setToken(token);
  session.credentials = credentials;
}

let renewal: Promise<void> | null = null;

/** All requests share one login. If the password is unknown or no longer valid, the user is asked for it. */
function renewToken(): Promise<void> {
  const renew = async (): Promise<void> => {
    try {
      if (session.credentials !== null) return await logIn(session.credentials);
    } catch (error) {
      if (!(error as Error).message.includes("authentication failed"))
        throw new Error(`cannot log in again: ${(error as Error).message}`);
    }
    endSession();
    needsLogin.value = true;
    throw new LoginNeeded("your login had expired, so nothing was done: try again");
  };
  renewal ??= renew().finally(() => {
    renewal = null;
  });
  return renewal;
}

const serverTimes = new Map<keyof Queries, number>();

/** How long the server worked on the last query of this kind. */
export function serverMs(name: keyof Queries): number {
  return serverTimes.get(name) ?? 0;
}

export async function query<Name extends keyof Queries>(name: Name, request: Queries[Name][0]): Promise<Queries[Name][1]> {
  const response = await post(name, request, name === "cluster" || name === "viewer" ? STATUS_TIMEOUT_MS : CALL_TIMEOUT_MS);
  serverTimes.set(name, Number(response.headers.get("server-timing")?.split("dur=")[1] ?? 0));
  return (await response.json()) as Queries[Name][1];
}

export async function act<Name extends keyof Actions>(name: Name, request: Actions[Name]): Promise<void> {
  try {
    await post(name, request, CALL_TIMEOUT_MS);
  } catch (error) {
    const isUnknown = error instanceof NoResponse || (error instanceof ErrorResponse && !REFUSALS.has(error.status));
    throw isUnknown ? new UnknownOutcome(error.message) : error;
  }
}

/** Rejects if the download is incomplete, so that a truncated file is never saved. */
export async function fetchBackup(signal: AbortSignal): Promise<Blob> {
  return await (await post("backup", {}, signal)).blob();
}
