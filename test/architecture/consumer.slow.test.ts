/** Compiles the shipped types as a user's project would, with the strictest settings, and the README example of @quorate/raft. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, expect, test } from "vitest";
import { CONTENTS } from "./api-contents.js";
import { ENTRY_POINTS } from "./api-pages.js";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
// Below node_modules, so that @quorate/raft is found as an installed package is.
const folder = mkdtempSync(join(ROOT, "node_modules", ".consumer-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** The compiler's errors for a program. */
async function complaints(name: string, text: string, types: readonly string[]): Promise<string> {
  const project = join(folder, `${name}.json`);
  writeFileSync(join(folder, `${name}.mts`), text);
  const compilerOptions = {
    strict: true,
    exactOptionalPropertyTypes: true,
    noUncheckedIndexedAccess: true,
    module: "nodenext",
    target: "es2022",
    lib: ["es2022"],
    types,
    declaration: true,
    noEmit: true,
  };
  writeFileSync(project, JSON.stringify({ compilerOptions, files: [`${name}.mts`] }));
  const compiler = join(ROOT, "node_modules", "typescript", "bin", "tsc");
  return promisify(execFile)(process.execPath, [compiler, "-p", project]).then(
    () => "",
    (error: { readonly stdout: string }) => error.stdout,
  );
}

test("the type declarations compile against ES2022, which has no AsyncDisposable", async () => {
  const subpaths = ["", "/core", "/runtime", "/sim", "/check"];
  const text = subpaths.map((subpath, index) => `export * as subpath${index} from "@quorate/raft${subpath}";\n`).join("");
  expect(await complaints("subpaths", text, [])).toBe("");
});

test("quorate's type declarations depend only on Node's", async () => {
  const text =
    'import { openServer, type QuorateServer } from "quorate";\nexport const open: (name: string) => Promise<QuorateServer> =\n  (name) => openServer({ name, cluster: [], directory: "" });\n';
  expect(await complaints("server", text, ["node"])).toBe("");
  const testing =
    'import { startCluster } from "quorate/testing";\nexport const endpoints = startCluster().then((cluster) => cluster.endpoints);\n';
  expect(await complaints("testing", testing, ["node"])).toBe("");
});

test("every heading of the API reference can be imported from the module of its page", async () => {
  const imports = ENTRY_POINTS.filter(({ specifier }) => specifier in CONTENTS).flatMap(({ specifier, page }, index) => {
    const headings = readFileSync(join(ROOT, "docs/api", page), "utf8").match(/(?<=^### )\w+/gm) ?? [];
    return headings.map((name) => `import type { ${name} as ${name}${index} } from "${specifier}";\n`);
  });
  expect(imports.length).toBeGreaterThan(100);
  expect(await complaints("headings", imports.join(""), ["node"])).toBe("");
});

test("the example in the README of @quorate/raft compiles unchanged", async () => {
  const page = readFileSync(join(ROOT, "packages/raft/README.md"), "utf8");
  const example = /```ts\n(.*?)```/s.exec(page)?.[1] ?? "";
  expect(example).toContain("openRaftNode");
  expect(await complaints("readme", example, ["node"])).toBe("");
});
