/**
 * The page's credentials. The token is kept in the tab's session storage, so that a reload needs no new login. The password stays
 * in memory, where it is used to renew the token.
 */
import { signal } from "@preact/signals";

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

/** A reverse proxy may serve the consoles of several clusters under one origin. */
const STORAGE_KEY = `quorate-token ${new URL(".", location.href).pathname}`;

/** The cluster requires a token, and the page cannot get one by itself. */
export const needsLogin = signal(false);

export const session: { token: string | null; credentials: Credentials | null } = { token: storedToken(), credentials: null };

function storedToken(): string | null {
  try {
    return sessionStorage.getItem(STORAGE_KEY);
  } catch {
    return null;
  }
}

export function setToken(token: string | null): void {
  session.token = token;
  try {
    if (token === null) sessionStorage.removeItem(STORAGE_KEY);
    else sessionStorage.setItem(STORAGE_KEY, token);
  } catch {
    // Storage is disabled, so the login lasts until the page is reloaded.
  }
}

/** Reloads the page, which discards the password and everything that the user has seen. */
export function logOut(): void {
  session.credentials = null;
  setToken(null);
  location.reload();
}
