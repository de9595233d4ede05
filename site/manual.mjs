// The manual as the site presents it: which files are pages, where their links lead, and the sidebar.
// The sidebar comes from the sections of docs/README.md, and folds the links after "More:". A link to a source file opens a copy
// inside the site, and a link to a folder becomes plain text.
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join, posix } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("..", import.meta.url));
/** The path under which the site is served, with a slash at each end. */
export const BASE = posix.join("/", process.env["SITE_BASE"] ?? "", "/");

const LOCAL_PLAYGROUND = "http://127.0.0.1:2378/";
/** Matches code too, so that a call such as `handlers[type](message)` is not taken for a link. */
const CODE_OR_LINK = /^ *```.*?^ *```|`[^`\n]*`|\[((?:`[^`\n]*`|[^[\]`])*)\]\(([^)\s]+)\)/gms;

export const PAGES = [
  ...readdirSync(ROOT),
  "bench/README.md",
  "examples/ledger/README.md",
  ...readdirSync(join(ROOT, "docs"), { recursive: true, encoding: "utf8" }).map((name) => `docs/${name.replaceAll("\\", "/")}`),
].filter((path) => path.endsWith(".md"));

/** @param {string} page */
export function siteFile(page) {
  return page.replace(/README\.md$/, "index.md");
}

/**
 * Returns a page's Markdown for the site, and the files other than pages and images that it links to. Throws on a dead link.
 * @param {string} page
 */
export function convert(page) {
  /** @type {string[]} */
  const sources = [];
  /** @param {string} match @param {string | undefined} label @param {string | undefined} url */
  function rewrite(match, label, url) {
    if (label === undefined || url === undefined) return match;
    // The target keeps VitePress's router from handling the link. config.mjs defines the brackets.
    const outside = (/** @type {string} */ path) => `[${label}](${BASE}${path})⟦target="_self"⟧`;
    if (url.startsWith(LOCAL_PLAYGROUND)) return outside(`playground/${url.slice(LOCAL_PLAYGROUND.length)}`);
    if (/^(#|\w+:)/.test(url)) return match;
    const [file = "", hash] = url.split("#");
    const path = posix.join(posix.dirname(page), file);
    const stats = statSync(join(ROOT, path), { throwIfNoEntry: false });
    if (stats === undefined) throw new Error(`${page} links to ${url}, which does not exist`);
    if (PAGES.includes(path)) return `[${label}](/${siteFile(path)}${hash === undefined ? "" : `#${hash}`})`;
    if (path.startsWith("docs/images/")) return match;
    if (stats.isDirectory()) return label.includes(path) ? label : `${label} (\`${path}\`)`;
    sources.push(path);
    return outside(`source/${sourceFile(path)}`);
  }
  const text = readFileSync(join(ROOT, page), "utf8").replace(/^<!--.*?-->$/gms, "");
  return { markdown: text.replace(CODE_OR_LINK, rewrite), sources };
}

/** Static hosts hide names that start with a dot, such as .ci. @param {string} path */
export function sourceFile(path) {
  return `${path.replace(/(^|\/)\./g, "$1")}.html`;
}

/** @param {string} markdown */
function sidebarLinks(markdown) {
  return [...markdown.matchAll(/\[([^\]]+)\]\((\/[^)]+)\.md\)/g)].map(([, text, path = ""]) => ({
    text,
    link: path.replace(/index$/, ""),
  }));
}

/** One group for each section of the manual's index, with the pages that it lists. Those after "More:" are folded. */
export function sidebar() {
  const [, ...sections] = convert("docs/README.md").markdown.split(/^## /m);
  return sections.map((section) => {
    const [main = "", ...rest] = section.split(/^More:/m);
    const folded = rest.map((more) => ({ text: "More", collapsed: true, items: sidebarLinks(more) }));
    return { text: section.slice(0, section.indexOf("\n")), collapsed: true, items: [...sidebarLinks(main), ...folded] };
  });
}
