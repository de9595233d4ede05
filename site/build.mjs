// Builds the site into site/dist/html: `npm run site`. Set SITE_BASE if it is not served at the root of its host.
// `npm exec --prefix site -- vitepress preview site` serves the result, and needs the same SITE_BASE. VitePress has its own lock
// file in this folder, so the root's `npm ci` does not install it.
import { spawnSync } from "node:child_process";
import { cpSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { writeFile } from "../scripts/package/files.mjs";
import { BASE, convert, PAGES, ROOT, siteFile, sourceFile } from "./manual.mjs";

const SITE = join(ROOT, "site");
const INPUT = join(SITE, "dist/markdown");

/** @param {string} text */
function escapeHtml(text) {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
}

/** The site has its own copy of each linked source file, so it needs no repository URL and matches the manual. @param {string} path */
function sourcePage(path) {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="${BASE}favicon.svg">
<title>${escapeHtml(path)} | Quorate</title>
<body style="margin: 1.5rem; font: 14px/1.5 system-ui, sans-serif">
<h1 style="font-size: 1rem; overflow-wrap: anywhere">${escapeHtml(path)}</h1>
<pre style="overflow-x: auto">${escapeHtml(readFileSync(join(ROOT, path), "utf8"))}</pre>
`;
}

rmSync(join(SITE, "dist"), { recursive: true, force: true });
for (const page of PAGES) {
  const { markdown, sources } = convert(page);
  writeFile(join(INPUT, siteFile(page)), markdown);
  for (const path of sources) writeFile(join(INPUT, "public/source", sourceFile(path)), sourcePage(path));
}
cpSync(join(ROOT, "docs/images"), join(INPUT, "docs/images"), { recursive: true });
cpSync(join(ROOT, "packages/quorate/dist/web/playground"), join(INPUT, "public/playground"), { recursive: true });
cpSync(join(ROOT, "packages/console/src/ui/favicon.svg"), join(INPUT, "public/favicon.svg"));

const vitepress = join(SITE, "node_modules/vitepress/bin/vitepress.js");
process.exitCode = spawnSync(process.execPath, [vitepress, "build"], { cwd: SITE, stdio: "inherit" }).status ?? 1;
