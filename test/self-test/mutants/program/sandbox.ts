/** A temporary copy of the packages, in which one bug at a time is planted. */
import { execFile } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { edited, type Mutant } from "./mutant.js";

/** The workspace's packages, by the name under which they are imported. */
const PACKAGES = {
  "@quorate/raft": "packages/raft",
  quorate: "packages/quorate",
  "@quorate/test-support": "packages/test-support",
};
const COPIED = [
  "package.json",
  "tsconfig.base.json",
  "tsconfig.node.json",
  "vitest.config.ts",
  "test/tools/ci/release-only.mjs",
  "test/tools/runner/count-reporter.ts",
  "test/compatibility/contract/files.mjs",
  "packages/test-support",
  // Passwords are hashed in a worker thread, which cannot load the sources.
  "packages/quorate/dist/api/auth/password-worker.js",
];
/** These are copied without their builds, because a test that ran the build would not see the bug. */
const COPIED_SOURCES = ["packages/raft", "packages/quorate"].flatMap((folder) =>
  ["package.json", "tsconfig.json", "src", "test"].map((name) => join(folder, name)),
);
/** Installed packages are linked. These entries of node_modules would lead back to the unmodified source, or to its caches. */
const NOT_LINKED = new Set(["@quorate", "quorate", ".cache", ".vite", ".vite-temp", ".vitest-cache", ".bin"]);

export class Sandbox {
  readonly folder: string = realpathSync(mkdtempSync(join(tmpdir(), "quorate-mutants-")));

  copyFrom(root: string): void {
    const { folder } = this;
    for (const path of COPIED) cpSync(join(root, path), join(folder, path), { recursive: true });
    for (const path of COPIED_SOURCES)
      cpSync(join(root, path), join(folder, path), { recursive: true, filter: (each) => !each.endsWith("/dist") });
    // An edit may leave a variable or an import unused.
    const options = join(folder, "tsconfig.base.json");
    writeFileSync(options, readFileSync(options, "utf8").replaceAll(/("noUnused\w+"): true/g, "$1: false"));
    const modules = join(folder, "node_modules");
    mkdirSync(join(modules, "@quorate"), { recursive: true });
    for (const name of readdirSync(join(root, "node_modules")))
      if (!NOT_LINKED.has(name)) symlinkSync(join(root, "node_modules", name), join(modules, name));
    for (const [name, path] of Object.entries(PACKAGES)) symlinkSync(join(folder, path), join(modules, name));
  }

  /** Plants the bug for the duration of `work`. */
  async withBug<T>(mutant: Mutant, work: () => Promise<T>): Promise<T> {
    const path = join(this.folder, mutant.file);
    const source = readFileSync(path, "utf8");
    writeFileSync(path, edited(mutant, source));
    try {
      return await work();
    } finally {
      writeFileSync(path, source);
    }
  }

  /** Returns the compiler's errors for the project that contains the file, or null. Each folder in src is a project. */
  compile(file: string): Promise<string | null> {
    const project = /^.*?\/src\/[^/]+(?=\/)|^.*?(?=\/src\/)/.exec(file)?.[0] ?? ".";
    const compiler = join(this.folder, "node_modules/typescript/bin/tsc");
    return new Promise((resolve) => {
      execFile(process.execPath, [compiler, "-b", project], { cwd: this.folder }, (error, output) =>
        resolve(error === null ? null : output || error.message),
      );
    });
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }
}
