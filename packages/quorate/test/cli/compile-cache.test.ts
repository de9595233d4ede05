import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CLI } from "@quorate/test-support";
import { describe, expect, onTestFinished, test } from "vitest";

/** Runs the CLI with an empty directory as its home, working and temporary directory, after `prepare`. */
function runIn(prepare: (home: string) => void, variables: (home: string) => NodeJS.ProcessEnv = () => ({})): string {
  const home = mkdtempSync(join(tmpdir(), "quorate-cache-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  prepare(home);
  const env = { HOME: home, TMPDIR: home, ...variables(home) };
  expect(execFileSync(process.execPath, [CLI, "get", "--help"], { env, cwd: home, encoding: "utf8" })).toContain(
    "Usage: quorate get",
  );
  return home;
}

const contentsOf = (directory: string): string[] => readdirSync(directory, { recursive: true, encoding: "utf8" }).sort();

const createCaches = (home: string): void => mkdirSync(join(home, ".cache"), 0o755);

describe.runIf(process.platform === "linux")("the compile cache", () => {
  test("is kept in a private folder of the user's cache directory", () => {
    const directory = join(runIn(createCaches), ".cache/quorate");
    expect(statSync(directory).mode & 0o777).toBe(0o700);
    expect(contentsOf(directory).length).toBeGreaterThan(1);
  });

  test("creates nothing in a home without a cache directory, which may be a data directory", () => {
    expect(contentsOf(runIn(() => undefined))).toEqual([]);
  });

  test.each([".cache", ".cache/quorate"])("is not used if others can write to %s", (folder) => {
    const home = runIn((path) => {
      mkdirSync(join(path, folder), { recursive: true, mode: 0o700 });
      chmodSync(join(path, folder), 0o1777);
    });
    expect(contentsOf(join(home, folder))).toEqual([]);
  });

  test("is not used if others can replace the cache directory", () => {
    const home = runIn((path) => {
      createCaches(path);
      chmodSync(path, 0o777);
    });
    expect(contentsOf(home)).toEqual([".cache"]);
  });

  test("is not kept in the working directory if HOME is empty", () => {
    expect(contentsOf(runIn(createCaches, () => ({ HOME: "" })))).toEqual([".cache"]);
  });

  test("is skipped if its folder cannot be created", () => {
    const home = runIn((path) => {
      createCaches(path);
      writeFileSync(join(path, ".cache/quorate"), "");
    });
    expect(contentsOf(home)).toEqual([".cache", ".cache/quorate"]);
  });

  test("follows XDG_CACHE_HOME", () => {
    expect(contentsOf(runIn(createCaches, (home) => ({ XDG_CACHE_HOME: home })))).toContain("quorate");
  });

  test.each(["NODE_COMPILE_CACHE", "NODE_DISABLE_COMPILE_CACHE"])("leaves the choice to %s", (variable) => {
    const home = runIn(createCaches, (path) => ({ [variable]: join(path, "chosen") }));
    expect(contentsOf(join(home, ".cache"))).toEqual([]);
  });
});
