import zlib from "node:zlib";
import type { NativeCrc32c } from "../runtime/crc32c.js";

/** Bun, Deno and the first releases of Node.js 26 lack this function. */
export const nativeCrc32c = (zlib as { crc32c?: NativeCrc32c }).crc32c;
