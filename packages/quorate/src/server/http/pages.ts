/**
 * Serves the web pages that the build puts into dist/web (see packages/console). Each file gets its own route, and routes are
 * matched exactly, so no part of a request ever becomes part of a file path.
 */
import { existsSync, readdirSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { extname, join } from "node:path";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { pageDirectory } from "../../api/package-files.js";
import { type HttpHandler, type HttpRoute, textResponse } from "../../transport/http/route.js";

export type PageName = "playground" | "console";

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
  ".txt": "text/plain; charset=utf-8",
};

/** A page loads only its own files, runs no inline script or style, and cannot be framed. */
const SECURITY_HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; worker-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
};

/** The routes of a page under `prefix`, such as "/console", or "" for the root. Files are read on first use. */
export function pageRoutes(page: PageName, prefix: string, directory = pageDirectory(page)): HttpRoute[] {
  const route = (path: string, handle: HttpHandler): HttpRoute => ({ kind: "http", method: "GET", path, handle });
  // The page's URLs are relative, so its own URL must end with a slash. The redirect is relative too, for reverse proxies.
  const location = `${prefix.slice(prefix.lastIndexOf("/") + 1)}/`;
  const redirects = prefix === "" ? [] : [route(prefix, () => ({ ...textResponse(302, "Found"), headers: { location } }))];
  if (!existsSync(join(directory, "index.html"))) {
    const missing = textResponse(503, `The ${page} is missing from ${directory}. In a clone, run npm run build.`);
    return [...redirects, route(`${prefix}/`, () => missing)];
  }
  const files = readdirSync(directory, { recursive: true, encoding: "utf8" }).flatMap((file) => {
    // Windows separates folders with backslashes.
    const name = file.replaceAll("\\", "/");
    const type = CONTENT_TYPES[extname(name)];
    if (type === undefined) return [];
    // The name of an asset contains a hash of its content.
    const caching = name.startsWith("assets/") ? "max-age=31536000, immutable" : "no-cache";
    const handle = fileHandler(join(directory, file), type, caching);
    return (name === "index.html" ? ["", name] : [name]).map((path) => route(`${prefix}/${path}`, handle));
  });
  return [...redirects, ...files];
}

function fileHandler(path: string, type: string, caching: string): HttpHandler {
  const headers = { ...SECURITY_HEADERS, "cache-control": caching, vary: "accept-encoding" };
  let loading: Promise<{ readonly plain: Uint8Array; readonly compressed: Uint8Array }> | null = null;
  const load = async () => {
    try {
      const plain = await readFile(path);
      return { plain, compressed: await promisify(gzip)(plain) };
    } catch (error) {
      loading = null;
      throw error;
    }
  };
  return async (_request, { metadata }) => {
    loading ??= load();
    const { plain, compressed } = await loading;
    return /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/.test(String(metadata["accept-encoding"] ?? ""))
      ? { status: 200, type, body: compressed, headers: { ...headers, "content-encoding": "gzip" } }
      : { status: 200, type, body: plain, headers };
  };
}
