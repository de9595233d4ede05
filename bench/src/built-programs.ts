/** Programs that the benchmarks build: the packages as users install them, and Go programs, which the scripts cache. */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";

/** The version of etcd that the benchmarks compare with. */
export const ETCD = "3.7.5";

/** Returns the path of the program, or null if it cannot be built. The script has then printed the reason. */
export function buildProgram(
  script: "build-etcd.mjs" | "build-go-groups.mjs" | "build-go-load.mjs" | "build-go-raft.mjs",
  argument: string,
): string | null {
  const path = fileURLToPath(new URL(`../../test/tools/${script}`, import.meta.url));
  try {
    return execFileSync(process.execPath, [path, argument], { encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] }).trim();
  } catch {
    return null;
  }
}

/** Bundles the packages as `npm install` would, and returns the URL of the `dist` folder of `quorate`. */
export function buildPackages(): URL {
  const script = fileURLToPath(new URL("../../scripts/prepare.mjs", import.meta.url));
  execFileSync(process.execPath, [script, "--assemble"], { stdio: ["ignore", "ignore", "inherit"] });
  return new URL("../../dist/node_modules/quorate/dist/", import.meta.url);
}
