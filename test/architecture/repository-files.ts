/** Lists the repository's own files. It does not ask Git, so that it also works in an exported copy. */
import { readdirSync } from "node:fs";
import { ROOT } from "./layout.js";

const FOLDERS = ["bench", "docs", "examples", "packages", "scripts", "test"];
const GENERATED = new Set(["dist", "node_modules"]);

function filesIn(folder: string): string[] {
  return readdirSync(new URL(folder, ROOT), { withFileTypes: true }).flatMap((entry) => {
    if (!entry.isDirectory()) return [folder + entry.name];
    const isOwn = folder === "" ? FOLDERS.includes(entry.name) : !GENERATED.has(entry.name);
    return isOwn ? filesIn(`${folder}${entry.name}/`) : [];
  });
}

/** Returns the paths that match `pattern`, relative to the root. */
export function listFiles(pattern: RegExp): string[] {
  return filesIn("").filter((path) => pattern.test(path));
}
