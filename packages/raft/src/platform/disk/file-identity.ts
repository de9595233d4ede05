/** Detects that a file or directory was deleted or replaced, or that one of its parents was. */
import { statSync } from "node:fs";

/** Other errors, such as EIO, say nothing about what the path leads to. */
const GONE: ReadonlySet<string | undefined> = new Set(["ENOENT", "ENOTDIR", "ESTALE"]);

/** Returns a function that reports whether the path still leads to the same inode as now. */
export function watchFileIdentity(path: string): () => boolean {
  // Inode numbers can exceed 2^53.
  const original = statSync(path, { bigint: true });
  return () => {
    try {
      const { dev, ino } = statSync(path, { bigint: true });
      return dev === original.dev && ino === original.ino;
    } catch (error) {
      return !GONE.has((error as NodeJS.ErrnoException).code);
    }
  };
}
