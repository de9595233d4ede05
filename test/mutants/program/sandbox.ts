/**
 * A copy of the package in a temporary folder, in which one mutant after the other is planted. Installed packages are
 * linked, all but this repository's own: those must be the copy, or the tests would run what was not edited.
 */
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
import { type Finished, runCommand } from "./command.js";
import { edited } from "./edit.js";
import type { Edit } from "./mutant.js";
import { PACKAGE, ROOT, STORE_PACKAGE } from "./paths.js";

/** What the tests and the compiler need besides the package itself. */
const ALSO = [
  "package.json",
  "tsconfig.base.json",
  "tsconfig.node.json",
  "vitest.config.ts",
  "scripts/count-reporter.ts",
  "docs/guides/monitoring.md",
];
const TEST_SUPPORT = "packages/test-support";
/** Of this repository, linked into node_modules by npm. */
const OWN = new Set(["@quorate", "quorate", ".cache", ".vite", ".bin"]);

export interface Sandbox {
  readonly folder: string;
  /** The source file of a mutant has the bug in it afterwards. */
  plant(mutant: Edit): void;
  /** Every file is as it was copied. */
  restore(): void;
  /** `project`: a TypeScript project below the package. Default: the whole package. */
  compile(project?: string): Promise<Finished>;
  /** Reads and removes a file that a command has written; null if it has not. */
  take(name: string): string | null;
}

export class Sandboxes {
  readonly #folder = realpathSync(mkdtempSync(join(tmpdir(), "quorate-mutants-")));
  #made = 0;

  /** `target`: the package in which mutants are planted. */
  make(target = PACKAGE): Sandbox {
    this.#made += 1;
    const folder = join(this.#folder, `copy-${this.#made}`);
    copyInto(folder, target);
    return sandboxIn(folder, target);
  }

  remove(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

function copyInto(folder: string, target: string): void {
  mkdirSync(join(folder, "scripts"), { recursive: true });
  for (const name of ALSO) cpSync(join(ROOT, name), join(folder, name));
  // What a mutant leaves unused is no mistake of its own.
  const options = join(folder, "tsconfig.base.json");
  writeFileSync(options, readFileSync(options, "utf8").replaceAll(/("noUnused\w+"): true/g, "$1: false"));
  for (const each of new Set([PACKAGE, target])) {
    for (const name of ["package.json", "tsconfig.json", "src", "test"])
      cpSync(join(ROOT, each, name), join(folder, each, name), { recursive: true, filter: (path) => !path.endsWith("/dist") });
  }
  const modules = join(folder, "node_modules");
  mkdirSync(join(modules, "@quorate"), { recursive: true });
  for (const name of readdirSync(join(ROOT, "node_modules")))
    if (!OWN.has(name)) symlinkSync(join(ROOT, "node_modules", name), join(modules, name));
  symlinkSync(join(folder, PACKAGE), join(modules, "@quorate/raft"));
  cpSync(join(ROOT, TEST_SUPPORT), join(folder, TEST_SUPPORT), { recursive: true });
  symlinkSync(join(folder, TEST_SUPPORT), join(modules, "@quorate/test-support"));
  if (target !== STORE_PACKAGE) return;
  symlinkSync(join(folder, target), join(modules, "quorate"));
  // Passwords are hashed in a worker thread, which cannot load the sources.
  const worker = join(target, "dist/api/auth/password-worker.js");
  cpSync(join(ROOT, worker), join(folder, worker));
}

function sandboxIn(folder: string, target: string): Sandbox {
  let planted: { readonly path: string; readonly source: string } | null = null;
  const restore = (): void => {
    if (planted !== null) writeFileSync(planted.path, planted.source);
    planted = null;
  };
  return {
    folder,
    restore,
    plant(mutant) {
      restore();
      const path = join(folder, target, "src", mutant.file);
      const source = readFileSync(path, "utf8");
      planted = { path, source };
      writeFileSync(path, edited(mutant, source));
    },
    compile: (project = ".") =>
      runCommand([process.execPath, join(folder, "node_modules/typescript/bin/tsc"), "-b", join(target, project)], {
        cwd: folder,
        env: {},
        deadlineMs: 180_000,
      }),
    take(name) {
      try {
        const path = join(folder, name);
        const text = readFileSync(path, "utf8");
        rmSync(path);
        return text;
      } catch {
        return null;
      }
    },
  };
}
