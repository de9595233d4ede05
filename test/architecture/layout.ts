/**
 * Which folder may import which. Each list names a folder's direct imports, and permissions are transitive: if platform may
 * import runtime and runtime may import core, platform may import core. A type-only permission stays type-only along the chain.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";

export const ROOT = new URL("../../", import.meta.url);

export const FOLDERS = [
  "raft/core",
  "raft/runtime",
  "raft/platform",
  "raft/machine",
  "raft/check",
  "raft/sim",
  "raft",
  "raft/testing",
  "quorate/protocol",
  "quorate/cron",
  "quorate/store",
  "quorate/transport",
  "quorate/api",
  "quorate/server",
  "quorate/client",
  "quorate/embedded",
  "quorate/cli",
  "quorate/testing",
  "quorate",
] as const;

/** A folder in a package's src. A package name alone stands for the files directly in src. */
export type Folder = (typeof FOLDERS)[number];

export interface Rule {
  readonly imports: readonly Folder[];
  /** Only with `import type`, apart from `PURE_FUNCTIONS`. */
  readonly importsTypes?: readonly Folder[];
  /** Whether it may import `node:…`. Those that may not also compile without Node's types and without the DOM's. */
  readonly node?: true;
}

/** Functions of the library that a folder may import even if it is otherwise limited to types. */
export const PURE_FUNCTIONS: ReadonlySet<string> = new Set([
  "crc32c",
  "decodeUtf8",
  "encodeUtf8Lossy",
  "errorMessage",
  "invariant",
  "withChecksums",
]);

export const RULES: Readonly<Record<Folder, Rule>> = {
  "raft/core": { imports: [] },
  "raft/runtime": { imports: ["raft/core"] },
  "raft/platform": { imports: ["raft/runtime"], node: true },
  // Only for the async contexts and the limit on warnings.
  "raft/machine": { imports: ["raft/platform"], node: true },
  raft: { imports: ["raft/machine"] },
  // Only for the check of option names.
  "raft/check": { imports: ["raft/core"] },
  "raft/sim": { imports: ["raft/core", "raft/runtime", "raft/check"] },
  "raft/testing": { imports: ["raft", "raft/sim"], node: true },
  "quorate/protocol": { imports: [], importsTypes: ["raft/core"] },
  "quorate/cron": { imports: ["quorate/protocol"], node: true },
  "quorate/store": { imports: ["quorate/protocol"], importsTypes: ["raft/core", "raft/runtime"] },
  // Only for the socket and buffer helpers of `@quorate/raft/internal`.
  "quorate/transport": { imports: ["raft"], node: true },
  "quorate/api": { imports: ["raft", "quorate/store", "quorate/transport"], node: true },
  "quorate/server": { imports: ["quorate/api", "quorate/cron"], node: true },
  "quorate/client": { imports: ["raft", "quorate/protocol", "quorate/cron"], node: true },
  "quorate/embedded": { imports: ["quorate/server", "quorate/client"], node: true },
  "quorate/cli": { imports: ["raft/sim", "raft/check", "quorate/embedded"], node: true },
  "quorate/testing": { imports: ["raft/sim", "quorate/embedded"], node: true },
  quorate: { imports: ["quorate/embedded", "quorate/testing"], node: true },
};

/** A file may import values and types only from its own part and from lower layers. The first match counts. */
export interface Part {
  readonly part: string;
  readonly layer: number;
  readonly files: RegExp;
}

const CLIENT_PARTS: readonly Part[] = [
  ...["basics", "transport", "calls", "data", "coordination", "jobs"].map((part, layer) => ({
    part,
    layer,
    files: new RegExp(`^${part}/`),
  })),
  { part: "the facade", layer: 6, files: /^(store|lifecycle|connect|index)\.ts$/ },
];

const MACHINE_PARTS: readonly Part[] = [
  ...["values", "drafts", "classic", "versioned", "shards", "api", "testing"].map((part, layer) => ({
    part,
    layer,
    files: new RegExp(`^${part}/`),
  })),
  { part: "the entry point", layer: 7, files: /^index\.ts$/ },
];

