/** The hosts of the many-groups example, and requests to them. */
import { fileURLToPath } from "node:url";
import { freePorts, Processes, until } from "@quorate/test-support";
import { onTestFinished } from "vitest";

export async function setUpShops(HOSTS = "abcde") {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  const [first = 0] = await freePorts(12);
  const env = { HOSTS, DATA: processes.folder(), PEER_PORT: String(first), HTTP_PORT: String(first + 6) };
  const addressOf = (name: string, base = first): string => `127.0.0.1:${base + "abcdef".indexOf(name)}`;
  const urlOf = (name: string, path: string): string => `http://${addressOf(name, first + 6)}${path}`;
  /** Resolves with the status and the body, or with "failed". */
  const call = (name: string, method: string, path: string): Promise<string> =>
    fetch(urlOf(name, path), { method })
      .then(async (response) => `${response.status} ${(await response.text()).trim()}`)
      .catch(() => "failed");
  return {
    processes,
    data: env.DATA,
    addressOf,
    urlOf,
    call,
    run: (program: string, name = "a", RELEASE = "1") =>
      processes.node(name, fileURLToPath(new URL(`../dist/many-groups/${program}.js`, import.meta.url)), [name], {
        ...env,
        RELEASE,
      }),
    ready: (name: string) =>
      until(
        async () => (await call(name, "GET", "/ready")) === "200 ready",
        () => `${name} to be ready`,
        60_000,
        100,
      ),
  };
}
