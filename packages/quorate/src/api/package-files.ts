/**
 * Finds the files that the package loads by path. This module is two folders below the package's root in src, in dist and in the
 * published bundles.
 *
 * An application's bundler may have moved it, and then these files are missing. It does not use `new URL(path, import.meta.url)`,
 * which bundlers take for an import, and reject if the path is computed or names a folder.
 */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The path of a file of the build, such as "cli/main.js". */
export function builtFile(path: string): string {
  return join(dirname(fileURLToPath(import.meta.url)), "../../dist", path);
}

export function pageDirectory(page: "playground" | "console"): string {
  return builtFile(`web/${page}`);
}

/** It is read at startup, because an upgrade replaces the manifest while the old release is still running. */
export const PACKAGE_VERSION = readVersion();

function readVersion(): string {
  try {
    const { name, version } = JSON.parse(readFileSync(builtFile("../package.json"), "utf8")) as Record<string, unknown>;
    // In an application's bundle, the path may lead to the application's own manifest.
    return name === "quorate" ? String(version) : "unknown";
  } catch {
    return "unknown";
  }
}
