/** The state that all views share: the cluster, its recent history, and the location in the URL's fragment. */
import { batch, computed, effect, signal } from "@preact/signals";
import { errorMessage } from "../../../raft/src/core/error-message.js";
import { type ClusterState, LoginNeeded, NoResponse, query, type Sample, type Viewer } from "./api.js";
import { poll } from "./poll.js";
import { hasLoggedOut, needsLogin } from "./session.js";

export const HISTORY_SECONDS = 300;
/** Consecutive requests overlap, because the samples of other members arrive with a delay. */
const OVERLAP_SECONDS = 5;

/** Members record their own samples. Lag and round trips are measured only while the page is open. */
export type Point = Partial<Sample> & { readonly lag?: number | null; readonly roundTripMs?: number | null };

/** Each member's points by member ID and second. */
export type History = ReadonlyMap<string, ReadonlyMap<number, Point>>;

export const viewer = signal<Viewer | null>(null);
/** Null for a user without the root role. */
export const cluster = signal<ClusterState | null>(null);
export const history = signal<History>(new Map());
/** Why the last request for the cluster's state failed. `cluster` then holds the last known state. */
export const failure = signal<{ readonly message: string; readonly responded: boolean } | null>(null);
export const canAct = computed(() => cluster.value?.actions === true && failure.value === null);

export function followCluster(): void {
  let receivedAt = Number.NEGATIVE_INFINITY;
  const step = async (): Promise<void> => {
    try {
      // This continues while the login form is open, because authentication may be disabled again.
      const current = await query("viewer", {});
      batch(() => {
        viewer.value = current;
        if (current.user === null) needsLogin.value = false;
        if (current.isRoot) return;
        cluster.value = null;
        failure.value = null;
      });
      if (!current.isRoot) return;
      const seconds = Math.min(HISTORY_SECONDS, Math.ceil((Date.now() - receivedAt) / 1000) + OVERLAP_SECONDS);
      const state = await query("cluster", { seconds: Math.max(OVERLAP_SECONDS, seconds) });
      // A member whose report was late or missing has older samples too, so the next request asks for all of them.
      const hadNoDetails = (id: string): boolean => cluster.value?.members.find((each) => each.id === id)?.details === null;
      const isBack = state.members.some(({ id, details }) => details !== null && hadNoDetails(id));
      receivedAt = isBack ? Number.NEGATIVE_INFINITY : Date.now();
      batch(() => {
        history.value = extended(history.value, state);
        cluster.value = state;
        failure.value = null;
      });
    } catch (error) {
      failure.value =
        error instanceof LoginNeeded ? null : { message: errorMessage(error), responded: !(error instanceof NoResponse) };
    }
  };
  void poll(step, (tookMs) => Math.max(250, 950 - tookMs));
}

function extended(previous: History, { members, nowMs }: ClusterState): History {
  const now = Math.floor(nowMs / 1000);
  return new Map(
    members.map(({ id, up, samples, lag, roundTripMs }) => {
      const points = new Map([...(previous.get(id) ?? [])].filter(([time]) => time > now - HISTORY_SECONDS));
      for (const sample of samples) points.set(sample.time, { ...points.get(sample.time), ...sample });
      points.set(now, { ...points.get(now), lag, roundTripMs: up ? roundTripMs : null });
      return [id, points];
    }),
  );
}

const fragment = signal(location.hash);

/** Who is looking at the page. Null without a login, and undefined until that is known. */
const user = computed(() => {
  if (hasLoggedOut.value) return null;
  return viewer.value === null && needsLogin.value ? null : viewer.value?.user;
});

/**
 * The parameters in an address name keys and jobs, and a page cannot delete entries from the tab's history. Each entry therefore
 * records the user who has opened it, and loses its parameters when anyone else returns to it.
 */
function followLocation(): void {
  if (user.value !== undefined) {
    const url = new URL(location.href);
    if ((window.history.state ?? user.value) !== user.value) url.hash = url.hash.replace(/\?.*/, "");
    window.history.replaceState(user.value, "", url);
  }
  fragment.value = location.hash;
}

effect(followLocation);
// Unlike "hashchange", this also fires for a link to the current address, which resets the entry's state.
addEventListener("popstate", followLocation);

/** The fragment has the form `#view?name=value`, so any view can be bookmarked. */
export const route = computed(() => {
  const [view = "", parameters = ""] = fragment.value.slice(1).split("?", 2);
  return { view, parameters: new URLSearchParams(parameters) };
});

export function linkTo(view: string, parameters: Readonly<Record<string, string | null>> = {}): string {
  const given = Object.entries(parameters).flatMap(([name, value]) => (value === null || value === "" ? [] : [[name, value]]));
  return `#${view}${given.length === 0 ? "" : `?${new URLSearchParams(given)}`}`;
}

/** Changes parameters of the current view, without an entry in the browser's history. */
export function setParameters(changes: Readonly<Record<string, string | null>>): void {
  const { view, parameters } = route.value;
  // Unlike `location.replace`, this fires no "popstate", which would close an open dialog.
  window.history.replaceState(null, "", linkTo(view, { ...Object.fromEntries(parameters), ...changes }));
  followLocation();
}

/** The current view in another member's console. Null unless the member advertises an HTTP URL. */
export function consoleAt(clientUrl: string | null): string | null {
  if (clientUrl === null || !/^https?:\/\//.test(clientUrl) || !URL.canParse(clientUrl)) return null;
  return new URL(`/console/${fragment.value}`, clientUrl).href;
}
