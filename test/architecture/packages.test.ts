/**
 * Checks the package manifests and compiler projects: the library has no dependencies, versions are exact, no install script
 * runs, the lock file has no registry URLs, and project references follow the import rules.
 */
import { describe, expect, it } from "vitest";
import { exists, FOLDERS, type Folder, RULES, reachable, readJson, readJsonWithComments, readText } from "./layout.js";

interface Manifest {
  readonly name: string;
  readonly engines?: Readonly<Record<string, string>>;
  readonly sideEffects?: boolean | readonly string[];
  readonly exports?: Readonly<Record<string, string | Readonly<Record<string, string>>>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly scripts?: Readonly<Record<string, string>>;
  readonly allowScripts?: Readonly<Record<string, boolean>>;
}

interface Locked {
  readonly version?: string;
  readonly resolved?: string;
  readonly link?: boolean;
  readonly integrity?: string;
  readonly optional?: boolean;
  readonly hasInstallScript?: boolean;
  readonly dev?: boolean;
}

interface Project {
  readonly extends?: string;
  readonly compilerOptions?: { readonly types?: readonly string[]; readonly lib?: readonly string[] };
  readonly references?: readonly { readonly path: string }[];
}

const MANIFESTS = [
  "package.json",
  "packages/raft/package.json",
  "packages/quorate/package.json",
  "packages/console/package.json",
  "packages/test-support/package.json",
  "bench/package.json",
  "examples/package.json",
  "site/package.json",
];

const manifest = (path: string): Manifest => readJson(path) as Manifest;
const lock = readJson("package-lock.json") as { readonly packages: Readonly<Record<string, Locked>> };

