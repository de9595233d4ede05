/** Reads the calls of the API reference, which is generated from the types, and describes the values that each parameter takes. */
import { readFileSync } from "node:fs";
import { parseAst } from "rolldown/parseAst";

/** A node of the syntax tree. Which of these fields it has depends on its type. */
interface Syntax {
  readonly type: string;
  readonly name: string;
  readonly id: Syntax;
  readonly key: Syntax;
  readonly optional?: boolean;
  readonly operator?: string;
  readonly params?: Syntax[];
  readonly value?: Syntax;
  readonly body?: { readonly body: Syntax[] };
  readonly members?: Syntax[];
  readonly extends: Syntax[];
  readonly types?: Syntax[];
  readonly typeAnnotation?: Syntax;
  readonly typeName?: Syntax;
  readonly expression: Syntax;
  readonly typeArguments?: Syntax;
  readonly literal?: { readonly value: unknown };
}

export type Kind = "any" | "absent" | "string" | "number" | "boolean" | "function" | "list" | "options" | "other";

export interface Shape {
  readonly kinds: ReadonlySet<Kind>;
  /** The properties, if the value can be an options object. They are resolved on demand, because types can be recursive. */
  readonly fields: ReadonlyMap<string, () => Shape>;
}

export interface Parameter {
  readonly name: string;
  readonly isOptional: boolean;
  readonly shape: Shape;
}

export interface Call {
  /** The page for a function, and otherwise the page and the type, such as "quorate Store". */
  readonly owner: string;
  readonly name: string;
  readonly overloads: readonly (readonly Parameter[])[];
}

const KEYWORDS: Record<string, Kind> = {
  TSUnknownKeyword: "any",
  TSAnyKeyword: "any",
  TSUndefinedKeyword: "absent",
  TSStringKeyword: "string",
  TSNumberKeyword: "number",
  TSBooleanKeyword: "boolean",
  TSFunctionType: "function",
  TSArrayType: "list",
  TSTupleType: "list",
};
const INTERNAL_FIELD = /^ *\/\/ @internal.*\n(?: *\/\/.*\n)* *readonly \w+\??: (?:\{[^}]*\}|[^;\n]*);\n/gm;
/** These parameters take objects that the library has returned, which are not options. */
const INSTANCES = new Set(["node", "host", "target", "from", "to", "result"]);
const PAGES = ["raft", "quorate", "raft-testing", "quorate-testing", "raft-check", "raft-sim", "raft-runtime", "raft-core"];
const DECLARATIONS = new Map(PAGES.map((page) => [page, declarationsIn(page)]));

