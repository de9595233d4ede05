/** Data directories that earlier releases wrote are stored as JSON: each file's path, with its content as gzip in base64. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gunzipSync } from "node:zlib";

export function unpackDirectory(files: Readonly<Record<string, string>>, directory: string): void {
  for (const [path, packed] of Object.entries(files)) {
    const isFolder = path.endsWith("/");
    mkdirSync(join(directory, isFolder ? path : dirname(path)), { recursive: true });
    if (!isFolder) writeFileSync(join(directory, path), gunzipSync(Buffer.from(packed, "base64")));
  }
}
