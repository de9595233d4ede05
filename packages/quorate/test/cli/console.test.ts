/** The access controls of `quorate console`. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { Processes } from "@quorate/test-support";
import { openStore } from "quorate";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { serveConsole } from "../../src/cli/console/run.js";

const processes = new Processes();
afterAll(() => processes.endAll());

/** Resolves with the link. */
function serve(directory: string, actions: boolean): Promise<string> {
  const stop = new AbortController();
  return new Promise((resolve, reject) => {
    const print = (line: string): void => {
      if (line.startsWith("http")) resolve(line);
    };
    const served = serveConsole({ directory, port: 0, actions }, { print, stopRequested: once(stop.signal, "abort") });
    served.catch(reject);
    onTestFinished(async () => {
      stop.abort();
      await served;
    });
  });
}

/** Tries to create the key "a". Resolves with the status and the body. */
async function put(link: string | URL, headers: Record<string, string> = {}): Promise<string> {
  const sent = request(new URL("api/put", link), {
    method: "POST",
    agent: false,
    headers: { "content-type": "application/json", ...headers },
  });
  sent.end(JSON.stringify({ key: btoa("a"), value: btoa("1"), modRevision: 0 }));
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  return `${response.statusCode} ${await text(response)}`;
}

test("the console needs its link, checks the host and the origin, and is read-only by default", async () => {
  const directory = processes.folder();
  await using store = await openStore({ directory, segmentBytes: 1024 * 1024, listenClient: "127.0.0.1:0", console: true });
  const [readOnly, link] = await Promise.all([serve(directory, false), serve(directory, true)]);
  for (const path of ["/console/", `/${"0".repeat(32)}/console/`, new URL(readOnly).pathname, "../quorate/v1/"])
    expect(await put(new URL(path, link))).toMatch(/^403 open the link/);
  expect(await put(link, { host: "other.example" })).toMatch(/^421 .*host name/);
  expect(await put(link, { origin: "http://other.example" })).toMatch(/^403 .*its own page/);

  const claim = { "quorate-console-actions": "true" };
  expect(await put(readOnly, claim)).toMatch(/^403 .*restart quorate console with --actions/);
  expect(await put(`http://${store.clientAddress}/console/`, claim)).toMatch(/^403 .*--console-actions/);
  expect(await store.get("a")).toBeUndefined();
  expect(await put(link)).toBe("200 null");
  expect(await store.get("a")).toBe("1");
});