const RUNTIME_PARTS: readonly Part[] = [
  { part: "the entry point", layer: 8, files: /^index\.ts$/ },
  { part: "facade", layer: 7, files: /^facade\// },
  { part: "offline", layer: 6, files: /^offline\// },
  { part: "discovery", layer: 5, files: /^discovery\// },
  { part: "host", layer: 4, files: /^host\// },
  { part: "process", layer: 3, files: /^process\// },
  { part: "group", layer: 2, files: /^group\// },
  { part: "log", layer: 1, files: /^log\// },
  { part: "wire", layer: 1, files: /^wire\// },
  { part: "options, errors and helpers", layer: 0, files: /^(api\/)?[^/]+\.ts$/ },
];

/** The parts of runtime/group from the top. Each may import only those after it. */
const GROUP_LAYERS = {
  api: [
    "group",
    "opening",
    "reactions",
    "unloading",
    "shutdown",
    "lifecycle",
    "hand-over",
    "status",
    "online-backup",
    "sessions",
    "waiting-reads",
    "requests",
  ],
  startup: ["start-group", "state-loader"],
  control: ["peers", "membership", "driver", "loop"],
  components: ["leadership", "storage", "snapshots", "reads", "machine", "admission", "divergence", "proposals"],
  basics: ["context", "shared", "session-table", "outcomes"],
};

const GROUP_PARTS: readonly Part[] = Object.values(GROUP_LAYERS)
  .flat()
  .reverse()
  .map((part, layer) => ({ part, layer, files: new RegExp(`^${part}[./]`) }));

/** The parts of runtime/host from the bottom. */
const HOST_PARTS: readonly Part[] = [
  ...["list", "common", "lifecycle", "health", "locating", "placement", "departures"],
  ...["groups", "objects", "routing", "rebuilding", "backups", "group-host"],
].map((part, layer) => ({ part, layer, files: new RegExp(`^${part}[./]`) }));

/** The folders that are arranged in layers. */
export const LAYERED = {
  runtime: { folder: "packages/raft/src/runtime/", parts: RUNTIME_PARTS },
  group: { folder: "packages/raft/src/runtime/group/", parts: GROUP_PARTS },
  host: { folder: "packages/raft/src/runtime/host/", parts: HOST_PARTS },
  machine: { folder: "packages/raft/src/machine/", parts: MACHINE_PARTS },
  client: { folder: "packages/quorate/src/client/", parts: CLIENT_PARTS },
};

/** The folder that each entry point of the packages leads to. */
export const ENTRY_FOLDERS: ReadonlyMap<string, Folder> = new Map<string, Folder>([
  ["@quorate/raft", "raft"],
  ["@quorate/raft/core", "raft/core"],
  ["@quorate/raft/runtime", "raft/runtime"],
  ["@quorate/raft/sim", "raft/sim"],
  ["@quorate/raft/check", "raft/check"],
  ["@quorate/raft/testing", "raft/testing"],
  ["@quorate/raft/internal", "raft"],
  ["@quorate/raft/internal/helpers", "raft/core"],
  ["@quorate/raft/internal/node", "raft"],
]);

/** What a folder may import, and whether only the types of it. */
export function reachable(folder: Folder): ReadonlyMap<Folder, "values" | "types"> {
  const reached = new Map<Folder, "values" | "types">([[folder, "values"]]);
  const walk = (from: Folder, typesOnly: boolean): void => {
    const rule = RULES[from];
    const follow = (to: Folder, types: boolean): void => {
      const known = reached.get(to);
      if (known === "values" || (known === "types" && types)) return;
      reached.set(to, types ? "types" : "values");
      walk(to, types);
    };
    for (const to of rule.imports) follow(to, typesOnly);
    for (const to of rule.importsTypes ?? []) follow(to, true);
  };
  walk(folder, false);
  return reached;
}

/** `packages/raft/src/core/log.ts` lies in `raft/core`; null for a folder that `FOLDERS` does not list. */
export function folderOf(path: string): Folder | null {
  // As a part of `raft`, this entry point would let everything that uses the library import the simulator.
  if (path === "packages/raft/src/testing.ts") return "raft/testing";
  const [, name, inside] = /^packages\/([^/]+)\/src\/(?:([^/]+)\/)?/.exec(path) ?? [];
  const folder = inside === undefined ? name : `${name}/${inside}`;
  return FOLDERS.find((each) => each === folder) ?? null;
}

/** Every TypeScript source of the packages: path from the root of the repository, and text. */
export function readSources(): ReadonlyMap<string, string> {
  const sources = new Map<string, string>();
  for (const name of ["raft", "quorate"]) {
    const folder = `packages/${name}/src/`;
    for (const entry of readdirSync(new URL(folder, ROOT), { recursive: true, encoding: "utf8" }).sort()) {
      if (!/\.[cm]?tsx?$/.test(entry)) continue;
      sources.set(folder + entry.replaceAll("\\", "/"), readFileSync(new URL(folder + entry, ROOT), "utf8"));
    }
  }
  return sources;
}

export function readText(path: string): string {
  return readFileSync(new URL(path, ROOT), "utf8");
}

export function readJson(path: string): unknown {
  return JSON.parse(readText(path));
}

/** A tsconfig: JSON with whole-line comments. */
export function readJsonWithComments(path: string): unknown {
  return JSON.parse(readText(path).replaceAll(/^\s*\/\/.*$/gm, ""));
}

export function exists(path: string): boolean {
  return existsSync(new URL(path, ROOT));
}
