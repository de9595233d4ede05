/** The versions that the program reports. */
import { readFileSync } from "node:fs";
import { API_VERSION } from "../api/version.js";

export function version(): string {
  const manifest: unknown = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"));
  return typeof manifest === "object" && manifest !== null && "version" in manifest ? String(manifest.version) : "unknown";
}

/** The output of `quorate etcd --version`. Scripts read the version from the first line. */
export function etcdVersionText(): string {
  return [
    `etcd Version: ${API_VERSION}`,
    `Quorate Version: ${version()}`,
    `Node.js Version: ${process.version}`,
    `OS/Arch: ${process.platform}/${process.arch}`,
    "",
  ].join("\n");
}
