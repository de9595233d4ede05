/** Checks the import rules. Each function takes source files, and returns one line per violation. */
import { posix } from "node:path";
import { ENTRY_FOLDERS, type Folder, folderOf, LAYERED, type Part, PURE_FUNCTIONS, RULES, reachable } from "./layout.js";
import { findImports, type Import } from "./scanner.js";

export type Sources = ReadonlyMap<string, string>;

export interface Allowed {
  /** npm packages that the sources of a package may import: its dependencies. */
  readonly dependencies: Readonly<Record<string, readonly string[]>>;
}

/** Imports by source text. Parsing the whole tree takes seconds, so the rules share the result. */
const parsed = new Map<string, readonly Import[]>();

function importsOf(sources: Sources): ReadonlyMap<string, readonly Import[]> {
  for (const text of sources.values()) if (!parsed.has(text)) parsed.set(text, findImports(text));
  return new Map([...sources].map(([path, text]) => [path, parsed.get(text) ?? []]));
}

/** The imports that no rule allows. */
export function wrongImports(sources: Sources, allowed: Allowed): string[] {
  const wrong: string[] = [];
  for (const [path, imports] of importsOf(sources)) {
    const folder = folderOf(path);
    if (folder === null) {
      wrong.push(`${path}: no such folder in layout.ts`);
      continue;
    }
    for (const each of imports) {
      const complaint = complain(path, folder, each, allowed);
      if (complaint !== null) wrong.push(`${path}:${each.line}: ${complaint}`);
    }
  }
  return wrong;
}

/**
 * Rings of files that load one another, each told once: `a.ts -> b.ts -> a.ts`. `import type` does not count: it is erased,
 * so nothing is loaded half made, and state and the things it holds may name each other's types.
 */
export function circles(sources: Sources): string[] {
  const imports = importsOf(sources);
  const found: string[] = [];
  const done = new Set<string>();
  const way: string[] = [];
  const visit = (path: string): void => {
    const at = way.indexOf(path);
    if (at !== -1) {
      found.push([...way.slice(at), path].join(" -> "));
      return;
    }
    if (done.has(path)) return;
    way.push(path);
    for (const { specifier, typeOnly } of imports.get(path) ?? []) {
      const target = specifier === null || typeOnly ? null : fileOf(path, specifier);
      if (target !== null && imports.has(target)) visit(target);
    }
    way.pop();
    done.add(path);
  };
  for (const path of imports.keys()) visit(path);
  return found;
}

/** Files of a layered folder that import, even as a type, from a higher part or from another part of their own layer. */
export function wrongInLayers(name: keyof typeof LAYERED, sources: Sources): string[] {
  const { folder, parts } = LAYERED[name];
  const partOf = (path: string): Part | undefined =>
    path.startsWith(folder) ? parts.find(({ files }) => files.test(path.slice(folder.length))) : undefined;
  const wrong: string[] = [];
  for (const [path, imports] of importsOf(sources)) {
    const own = partOf(path);
    if (own === undefined && path.startsWith(folder)) wrong.push(`${path}: no such part of the ${name}`);
    for (const { specifier, line } of imports) {
      const into = specifier === null ? undefined : partOf(fileOf(path, specifier) ?? "");
      if (own === undefined || into === undefined || into === own || into.layer < own.layer) continue;
      wrong.push(`${path}:${line}: ${own.part} may not import ${into.part} (${specifier})`);
    }
  }
  return wrong;
}

/** Imports the module that the user names with `quorate simulate --workload`. */
const LOADS_USER_MODULE = "packages/quorate/src/cli/simulate/workloads.ts";

function complain(path: string, folder: Folder, { specifier, typeOnly, names }: Import, allowed: Allowed): string | null {
  if (specifier === null && path === LOADS_USER_MODULE) return null;
  if (specifier === null) return "an import must name its module, a computed one can't be checked";
  if (specifier.startsWith(".")) return complainOfFile(path, folder, specifier, typeOnly);
  if (specifier.startsWith("node:")) {
    return RULES[folder].node === true ? null : `${folder} knows no platform, but imports ${specifier}`;
  }
  const packageName = folder.split("/")[0] ?? "";
  const entryFolder = ENTRY_FOLDERS.get(specifier);
  const isPure = names?.every((each) => PURE_FUNCTIONS.has(each)) === true;
  if (entryFolder !== undefined && packageName !== "raft")
    return complainOfFolder(folder, entryFolder, specifier, typeOnly || isPure);
  const name = specifier.split("/", specifier.startsWith("@") ? 2 : 1).join("/");
  if (!(allowed.dependencies[packageName] ?? []).includes(name) || name === "@quorate/raft") {
    return `${specifier} is no dependency of packages/${packageName}`;
  }
  return null;
}

function complainOfFile(path: string, folder: Folder, specifier: string, typeOnly: boolean): string | null {
  if (!specifier.endsWith(".js")) return `a relative import ends in .js, not ${specifier}`;
  const target = fileOf(path, specifier) ?? "";
  const into = folderOf(target);
  if (into === null || target.split("/")[1] !== path.split("/")[1]) {
    return `${specifier} leads out of the package: import it by its name`;
  }
  return complainOfFolder(folder, into, specifier, typeOnly);
}

function complainOfFolder(folder: Folder, into: Folder, specifier: string, typeOnly: boolean): string | null {
  const way = reachable(folder).get(into);
  if (way === undefined) return `${folder} may not import ${into} (${specifier})`;
  if (way === "types" && !typeOnly) return `${folder} may import only types from ${into}: import type (${specifier})`;
  return null;
}

/** The source file that a relative import reaches; null for the name of a package. */
function fileOf(path: string, specifier: string): string | null {
  if (!specifier.startsWith(".")) return null;
  return posix.join(posix.dirname(path), specifier).replace(/\.js$/, ".ts");
}
