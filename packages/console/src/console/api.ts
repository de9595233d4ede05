/** Calls to the member that served this page. */
import type { Actions, Queries } from "../../../quorate/src/server/console/wire.js";

export type * from "../../../quorate/src/server/console/wire.js";

/** The member did not respond at all, as opposed to responding with an error. */
export class NoResponse extends Error {}

const STATUS_TIMEOUT_MS = 4000;
/** Longer than the server's own timeout, so that its error arrives first. */
const CALL_TIMEOUT_MS = 15_000;

async function post(name: string, request: unknown, timeoutMs: number | null): Promise<Response> {
  const response = await fetch(`api/${name}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(request),
    signal: timeoutMs === null ? null : AbortSignal.timeout(timeoutMs),
  }).catch(() => {
    throw new NoResponse("the member did not respond");
  });
  if (!response.ok) throw new Error((await response.text()).trim().slice(0, 500) || `HTTP status ${response.status}`);
  return response;
}

const serverTimes = new Map<keyof Queries, number>();

/** How long the server worked on the last query of this kind. */
export function serverMs(name: keyof Queries): number {
  return serverTimes.get(name) ?? 0;
}

export async function query<Name extends keyof Queries>(name: Name, request: Queries[Name][0]): Promise<Queries[Name][1]> {
  const response = await post(name, request, name === "cluster" ? STATUS_TIMEOUT_MS : CALL_TIMEOUT_MS);
  serverTimes.set(name, Number(response.headers.get("server-timing")?.split("dur=")[1] ?? 0));
  return (await response.json()) as Queries[Name][1];
}

export async function act<Name extends keyof Actions>(name: Name, request: Actions[Name]): Promise<void> {
  await post(name, request, CALL_TIMEOUT_MS);
}

/** Rejects if the download is incomplete, so that a truncated file is never saved. */
export async function fetchBackup(): Promise<Blob> {
  return await (await post("backup", {}, null)).blob();
}
