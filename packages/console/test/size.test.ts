/** The size budget of the built pages. Run `npm run build` first. */
import { readdirSync, readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";

const WEB = new URL("../../quorate/dist/web/", import.meta.url);
const PAGE_BYTES = 100_000;
const WORKER_BYTES = 225_000;

function compressedBytes(page: string, isCounted: (name: string) => boolean): number {
  return readdirSync(new URL(page, WEB), { recursive: true, encoding: "utf8" })
    .filter((name) => /\.(html|css|js|svg)$/.test(name) && isCounted(name))
    .reduce((sum, name) => sum + gzipSync(readFileSync(new URL(`${page}/${name}`, WEB))).length, 0);
}

const isWorker = (name: string): boolean => /^assets[\\/]worker-/.test(name);

test.each(readdirSync(WEB).filter((name) => !name.includes(".")))("the %s page fits its budget", (page) => {
  const bytes = compressedBytes(page, (name) => !isWorker(name));
  expect(bytes).toBeGreaterThan(0);
  expect(bytes).toBeLessThanOrEqual(PAGE_BYTES);
  expect(compressedBytes(page, isWorker)).toBeLessThanOrEqual(WORKER_BYTES);
});
