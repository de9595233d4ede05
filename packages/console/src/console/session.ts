/**
 * The page's credentials. The token is kept in the tab's session storage, so that a reload needs no new login. The password stays
 * in memory, where it is used to renew the token.
 *
 * A session ends when the tab leaves the page, and survives only a reload. Logging out could not end it otherwise, because a page
 * can reach neither the pages in the browser's back/forward cache, nor the storage of another member's origin.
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

/** The page shows nothing of the session any more, and waits for its reload. */
export const hasLoggedOut = signal(false);

export const session: { token: string | null; credentials: Credentials | null } = { token: null, credentials: null };

setToken(isReload() ? storedToken() : null);

addEventListener("pagehide", ({ persisted }) => {
  if (!persisted) return;
  endSession();
  // Removes what the user has seen, in case the browser shows the cached page before it is reloaded.
  document.body.replaceChildren();
});
addEventListener("pageshow", ({ persisted }) => {
  if (persisted) location.reload();
});

function isReload(): boolean {
  const [navigation] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
  return navigation?.type === "reload";
}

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

export function endSession(): void {
  session.credentials = null;
  setToken(null);
}

/** The reload discards everything that the user has seen. The page is cleared first, because the member may not respond. */
export function logOut(): void {
  endSession();
  hasLoggedOut.value = true;
  location.reload();
}

/** The token is deleted now, because if this member is down, Back shows an error page, which the user may then reload. */
export function moveTo(url: string): void {
  endSession();
  location.assign(url);
}