function declarationsIn(page: string): Syntax[] {
  const text = readFileSync(new URL(`../../../../docs/api/${page}.md`, import.meta.url), "utf8");
  // The last block of a section is its declaration, and the others are examples.
  const blocks = text.split(/^### /m).map((section) => [...section.matchAll(/^```ts\n(.*?)^```/gms)].at(-1)?.[1] ?? "");
  return blocks
    .slice(1)
    .flatMap((code) => parseAst(code.replaceAll(INTERNAL_FIELD, ""), { lang: "dts" }).body as unknown as Syntax[]);
}

export function callsOf(page: string): Call[] {
  const calls = new Map<string, Call & { overloads: Parameter[][] }>();
  const add = (owner: string, name: string, parameters: Syntax[]): void => {
    const call = calls.get(`${owner}.${name}`) ?? { owner, name, overloads: [] };
    calls.set(`${owner}.${name}`, call);
    call.overloads.push(parameters.filter(({ type }) => type !== "RestElement").map((each) => parameterOf(page, each)));
  };
  for (const declaration of DECLARATIONS.get(page) ?? []) {
    const { type, id, params = [], body, typeAnnotation: alias } = declaration;
    if (type === "TSDeclareFunction") add(page, id.name, params);
    for (const { key, value, params: own = value?.params } of body?.body ??
      (alias?.types ?? [alias]).flatMap((part) => part?.members ?? []))
      if (own !== undefined && key !== undefined && key.name !== "constructor") add(`${page} ${id.name}`, key.name, own);
  }
  return [...calls.values()].filter(({ overloads }) => overloads.some(({ length }) => length > 0));
}

function parameterOf(page: string, { name = "options", optional, typeAnnotation }: Partial<Syntax>): Parameter {
  const shape = shapeOf(page, typeAnnotation?.typeAnnotation);
  return { name, isOptional: optional === true, shape: INSTANCES.has(name) ? { ...shape, fields: new Map() } : shape };
}

const only = (kind: Kind): Shape => ({ kinds: new Set([kind]), fields: new Map() });

function merged(shapes: readonly Shape[]): Shape {
  return {
    kinds: new Set(shapes.flatMap(({ kinds }) => [...kinds])),
    fields: new Map(shapes.flatMap(({ fields }) => [...fields])),
  };
}

function shapeOf(page: string, type: Syntax | undefined): Shape {
  switch (type?.type) {
    case "TSUnionType":
      return merged((type.types ?? []).map((each) => shapeOf(page, each)));
    case "TSIntersectionType": {
      const parts: Shape[] = (type.types ?? []).map((each) => shapeOf(page, each));
      const known = parts.filter(({ kinds }) => !kinds.has("any"));
      return merged(known.length > 0 ? known : parts);
    }
    case "TSTypeOperator":
    case "TSParenthesizedType":
      return type.operator === "keyof" ? only("other") : shapeOf(page, type.typeAnnotation);
    case "TSTypeLiteral":
      return shapeOfMembers(page, type.members ?? []);
    case "TSTypeReference":
    case "TSInterfaceHeritage":
      return shapeOfName(page, (type.typeName ?? type.expression).name, type.typeArguments?.params ?? []);
    case "TSIndexedAccessType":
    case "TSConditionalType":
    case undefined:
      return only("any");
    default:
      return only(KEYWORDS[type?.type ?? ""] ?? "other");
  }
}

/** An object with methods is an instance, such as a node or a codec, which may have further properties. */
function shapeOfMembers(page: string, members: Syntax[]): Shape {
  if (members.some(({ type }) => type === "TSCallSignatureDeclaration")) return only("function");
  if (members.some(({ type }) => type !== "TSPropertySignature")) return only("other");
  const fields = members.map(
    ({ key, typeAnnotation }) => [key.name, () => shapeOf(page, typeAnnotation?.typeAnnotation)] as const,
  );
  return { kinds: new Set(["options"]), fields: new Map(fields) };
}

function shapeOfName(page: string, name: string, [first, keys]: Syntax[]): Shape {
  if (name === "Partial" || name === "Readonly") return shapeOf(page, first);
  if (name === "Pick" || name === "Omit") {
    const { kinds, fields } = shapeOf(page, first);
    const named = new Set((keys?.types ?? [keys]).map((key) => key?.literal?.value));
    return { kinds, fields: new Map([...fields].filter(([key]) => named.has(key) === (name === "Pick"))) };
  }
  if (["Uint8Array", "Date", "AbortSignal", "AsyncIterable", "Record"].includes(name)) return only("other");
  for (const each of [page, ...PAGES]) {
    const found = DECLARATIONS.get(each)?.find(({ id }) => id?.name === name);
    if (found?.type === "TSTypeAliasDeclaration") return shapeOf(each, found.typeAnnotation);
    if (found?.type === "ClassDeclaration") return only("other");
    if (found?.type !== "TSInterfaceDeclaration") continue;
    const own = shapeOfMembers(each, found.body?.body ?? []);
    return own.kinds.has("options") ? merged([...found.extends.map((base) => shapeOf(each, base)), own]) : own;
  }
  // A type parameter.
  return only("any");
}
