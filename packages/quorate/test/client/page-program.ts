/** Compiles and runs the examples of a documentation page as one program. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { compileFunction } from "node:vm";
import { BUNDLES, present } from "@quorate/test-support";
import { transformWithOxc } from "vite";

const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));
const run = promisify(execFile);

export function examplesIn(page: string): readonly string[] {
  return [...readFileSync(join(ROOT, page), "utf8").matchAll(/```ts\n(.*?)```/gs)].map(([, example = ""]) => example);
}

/** An example's expected output: the comment after each `console.log`, and lines that contain only a comment. */
export function promised(example: string): readonly string[] {
  return [...example.matchAll(/(?:^|console\.log\(.*)\/\/ (.*)$/gm)].map(([, text = ""]) => text);
}

/**
 * Runs the example that contains `text` in this process, and returns the declarations named in `exported`. The values in `scope`
 * replace the example's imports, and its one-line declarations of the same names, such as the stub of a payment provider.
 */
export async function loadExample<Exports>(
  page: string,
  text: string,
  scope: Readonly<Record<string, unknown>>,
  exported: readonly (keyof Exports & string)[] = [],
): Promise<Exports> {
  const example = present(
    examplesIn(page).find((each) => each.includes(text)),
    `an example with "${text}" in ${page}`,
  );
  const names = Object.keys(scope);
  const body = example.replace(new RegExp(`^(import|(const|async function) (${names.join("|")}))\\b.*`, "gm"), "");
  const { code } = await transformWithOxc(`async function example() {\n${body}return { ${exported.join()} };\n}`, "example.ts");
  const load = compileFunction(`${code}\nreturn example();`, names) as (...values: unknown[]) => Promise<Exports>;
  return await load(...Object.values(scope));
}

/** What the programs print, each in a module of its own, in a new folder. */
export async function runProgram(text: string): Promise<readonly string[]> {
  // From here, imports find the bundled packages first, and then the workspace's other dependencies.
  const folder = mkdtempSync(join(BUNDLES, "..", "page-"));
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
    // The file is temporary, so --pretty makes each error quote its line.
    await run(process.execPath, [join(ROOT, "node_modules", "typescript", "bin", "tsc"), "--pretty", "-p", folder]).catch(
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
