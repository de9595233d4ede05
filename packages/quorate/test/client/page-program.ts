/** Compiles and runs the examples of a documentation page as one program. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));
const run = promisify(execFile);

export function examplesIn(page: string): readonly string[] {
  return [...readFileSync(join(ROOT, page), "utf8").matchAll(/```ts\n(.*?)```/gs)].map(([, example = ""]) => example);
}

/** An example's expected output: the comment after each `console.log`, and lines that contain only a comment. */
export function promised(example: string): readonly string[] {
  return [...example.matchAll(/(?:^|console\.log\(.*)\/\/ (.*)$/gm)].map(([, text = ""]) => text);
}

/** What the programs print, each in a module of its own, in a new folder. */
export async function runProgram(text: string): Promise<readonly string[]> {
  // Below node_modules, so that quorate is found as an installed package is.
  const folder = mkdtempSync(join(ROOT, "node_modules", ".page-"));
  const position = mkdtempSync(join(tmpdir(), "quorate-page-"));
  try {
    writeFileSync(join(folder, "page.mts"), text);
    const compilerOptions = {
      strict: true,
      module: "nodenext",
      target: "es2022",
      lib: ["es2022", "esnext.disposable"],
      types: ["node"],
    };
    writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions, files: ["page.mts"] }));
    await run(process.execPath, [join(ROOT, "node_modules", "typescript", "bin", "tsc"), "-p", folder]).catch(
      (error: { readonly stdout: string }) => {
        throw new Error(error.stdout);
      },
    );
    const { stdout } = await run(process.execPath, [join(folder, "page.mjs")], { cwd: position });
    return stdout.trimEnd().split("\n");
  } finally {
    for (const each of [folder, position]) rmSync(each, { recursive: true, force: true });
  }
}
