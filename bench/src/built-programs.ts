/** Programs that the benchmarks build with Go. The scripts cache them. */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";

/** Returns the path of the program, or null if it cannot be built. The script has then printed the reason. */
export function buildProgram(script: "etcd.mjs" | "go-load.mjs", argument: string): string | null {
  const path = fileURLToPath(new URL(`../../scripts/${script}`, import.meta.url));
  try {
    return execFileSync(process.execPath, [path, argument], { encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] }).trim();
  } catch {
    return null;
  }
}
