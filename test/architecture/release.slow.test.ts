/** The release command's guards, its edits and its dry run. The rest of it consists of the package and install suites. */
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { ROOT, readJson } from "./layout.js";

const { version, workspaces } = readJson("package.json") as { readonly version: string; readonly workspaces: string[] };
const MANIFESTS = ["package.json", "package-lock.json", ...workspaces.map((folder) => `${folder}/package.json`)];
const READMES = ["README.md", "packages/raft/README.md", "packages/quorate/README.md", "docs/README.md"];

const folder = mkdtempSync(join(tmpdir(), "quorate-release-"));
const clone = join(folder, "clone");
const read = (path: string): string => readFileSync(join(clone, path), "utf8");
const git = (...args: string[]): string =>
  execFileSync("git", ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", ...args], {
    cwd: clone,
    encoding: "utf8",
  });
const node = (args: string[], env = process.env) => spawnSync(process.execPath, args, { cwd: clone, env, encoding: "utf8" });
const release = (...args: string[]) => node(["scripts/release.mjs", ...args]);

function commit(path: string, text: string): void {
  writeFileSync(join(clone, path), text);
  git("add", ".");
  git("commit", "--quiet", "--allow-empty", "--message", path);
}

// The copy has no build script, so the command stops after it has edited the files.
beforeAll(() => {
  const scripts = ["scripts/release.mjs", "scripts/release", "scripts/package/files.mjs", "test/tools/user-project.mjs"];
  for (const path of [...MANIFESTS, ...READMES, ...scripts]) cpSync(new URL(path, ROOT), join(clone, path), { recursive: true });
  git("init", "--quiet");
  commit("SECURITY.md", "# Security policy\n");
});
beforeEach(() => git("restore", "."));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test.each([
  [[], "give one version"],
  [["v99.0.0"], '"v99.0.0" is not a version'],
  [["0.3.9"], "0.3.9 is lower than the current version"],
  [["99.0.0"], "CHANGELOG.md has no entries for 99.0.0"],
  [[version, "--strict"], "Add an email address or a URL for reports to SECURITY.md"],
])("the arguments %j are rejected before any file changes", (args, message) => {
  commit("CHANGELOG.md", `## ${version}\n`);
  expect(release(...args)).toMatchObject({ status: 1, stdout: "", stderr: expect.stringContaining(message) });
  expect(git("status", "--porcelain")).toBe("");
});

test("a dirty tree is rejected, with the names of the files", () => {
  writeFileSync(join(clone, "README.md"), "edited");
  expect(release(version)).toMatchObject({ status: 1, stderr: expect.stringMatching(/uncommitted changes.*\n M README\.md/) });
});

test("the current version changes no file", () => {
  commit("CHANGELOG.md", `## ${version}\n`);
  expect(release(version).stderr).toContain('the step "Build" failed');
  expect(git("status", "--porcelain")).toBe("");
});

test("a new version reaches the changelog, every manifest and the lock file, and changes no other package", () => {
  commit("CHANGELOG.md", `## Unreleased\n\n## ${version}\n`);
  const dependencies = () => read("package-lock.json").match(/^ {4}"node_modules\/.*?^ {4}}/gms);
  const before = dependencies();
  expect(release("99.0.0").stderr).toContain("The version is now 99.0.0");
  expect(read("CHANGELOG.md").replace(/\d{4}-\d\d-\d\d/, "DATE")).toBe(`## 99.0.0\n\nReleased on DATE.\n\n## ${version}\n`);
  for (const path of MANIFESTS) {
    expect(JSON.parse(read(path)), path).toMatchObject({ version: "99.0.0" });
    expect(read(path), path).not.toMatch(/"(@quorate\/[\w-]+|quorate)": "(?!99\.0\.0)\d/);
  }
  expect(before?.length).toBeGreaterThan(50);
  expect(dependencies()).toEqual(before);
});

test("the dry run gives npm neither the user's variables nor their home directory", () => {
  const bin = join(folder, "bin");
  mkdirSync(bin);
  writeFileSync(join(bin, "npm"), '#!/bin/sh\necho "$@"\nenv\n', { mode: 0o755 });
  const program = 'console.log((await import("./scripts/release/dry-run.mjs")).dryRun("a.tgz", "1.0.0"))';
  const env = { PATH: `${bin}${delimiter}${process.env["PATH"]}`, HOME: "/secret", NODE_AUTH_TOKEN: "secret" };
  const { stdout } = node(["--input-type=module", "--eval", program], env);
  expect(stdout).toMatch(/^publish a\.tgz --dry-run .*--globalconfig \S+none /);
  expect(stdout).not.toContain("secret");
});
