/** `quorate playground`, and the routes that serve a built page. Run `npm run build` first. */
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { gunzipSync } from "node:zlib";
import { Processes, until } from "@quorate/test-support";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { playground } from "../../src/cli/playground/run.js";
import { run } from "../../src/cli/program.js";
import { pageRoutes } from "../../src/server/http/pages.js";
import { IN_PROCESS } from "../../src/transport/context.js";
import { NO_ACTIONS } from "./no-actions.js";

let port = 0;
let stop = (): void => {};
let served: Promise<number>;

beforeAll(async () => {
  const stopRequested = new Promise<void>((resolve) => {
    stop = resolve;
  });
  const print = (line: string): void => {
    port = Number(/http:\/\/127\.0\.0\.1:(\d+)\//.exec(line)?.[1]);
  };
  served = playground({ host: "127.0.0.1", port: 0, printDirectory: false }, { print, stopRequested });
  await until(
    () => port > 0,
    () => "the link",
  );
});

afterAll(async () => {
  stop();
  await served;
});

/** Unlike fetch, this sends the path exactly as it is given. */
async function request(path: string, headers: Record<string, string> = {}) {
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    get({ host: "127.0.0.1", port, path, headers }, resolve).on("error", reject),
  );
  return { status: response.statusCode, headers: response.headers, body: await buffer(response) };
}

async function command(...args: string[]) {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const host = { print, stopRequested: Promise.resolve() };
  const actions = { ...NO_ACTIONS, playground: (settings: Parameters<typeof playground>[0]) => playground(settings, host) };
  const exitCode = await run(["playground", ...args], actions, { out: print, error: print });
  return { exitCode, text: lines.join("") };
}

test("serves the page and its assets with their content types and a content security policy", async () => {
  const { headers, body } = await request("/");
  expect(headers).toMatchObject({ "content-type": "text/html; charset=utf-8", "cache-control": "no-cache" });
  expect(headers["content-security-policy"]).toContain("default-src 'none'");
  const script = await request(/src="\.(\/assets\/[^"]+\.js)"/.exec(body.toString())?.[1] ?? "");
  expect(script.headers).toMatchObject({ "content-type": "text/javascript; charset=utf-8", "x-content-type-options": "nosniff" });
});

test("compresses only for clients that accept gzip", async () => {
  const plain = await request("/", { "accept-encoding": "br, gzip;q=0" });
  expect(plain.headers["content-encoding"]).toBeUndefined();
  expect(gunzipSync((await request("/", { "accept-encoding": "gzip, br" })).body)).toEqual(plain.body);
});

test.each(["/../../index.js", "/assets/../../../index.js", "/%2e%2e/%2e%2e/index.js", "/assets", "//index.html"])(
  "%s is not found",
  async (path) => {
    expect((await request(path)).status).toBe(404);
  },
);

test("under a prefix, redirects to the trailing slash, and explains a missing build", async () => {
  const routes = pageRoutes("console", "/console", "no-such-directory");
  const input = { query: new URLSearchParams(), readBody: async () => null };
  const context = { path: "", caller: IN_PROCESS, metadata: {}, timeoutMs: null };
  expect(await Promise.all(routes.map(async ({ path, handle }) => [path, await handle(input, context)]))).toMatchObject([
    ["/console", { status: 302, headers: { location: "console/" } }],
    ["/console/", { status: 503, body: expect.stringContaining("npm run build") }],
  ]);
});

test("turns the path separator of Windows into slashes", () => {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  const folder = processes.folder();
  mkdirSync(join(folder, "assets"));
  for (const name of ["index.html", "assets\\page.js"]) writeFileSync(join(folder, name), "");
  expect(pageRoutes("playground", "", folder).map(({ path }) => path)).toContain("/assets/page.js");
});

test("--print-directory prints where the static files are", async () => {
  expect(existsSync(`${(await command("--print-directory")).text}/index.html`)).toBe(true);
});

test("reports an invalid or busy port", async () => {
  expect(await command("--port", "http")).toEqual({ exitCode: 2, text: expect.stringContaining('--port is "http"') });
  expect(await command("--port", String(port))).toEqual({ exitCode: 1, text: expect.stringContaining("is in use") });
});
