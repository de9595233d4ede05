/** Every module that a server loads delays its restarts and stays in its memory. One careless import can add dozens. */
import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { ROOT } from "./layout.js";

const HOOKS = `
  import { writeSync } from "node:fs";
  export function load(url, context, next) {
    writeSync(1, url + "\\n");
    return next(url, context);
  }`;

const PROGRAM = `
  import { register } from "node:module";
  register(${JSON.stringify(`data:text/javascript,${encodeURIComponent(HOOKS)}`)});
  const { run } = await import("./packages/quorate/dist/cli/program.js");
  await run(["serve", "--help"], {}, { out() {}, error() {} });
  await import("./packages/quorate/dist/cli/serve/run.js");
  await import("./packages/quorate/dist/server/index.js");`;

test("a server does not load other commands, the checker, the simulator, defineMachine or optional dependencies", () => {
  const loaded = execFileSync(process.execPath, ["--input-type=module", "--eval", PROGRAM], { cwd: ROOT, encoding: "utf8" });
  expect(loaded).toContain("/dist/server/server.js");
  const unwanted =
    /dist\/(cli\/commands|check\/|sim\/|machine\/index|store\/etcd-snapshot\/)|node_modules\/(?!@bufbuild\/|commander\/)/;
  expect(loaded.split("\n").filter((url) => unwanted.test(url.replace(ROOT.href, "")))).toEqual([]);
});
