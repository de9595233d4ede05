/**
 * The architecture's import rules. Each rule must first reject a small bad example, so that none can pass vacuously on the real
 * sources.
 */
import { describe, expect, it } from "vitest";
import { circles, wrongImports, wrongInLayers } from "./import-rules.js";
import { readJson, readSources } from "./layout.js";
import { findImports } from "./scanner.js";

const sources = readSources();
const dependencies = { raft: dependenciesOf("raft"), quorate: dependenciesOf("quorate") };

function dependenciesOf(name: string): string[] {
  const { dependencies = {} } = readJson(`packages/${name}/package.json`) as { dependencies?: Record<string, string> };
  return Object.keys(dependencies);
}

/** The violations in a file with this content. */
function wrongWith(path: string, text: string): string[] {
  return wrongImports(new Map([[path, text]]), { dependencies: { raft: [], quorate: ["@quorate/raft", "sorted-btree"] } });
}

describe("the scanner", () => {
  it.each([
    ['import "./a.js";', false],
    ['import a, * as all from "./a.js";', false],
    ['import { type A } from "./a.js";', false],
    ['import type { A } from "./a.js";', true],
    ['export * from "./a.js";', false],
    ['export { a as b } from "./a.js";', false],
    ['export type { A } from "./a.js";', true],
    ['export type * from "./a.js";', true],
    ['const text = `${await import("./a.js")}`;', false],
    ['let typed: typeof import("./a.js");', false],
  ])("finds %s", (text, typeOnly) => {
    expect(findImports(`// A comment.\n${text}\n\n`)).toMatchObject([{ specifier: "./a.js", typeOnly, line: 2 }]);
  });

  it("reports nothing for code without imports", () => {
    expect(findImports('export const url = import.meta.url; loader.import("./a.js"); // import "./a.js"')).toEqual([]);
  });
});