describe("packages", () => {
  it("@quorate/raft has no dependencies", () => {
    const { dependencies, peerDependencies, optionalDependencies } = manifest("packages/raft/package.json");
    expect({ ...dependencies, ...peerDependencies, ...optionalDependencies }).toEqual({});
  });

  it.each(MANIFESTS)("%s pins exact versions", (path) => {
    const { dependencies, devDependencies, optionalDependencies } = manifest(path);
    const loose = Object.entries({ ...dependencies, ...devDependencies, ...optionalDependencies }).filter(
      ([, version]) => !/^(\d+\.\d+\.\d+(-[\w.]+)?|file:dist\/.+)$/.test(version),
    );
    expect(loose).toEqual([]);
  });

  // `npm install git+…` packs the root. In a checkout, the workspaces of the same names take precedence over these dependencies.
  it("the root depends only on the two assembled packages", () => {
    expect(manifest("package.json").dependencies).toEqual({
      "@quorate/raft": "file:dist/node_modules/@quorate/raft",
      quorate: "file:dist/node_modules/quorate",
    });
  });

  // After such an install npm takes the packages for projects of the user's own, and misses what they need for development.
  it.each(["raft", "quorate"])("%s leaves its dev dependencies to the root", (name) => {
    expect(manifest(`packages/${name}/package.json`).devDependencies).toBeUndefined();
  });

  it.each(["raft", "quorate"])("%s includes the license and its own README", (name) => {
    expect(readText(`packages/${name}/LICENSE`)).toBe(readText("LICENSE"));
    expect(readText(`packages/${name}/README.md`)).toMatch(new RegExp(`^# ${manifest(`packages/${name}/package.json`).name}\n`));
  });

  it.each(["raft", "quorate"])("%s exports only files that exist, and lists the source first", (name) => {
    const { exports = {}, engines, sideEffects } = manifest(`packages/${name}/package.json`);
    expect(engines).toEqual({ node: ">=26" });
    expect(sideEffects).toEqual(name === "quorate" ? ["**/*-worker.js"] : false);
    for (const [subpath, target] of Object.entries(exports)) {
      if (typeof target === "string") continue;
      // The first condition that fits wins, so the order is part of the meaning.
      expect(Object.keys(target), subpath).toEqual(["quorate-source", "types", "default"]);
      const source = target["quorate-source"] ?? "";
      expect(exists(`packages/${name}/${source.slice(2)}`), `${subpath}: ${source}`).toBe(true);
      expect(target["types"], subpath).toBe(source.replace("./src/", "./dist/").replace(/\.ts$/, ".d.ts"));
      expect(target["default"], subpath).toBe(source.replace("./src/", "./dist/").replace(/\.ts$/, ".js"));
    }
  });

  it("no package has an install script; only the root builds itself when it is installed from git", () => {
    for (const path of MANIFESTS) {
      const scripts = Object.keys(manifest(path).scripts ?? {});
      const run = scripts.filter((name) => /^(pre|post)?(install|prepare)$/.test(name));
      expect(run, path).toEqual(path === "package.json" ? ["prepare"] : []);
    }
  });

  it("the lock file has versions and digests, but no registry URLs", () => {
    const entries = Object.entries(lock.packages).filter(([path]) => path.startsWith("node_modules/"));
    expect(entries.length).toBeGreaterThan(50);
    for (const [path, { link, resolved, integrity, optional, dev }] of entries) {
      // A development tool's binary for another platform: its digest is not known where this file was made.
      const elsewhere = optional === true && dev === true && integrity === undefined;
      if (elsewhere)
        expect({ path, resolved }).toEqual({
          path: expect.stringMatching(/\/@(biomejs|oxlint|oxlint-tsgolint)\//),
          resolved: undefined,
        });
      else if (link === true) expect(resolved, path).toMatch(/^(packages\/[a-z-]+|bench|examples)$/);
      else expect({ resolved, digest: integrity?.slice(0, 7) }, path).toEqual({ resolved: undefined, digest: "sha512-" });
    }
  });

  it("the site's lock file has digests but no registry URLs, and the root does not install VitePress", () => {
    const { "": _site, ...packages } = (readJson("site/package-lock.json") as typeof lock).packages;
    expect(Object.values(packages).filter(({ resolved, integrity }) => resolved !== undefined || !integrity)).toEqual([]);
    expect(packages).toHaveProperty(["node_modules/vitepress"]);
    expect(lock.packages).not.toHaveProperty(["node_modules/vitepress"]);
  });

  it("no production dependency has an install script, and those of dev dependencies are disabled", () => {
    const { allowScripts = {} } = manifest("package.json");
    expect(Object.values(allowScripts).filter((allowed) => allowed)).toEqual([]);
    for (const [path, { hasInstallScript, dev }] of Object.entries(lock.packages)) {
      if (hasInstallScript !== true) continue;
      const name = path.slice(path.lastIndexOf("node_modules/") + "node_modules/".length);
      expect({ name, dev, allowed: allowScripts[name] }).toEqual({ name, dev: true, allowed: false });
    }
  });
});

describe("compiler projects", () => {
  const projectPath = (folder: Folder): string => {
    const [name, inside] = folder.split("/");
    return inside === undefined ? `packages/${name}/tsconfig.json` : `packages/${name}/src/${inside}/tsconfig.json`;
  };
  const project = (folder: Folder): Project => readJsonWithComments(projectPath(folder)) as Project;
  const byDirectory = new Map(FOLDERS.map((folder) => [new URL(`file:///${projectPath(folder)}`).pathname, folder]));

  it("the base configuration includes neither Node nor DOM types", () => {
    const { compilerOptions } = readJsonWithComments("tsconfig.base.json") as Project;
    expect(compilerOptions).toMatchObject({
      types: [],
      lib: ["ES2026", "ESNext.Disposable", "ESNext.Temporal", "ESNext.Date", "ESNext.Intl"],
    });
  });

  it.each(FOLDERS)("%s compiles with only its permitted libraries and types", (folder) => {
    const { extends: base, compilerOptions } = project(folder);
    const knowsNode = RULES[folder].node === true || folder === "raft";
    expect(base).toMatch(knowsNode ? /\/tsconfig\.node\.json$/ : /\/tsconfig\.base\.json$/);
    expect({ types: compilerOptions?.types, lib: compilerOptions?.lib }).toEqual({ types: undefined, lib: undefined });
  });

  it.each(FOLDERS)("%s references only the projects that it may import", (folder) => {
    const directory = new URL(`file:///${projectPath(folder)}`);
    const roots: readonly Folder[] = ["raft", "quorate"];
    for (const { path } of project(folder).references ?? []) {
      const target = byDirectory.get(new URL(`${path}/tsconfig.json`, directory).pathname);
      expect(target, path).toBeDefined();
      // The root project of a package also builds the folders that nothing in it imports.
      if (target === undefined || (roots.includes(folder) && target.startsWith(`${folder}/`))) continue;
      expect([...reachable(folder).keys()], `${folder} -> ${path}`).toContain(target);
    }
  });
});
