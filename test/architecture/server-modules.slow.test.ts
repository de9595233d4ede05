/** Every module that a server loads delays its restarts and stays in its memory. One careless import can add dozens. */
import { execFileSync } from "node:child_process";
import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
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

const processes = new Processes();
afterAll(() => processes.endAll());

function run(program: string): string {
  return execFileSync(process.execPath, ["--input-type=module", "--eval", program], {
    cwd: ROOT,
    encoding: "utf8",
    timeout: 60_000,
  });
}

/** Returns one URL per line. */
const modulesLoadedBy = (program: string): string => run(REGISTER_HOOKS + program);

const SERVER = `
  const { run } = await import("./packages/quorate/dist/cli/program.js");
  await run(["serve", "--help"], {}, { out() {}, error() {} });
  await import("./packages/quorate/dist/cli/serve/run.js");
  await import("./packages/quorate/dist/embedded/attachable-server.js");
  await import("./packages/quorate/dist/server/open-client-port.js");`;

test("a server does not load other commands, the checker, the simulator, defineMachine or optional dependencies", () => {
  const loaded = modulesLoadedBy(SERVER);
  expect(loaded).toContain("/dist/server/server.js");
  const unwanted =
    /dist\/(cli\/commands|check\/|sim\/|machine\/index|store\/etcd-snapshot\/)|node_modules\/(?!@bufbuild\/|commander\/)/;
  expect(loaded.split("\n").filter((url) => unwanted.test(url.replace(ROOT.href, "")))).toEqual([]);
});

test("quorate get loads neither other commands nor the code of a node", () => {
  const loaded = modulesLoadedBy(`
    const { run } = await import("./packages/quorate/dist/cli/program.js");
    await run(["get", "--help"], {}, { out() {}, error() {} });
    await import("./packages/quorate/dist/cli/kv/run.js");`);
  expect(loaded).toContain("/dist/cli/kv/failover.js");
  const unwanted = /dist\/(cli\/commands|check\/|core\/raft|runtime\/log\/|server\/server|store\/machine)/;
  expect(loaded.split("\n").filter((url) => unwanted.test(url))).toEqual([]);
});

test("a store with default options does not load the client port, the gateway, or the code for `shared` and `thread`", () => {
  const loaded = modulesLoadedBy(`
    const { openStore } = await import("./packages/quorate/dist/index.js");
    const store = await openStore({ directory: ${JSON.stringify(processes.folder())} });
    await store.close();`);
  expect(loaded).toContain("/dist/server/server.js");
  const unwanted = /\/(client-port|gateway|shared-host|thread)\.js$/;
  expect(loaded.split("\n").filter((url) => unwanted.test(url))).toEqual([]);
});

test("a standby with a client port takes over after a deploy has removed its modules", () => {
  const release = processes.folder();
  for (const name of ["dist", "package.json"])
    cpSync(new URL(`packages/quorate/${name}`, ROOT), join(release, name), { recursive: true });
  symlinkSync(new URL("node_modules", ROOT), join(release, "node_modules"));
  const dist = JSON.stringify(join(release, "dist"));
  const output = run(`
    import { rmSync } from "node:fs";
    const options = { directory: ${JSON.stringify(processes.folder())}, shared: true, listenClient: "127.0.0.1:0" };
    const owner = await (await import("./packages/quorate/dist/index.js")).openStore(options);
    const standby = await (await import(${dist} + "/index.js")).openStore(options);
    await owner.put("key", "value");
    rmSync(${dist}, { recursive: true });
    await owner.close();
    console.log(await standby.get("key"));
    await standby.close();`);
  expect(output).toContain("value");
});