describe("the import rules", () => {
  it.each([
    ["packages/raft/src/core/log.ts", 'import { a } from "./types.js";'],
    ["packages/raft/src/runtime/group/driver.ts", 'import { Raft } from "../core/raft.js";'],
    ["packages/raft/src/runtime/wire/frame.ts", 'import { Raft } from "../../core/raft.js";'],
    [
      "packages/raft/src/platform/disk/disk.ts",
      'import { open } from "node:fs"; import { DiskError } from "../runtime/ports.js";',
    ],
    ["packages/raft/src/index.ts", 'export { RaftNode } from "./platform/node.js"; export type { A } from "./core/types.js";'],
    ["packages/raft/src/sim/world.ts", 'import { check } from "../check/index.js"; import { Raft } from "../core/index.js";'],
    ["packages/quorate/src/store/tree.ts", 'import { crc32c } from "@quorate/raft/runtime";'],
    ["packages/quorate/src/store/tree.ts", 'import BTree from "sorted-btree"; import type { Index } from "@quorate/raft/core";'],
    ["packages/quorate/src/api/kv.ts", 'import { RaftNode } from "@quorate/raft"; import { S } from "../store/index.js";'],
    ["packages/quorate/src/cli/main.ts", 'import { simulate } from "@quorate/raft/sim"; import { s } from "../server/index.js";'],
    ["packages/quorate/src/index.ts", 'export { open } from "./client/index.js"; import { join } from "node:path";'],
  ])("accept a permitted import: %s", (path, text) => {
    expect(wrongWith(path, text)).toEqual([]);
  });

  it.each([
    ["packages/raft/src/core/log.ts", 'import { Driver } from "../runtime/driver.js";', "raft/core may not import raft/runtime"],
    ["packages/raft/src/core/log.ts", 'export type { A } from "../sim/world.js";', "raft/core may not import raft/sim"],
    ["packages/raft/src/core/log.ts", 'import { open } from "node:fs";', "raft/core knows no platform"],
    ["packages/raft/src/core/log.ts", 'import type { Stats } from "node:fs";', "raft/core knows no platform"],
    ["packages/raft/src/runtime/group/driver.ts", 'const fs = import("node:fs");', "raft/runtime knows no platform"],
    [
      "packages/raft/src/runtime/group/driver.ts",
      'import { d } from "../../platform/disk/disk.js";',
      "raft/runtime may not import raft/platform",
    ],
    [
      "packages/raft/src/check/history.ts",
      'import type { A } from "../runtime/ports.js";',
      "raft/check may not import raft/runtime",
    ],
    ["packages/raft/src/sim/world.ts", 'import { d } from "../platform/disk/disk.js";', "raft/sim may not import raft/platform"],
    ["packages/raft/src/platform/disk/disk.ts", 'import { lodash } from "lodash";', "lodash is no dependency"],
    ["packages/raft/src/platform/disk/disk.ts", 'import { open } from "fs";', "fs is no dependency"],
    [
      "packages/raft/src/platform/disk/disk.ts",
      'import { Raft } from "@quorate/raft/core";',
      "@quorate/raft/core is no dependency",
    ],
    ["packages/raft/src/index.ts", 'export * from "./sim/index.js";', "raft may not import raft/sim"],
    ["packages/raft/src/core/log.ts", 'import "../../../quorate/src/store/tree.js";', "leads out of the package"],
    ["packages/raft/src/core/log.ts", "await import(name);", "must name its module"],
    ["packages/raft/src/core/log.ts", 'import { a } from "./types.ts";', "ends in .js"],
    ["packages/raft/src/extra/log.ts", "", "no such folder"],
    [
      "packages/quorate/src/store/tree.ts",
      'import { crc32c, Group } from "@quorate/raft/runtime";',
      "only types from raft/runtime",
    ],
    ["packages/quorate/src/store/tree.ts", 'import { Group as crc32c } from "@quorate/raft/runtime";', "only types from"],
    ["packages/quorate/src/store/tree.ts", 'import { utf8 } from "@quorate/raft/core";', "only types from raft/core"],
    ["packages/quorate/src/store/tree.ts", 'import { type Index } from "@quorate/raft/core";', "only types from raft/core"],
    ["packages/quorate/src/store/tree.ts", 'import type { RaftNode } from "@quorate/raft";', "may not import raft "],
    ["packages/quorate/src/store/tree.ts", 'import { hash } from "node:crypto";', "knows no platform"],
    ["packages/quorate/src/store/tree.ts", 'import { s } from "../api/kv.js";', "may not import quorate/api"],
    ["packages/quorate/src/api/kv.ts", 'import { c } from "../client/kv.js";', "may not import quorate/client"],
    ["packages/quorate/src/api/kv.ts", 'import { simulate } from "@quorate/raft/sim";', "may not import raft/sim"],
    ["packages/quorate/src/api/kv.ts", 'import * as grpc from "@grpc/grpc-js";', "@grpc/grpc-js is no dependency"],
    ["packages/quorate/src/api/kv.ts", 'import "@quorate/raft/platform";', "@quorate/raft/platform is no dependency"],
    ["packages/quorate/src/client/kv.ts", 'import type { KvMachine } from "../store/index.js";', "may not import quorate/store"],
    ["packages/quorate/src/protocol/watch.ts", 'import { hub } from "../store/index.js";', "may not import quorate/store"],
    [
      "packages/quorate/src/transport/grpc/server.ts",
      'import { f } from "../../protocol/index.js";',
      "may not import quorate/protocol",
    ],
    ["packages/quorate/src/api/kv.ts", 'import { openServer } from "../server/index.js";', "may not import quorate/server"],
    ["packages/quorate/src/client/kv.ts", 'import { main } from "../cli/main.js";', "may not import quorate/cli"],
    ["packages/quorate/src/client/kv.ts", 'import { open } from "../index.js";', "may not import quorate "],
  ])("reject a forbidden import: %s: %s", (path, text, complaint) => {
    expect(wrongWith(path, text)).toEqual([expect.stringContaining(complaint)]);
  });

  it("report an import cycle once", () => {
    const ring = new Map([
      ["packages/raft/src/core/a.ts", 'import { b } from "./b.js"; import "./d.js";'],
      ["packages/raft/src/core/b.ts", 'import { type C } from "./c.js"; import "./d.js";'],
      ["packages/raft/src/core/c.ts", 'export * from "./a.js";'],
      ["packages/raft/src/core/d.ts", 'import "./missing.js";'],
    ]);
    expect(circles(ring)).toEqual([
      "packages/raft/src/core/a.ts -> packages/raft/src/core/b.ts -> packages/raft/src/core/c.ts -> packages/raft/src/core/a.ts",
    ]);
    ring.set("packages/raft/src/core/c.ts", 'export type * from "./a.js";');
    expect(circles(ring)).toEqual([]);
  });

  it.each([
    ["group/group.ts", 'import type { Peers } from "../process/peers.js";', "group may not import process"],
    ["wire/frame.ts", 'import { openLog } from "../log/write-ahead-log.js";', "wire may not import log"],
    ["api/options.ts", 'import { Driver } from "../group/driver.js";', "options, errors and helpers may not import group"],
    ["group/sub/store.ts", 'import { createNodeApi } from "../../facade/node-api.js";', "group may not import facade"],
    ["extra/deep/file.ts", "", "no such part of the runtime"],
  ])("reject an import within the runtime: %s: %s", (path, text, complaint) => {
    expect(wrongInLayers("runtime", new Map([[`packages/raft/src/runtime/${path}`, text]]))).toEqual([
      expect.stringContaining(complaint),
    ]);
  });

  it("allow imports from lower layers of the runtime", () => {
    const text = 'import { openLog } from "../log/write-ahead-log.js";';
    expect(wrongInLayers("runtime", new Map([["packages/raft/src/runtime/group/group.ts", text]]))).toEqual([]);
  });

  it("find a file that imports itself", () => {
    expect(circles(new Map([["packages/raft/src/core/a.ts", 'import { a } from "./a.js";']]))).toHaveLength(1);
  });
});

