// Checks the manifests and types of the packed packages, for every module format and resolution mode: `npm run suite -- package`.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { check, pack, printTotals, run, tool } from "../../tools/user-project.mjs";

const publint = [process.execPath, tool("publint", "0.3.25", "src/cli.js"), "run", "--strict"];
const attw = [process.execPath, tool("@arethetypeswrong/cli", "0.18.6", "dist/index.js"), "--no-definitely-typed"];

const folder = mkdtempSync(join(tmpdir(), "quorate-lint-"));
try {
  for (const tarball of pack(folder)) {
    await check(`publint: ${basename(tarball)}`, () => run([...publint, tarball], folder));
    await check(`arethetypeswrong: ${basename(tarball)}`, () => run([...attw, tarball], folder));
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
printTotals();
