// Generates packages/quorate/src/protocol/gen from the .proto files in packages/quorate/proto: `npm run generate`.
// With `-- --check` it changes nothing, and fails if the committed code is out of date.
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const committed = join(root, "packages/quorate/src/protocol/gen");

/** @param {string} out */
function generate(out) {
  const plugin = {
    local: [process.execPath, join(root, "node_modules/@bufbuild/protoc-gen-es/bin/protoc-gen-es")],
    out,
    opt: ["target=ts", "import_extension=js", "erasable_syntax=true"],
  };
  const template = JSON.stringify({ version: "v2", plugins: [plugin] });
  const buf = join(root, "node_modules/@bufbuild/buf/bin/buf");
  const words = [buf, "generate", join(root, "packages/quorate/proto"), "--template", template];
  return spawnSync(process.execPath, words, { stdio: "inherit" }).status === 0;
}

/** @param {string} folder */
function contents(folder) {
  const names = readdirSync(folder).sort();
  return JSON.stringify(names.map((name) => [name, readFileSync(join(folder, name), "utf8")]));
}

const fresh = mkdtempSync(join(tmpdir(), "quorate-generate-"));
try {
  if (!generate(fresh)) process.exitCode = 1;
  else if (!process.argv.includes("--check")) {
    rmSync(committed, { recursive: true, force: true });
    cpSync(fresh, committed, { recursive: true });
  } else if (contents(fresh) !== contents(committed)) {
    console.error("The generated protocol code is out of date: run `npm run generate` and commit the result.");
    process.exitCode = 1;
  }
} finally {
  rmSync(fresh, { recursive: true, force: true });
}
