/** Every module that a server loads delays its restarts and stays in its memory. One careless import can add dozens. */
import { execFileSync } from "node:child_process";
import { Processes } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { ROOT } from "./layout.js";

const HOOKS = `
  import { writeSync } from "node:fs";
  export function load(url, context, next) {
    writeSync(1, url + "\\n");
    return next(url, context);
  }`;

const REGISTER_HOOKS = `
  import { register } from "node:module";
  register(${JSON.stringify(`data:text/javascript,${encodeURIComponent(HOOKS)}`)});`;

/** Returns one URL per line. */
function modulesLoadedBy(program: string): string {
  return execFileSync(process.execPath, ["--input-type=module", "--eval", REGISTER_HOOKS + program], {
    cwd: ROOT,
    encoding: "utf8",
  });
}

const SERVER = `
  const { run } = await import("./packages/quorate/dist/cli/program.js");
  await run(["serve", "--help"], {}, { out() {}, error() {} });
  await import("./packages/quorate/dist/cli/serve/run.js");
  await import("./packages/quorate/dist/server/index.js");
  await import("./packages/quorate/dist/server/open-client-port.js");`;

test("a server does not load other commands, the checker, the simulator, defineMachine or optional dependencies", () => {
  const loaded = modulesLoadedBy(SERVER);
  expect(loaded).toContain("/dist/server/server.js");
  const unwanted =
    /dist\/(cli\/commands|check\/|sim\/|machine\/index|store\/etcd-snapshot\/)|node_modules\/(?!@bufbuild\/|commander\/)/;
  expect(loaded.split("\n").filter((url) => unwanted.test(url.replace(ROOT.href, "")))).toEqual([]);
});

test("a store with default options does not load the client port, the gateway, or the code for `shared` and `thread`", () => {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  const loaded = modulesLoadedBy(`
    const { openStore } = await import("./packages/quorate/dist/index.js");
    const store = await openStore({ directory: ${JSON.stringify(processes.folder())} });
    await store.close();`);
  expect(loaded).toContain("/dist/server/server.js");
  const unwanted = /\/(client-port|gateway|shared-host|thread)\.js$/;
  expect(loaded.split("\n").filter((url) => unwanted.test(url))).toEqual([]);
});
