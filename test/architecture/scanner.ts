/** Lists the syntax nodes and the imports of a TypeScript source, using the parser that rolldown ships. */
import { parseAst } from "rolldown/parseAst";
import type { ESTree } from "rolldown/utils";

export interface Visit {
  readonly node: ESTree.Node;
  /** The property of the parent that holds the node, such as `callee`. */
  readonly field: string;
  readonly parent: ESTree.Node | null;
}

export interface Import {
  /** Null if a dynamic import computes it. */
  readonly specifier: string | null;
  /** True for `import type` and `export type`, which the compiler erases. An inline `{ type A }` still loads the module. */
  readonly typeOnly: boolean;
  /** The names in `import { a, b } from`. Undefined for every other form. */
  readonly names?: readonly string[] | undefined;
  readonly line: number;
}

/** Every node, parents first. Throws on a syntax error. */
export function nodesOf(source: string): Visit[] {
  const visits: Visit[] = [];
  const walk = (value: unknown, field: string, parent: ESTree.Node | null): void => {
    if (Array.isArray(value)) for (const each of value) walk(each, field, parent);
    if (typeof value !== "object" || value === null || !("type" in value)) return;
    const node = value as ESTree.Node;
    visits.push({ node, field, parent });
    for (const key in node) walk(node[key as keyof typeof node], key, node);
  };
  walk(parseAst(source, { lang: "ts", sourceType: "module" }), "", null);
  return visits;
}

export function lineOf(source: string, node: ESTree.Node): number {
  return source.slice(0, node.start).split("\n").length;
}

/** The value of a string literal, or null for any other node. */
export function stringOf(node: ESTree.Node | undefined): string | null {
  return node?.type === "Literal" && typeof node.value === "string" ? node.value : null;
}

/** Static and dynamic imports, re-exports, and `import("…")` in types. */
export function findImports(source: string): Import[] {
  return nodesOf(source).flatMap(({ node }) => {
    if (!("source" in node) || node.source === null) return [];
    const typeOnly = ("importKind" in node && node.importKind === "type") || ("exportKind" in node && node.exportKind === "type");
    return { specifier: stringOf(node.source), typeOnly, names: namesOf(node), line: lineOf(source, node) };
  });
}

function namesOf(node: ESTree.Node): string[] | undefined {
  if (node.type !== "ImportDeclaration" || node.specifiers[0]?.type !== "ImportSpecifier") return undefined;
  return node.specifiers.map((each) => ("imported" in each && "name" in each.imported ? each.imported.name : ""));
}