describe("the source tree", () => {
  it("has sources to check", () => {
    expect(sources.size).toBeGreaterThan(30);
    expect([...sources.keys()]).toContain("packages/raft/src/core/raft.ts");
  });

  it("follows the import rules", () => {
    expect(wrongImports(sources, { dependencies })).toEqual([]);
  });

  it("follows the order of the runtime's layers", () => {
    expect(wrongInLayers("runtime", sources)).toEqual([]);
  });

  it("follows the order of a group's layers", () => {
    expect(wrongInLayers("group", sources)).toEqual([]);
    const upward = new Map([["packages/raft/src/runtime/group/snapshots/a.ts", 'import type { Driver } from "../driver.js";']]);
    expect(wrongInLayers("group", upward)).toEqual([expect.stringContaining("snapshots may not import driver")]);
  });

  it("follows the order of a host's layers", () => {
    expect(wrongInLayers("host", sources)).toEqual([]);
    const upward = new Map([["packages/raft/src/runtime/host/list/a.ts", 'import type { A } from "../routing/call.js";']]);
    expect(wrongInLayers("host", upward)).toEqual([expect.stringContaining("list may not import routing")]);
  });

  it("follows the order of the machine's layers", () => {
    expect(wrongInLayers("machine", sources)).toEqual([]);
  });

  it("follows the order of the client's layers", () => {
    expect(wrongInLayers("client", sources)).toEqual([]);
    const upward = new Map([["packages/quorate/src/client/basics/a.ts", 'import type { A } from "../transport/channel.js";']]);
    expect(wrongInLayers("client", upward)).toEqual([expect.stringContaining("basics may not import transport")]);
  });

  it("has no import cycles", () => {
    expect(circles(sources)).toEqual([]);
  });
});
