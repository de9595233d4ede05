/**
 * The API reference: a page for each entry point of the packages, made of the declarations that the compiler writes into `dist`. A declaration
 * that several entry points export stands on the first of their pages, and the others refer to it.
 */
import { posix } from "node:path";
import { parseAst } from "rolldown/parseAst";
import { readJson, readText } from "./house.js";

type Statement = ReturnType<typeof parseAst>["body"][number];

export interface EntryPoint {
  /** As a program imports it. */
  readonly specifier: string;
  readonly page: string;
  readonly source: string;
  readonly types: string;
}

const KINDS = ["Functions", "Classes", "Values", "Types"] as const;

export interface Declaration {
  readonly name: string;
  readonly kind: (typeof KINDS)[number];
  readonly file: string;
  /** Without the marks around it. */
  readonly comment: string;
  readonly code: string;
}

interface Module {
  /** By name. A type and a value may share one, and a function may have several signatures. */
  readonly own: Map<string, Declaration[]>;
  readonly exported: Set<string>;
  /** What a name here is elsewhere. */
  readonly elsewhere: Map<string, { readonly from: string; readonly name: string }>;
  /** `export * from` these. */
  readonly whole: string[];
}

export const ENTRY_POINTS: readonly EntryPoint[] = ["packages/raft", "packages/quorate"].flatMap((folder) => {
  const manifest = readJson(`${folder}/package.json`) as {
    readonly name: string;
    readonly exports: Readonly<Record<string, Readonly<Record<string, string>> | string>>;
  };
  return Object.entries(manifest.exports).flatMap(([door, target]) => {
    if (typeof target === "string") return [];
    const specifier = posix.join(manifest.name, door).replace(/\/$/, "");
    const page = `${specifier.replace("@quorate/", "").replaceAll("/", "-")}.md`;
    return {
      specifier,
      page,
      source: posix.join(folder, target["quorate-source"] ?? ""),
      types: posix.join(folder, target["types"] ?? ""),
    };
  });
});

// ---- What is declared ----

const modules = new Map<string, Module>();

function moduleAt(file: string): Module {
  const known = modules.get(file);
  if (known !== undefined) return known;
  const text = readText(file);
  const module: Module = { own: new Map(), exported: new Set(), elsewhere: new Map(), whole: [] };
  modules.set(file, module);
  let before = 0;
  for (const statement of parseAst(text, { lang: "dts" }, file).body) {
    const comment = /\/\*\*((?:(?!\*\/).)*)\*\/\s*$/s.exec(text.slice(before, statement.start))?.[1] ?? "";
    before = statement.end;
    readStatement(module, statement, file, (name, kind) => ({
      name,
      kind,
      file,
      comment: prose(comment),
      code: codeOf(text, statement),
    }));
  }
  return module;
}

function readStatement(
  module: Module,
  statement: Statement,
  file: string,
  declare: (name: string, kind: Declaration["kind"]) => Declaration,
): void {
  const target = (source: { readonly value: string }): string =>
    source.value.startsWith(".")
      ? posix.join(posix.dirname(file), source.value.replace(/\.js$/, ".d.ts"))
      : (ENTRY_POINTS.find(({ specifier }) => specifier === source.value)?.types ?? "");
  if (statement.type === "ImportDeclaration") {
    for (const each of statement.specifiers)
      if (each.type === "ImportSpecifier")
        module.elsewhere.set(each.local.name, { from: target(statement.source), name: nameOf(each.imported) });
    return;
  }
  if (statement.type === "ExportAllDeclaration") {
    module.whole.push(target(statement.source));
    return;
  }
  const isExported = statement.type === "ExportNamedDeclaration";
  if (isExported)
    for (const each of statement.specifiers) {
      const name = nameOf(each.exported);
      module.exported.add(name);
      if (statement.source !== null) module.elsewhere.set(name, { from: target(statement.source), name: nameOf(each.local) });
    }
  for (const [name, kind] of declaredBy(isExported ? statement.declaration : statement)) {
    if (isExported) module.exported.add(name);
    module.own.set(name, [...(module.own.get(name) ?? []), declare(name, kind)]);
  }
}

function nameOf(node: { readonly type: string } & ({ readonly name: string } | { readonly value: string })): string {
  return "name" in node ? node.name : node.value;
}

function declaredBy(statement: Statement | null): readonly (readonly [name: string, kind: Declaration["kind"]])[] {
  switch (statement?.type) {
    case "FunctionDeclaration":
    case "TSDeclareFunction":
      return [[statement.id?.name ?? "", "Functions"]];
    case "ClassDeclaration":
      return [[statement.id?.name ?? "", "Classes"]];
    case "VariableDeclaration":
      return statement.declarations.flatMap(({ id }) => (id.type === "Identifier" ? [[id.name, "Values"] as const] : []));
    case "TSInterfaceDeclaration":
    case "TSTypeAliasDeclaration":
      return [[statement.id.name, "Types"]];
    default:
      return [];
  }
}

/** Follows a name to where it is declared. */
export function find(file: string, name: string): readonly Declaration[] {
  if (file === "") return [];
  const { own, elsewhere, whole } = moduleAt(file);
  const there = elsewhere.get(name);
  if (there !== undefined) return find(there.from, there.name);
  return own.get(name) ?? whole.map((each) => find(each, name)).find((found) => found.length > 0) ?? [];
}

export function exportsOf(file: string): readonly string[] {
  const { exported, whole } = moduleAt(file);
  return [...exported, ...whole.flatMap(exportsOf)];
}

// ---- How it is printed ----

const MOST_COLUMNS = 100;

/** The declaration without what is private, with comments that fit on a page. */
function codeOf(text: string, statement: Statement): string {
  const declared = statement.type === "ExportNamedDeclaration" ? (statement.declaration ?? statement) : statement;
  let code = "";
  let from = declared.start;
  if (declared.type === "ClassDeclaration") {
    let before = declared.body.start + 1;
    for (const member of declared.body.body) {
      const isPrivate =
        ("accessibility" in member && member.accessibility === "private") ||
        ("key" in member && member.key.type === "PrivateIdentifier") ||
        text.slice(before, member.start).includes("@internal");
      if (isPrivate) {
        code += text.slice(from, before);
        from = member.end;
      }
      before = member.end;
    }
  }
  code += text.slice(from, declared.end);
  return code
    .replace(/^declare /, "")
    .replaceAll(", }", " }")
    .replaceAll(/^( {4})+/gm, (indent) => " ".repeat(indent.length / 2))
    .replaceAll(/^([ |]*)\/\*\*(.*?)\*\/ */gms, (_, indent: string, comment: string) =>
      memberComment(prose(comment), `${indent}// `),
    )
    .split("\n")
    .flatMap((line) => (declared.type === "TSTypeAliasDeclaration" ? brokenUnion(line) : brokenUp(line)))
    .join("\n");
}

/** The compiler writes unions with comments from the first column on, and all others on one line. */
function brokenUnion(line: string): readonly string[] {
  if (line.length > MOST_COLUMNS && /^type [^{]*$/.test(line))
    return line
      .replace("= ", "= | ")
      .split(/ (?=\| )/)
      .map((each, at) => (at === 0 ? each : `  ${each}`));
  return [
    line
      .replace(/^(?=\/\/)/, "  ")
      .replace(/^ ?(?:\| )?(?=")/, "  | ")
      .trimEnd(),
  ];
}

function prose(comment: string): string {
  return comment.replaceAll(/^[ \t]*\* ?/gm, "").trim();
}

/** Wraps the prose, and keeps the lines of each example as they are. */
function memberComment(text: string, start: string): string {
  return text
    .split(/\n*```(?:ts)?\n*/)
    .flatMap((part, index) => {
      if (index % 2 === 1) return part.split("\n").map((line) => `${start}  ${line}`.trimEnd());
      return part === "" ? [] : wrapped(part, start);
    })
    .join("\n");
}

/** Paragraphs and items of lists keep their beginnings. */
function wrapped(text: string, start: string): string {
  const lines: string[] = [];
  for (const paragraph of text.split(/\n(?=\s*(?:- |\n))/)) {
    let line = start.trimEnd();
    for (const word of paragraph.split(/\s+/)) {
      if (word !== "" && line.length + word.length >= MOST_COLUMNS) {
        lines.push(line);
        line = start.trimEnd();
      }
      if (word !== "") line += ` ${word}`;
    }
    lines.push(line);
  }
  return lines.join("\n");
}

/** A long signature gets a line for each parameter. */
function brokenUp(line: string): string {
  const [start = ""] = /^\s*(?:function )?[\w$]+(?:<.*?>)?\((?=.)/.exec(line) ?? [];
  if (line.length <= MOST_COLUMNS || start === "" || line.includes("//")) return line;
  const indent = /^\s*/.exec(line)?.[0] ?? "";
  const parameters = [""];
  let depth = 0;
  for (let at = start.length; at < line.length; at += 1) {
    const character = line.charAt(at);
    if (depth === 0 && character === ")")
      return `${start}\n${parameters.map((each) => `${indent}  ${each.trim()},\n`).join("")}${indent}${line.slice(at)}`;
    if ("([{<".includes(character)) depth += 1;
    if (")]}".includes(character) || (character === ">" && line.charAt(at - 1) !== "=")) depth -= 1;
    if (depth === 0 && character === ",") parameters.push("");
    else parameters[parameters.length - 1] += character;
  }
  return line;
}

/** The page of each declaration that is exported. What is deprecated has none. */
const PAGES: ReadonlyMap<Declaration, EntryPoint> = (() => {
  const pages = new Map<Declaration, EntryPoint>();
  for (const entry of ENTRY_POINTS)
    for (const name of exportsOf(entry.types))
      for (const declaration of find(entry.types, name))
        if (!pages.has(declaration) && !declaration.comment.startsWith("@deprecated")) pages.set(declaration, entry);
  return pages;
})();

/** What the types in a declaration are. Names from elsewhere, such as `Promise`, lead to nothing. */
function namedIn({ code, file }: Declaration): readonly Declaration[] {
  const types = code.replaceAll(/\/\/.*$|"[^"]*"/gm, "").match(/(?<![.\w])[A-Z]\w*/g) ?? [];
  return types.flatMap((name) => find(file, name).slice(0, 1));
}

/** Types that nobody exports, in the order in which they are named. */
function unexported(from: readonly Declaration[]): readonly Declaration[] {
  const found = new Set<Declaration>();
  const look = (declaration: Declaration): void => {
    for (const each of namedIn(declaration)) {
      if (each.kind !== "Types" || PAGES.has(each) || found.has(each)) continue;
      found.add(each);
      look(each);
    }
  };
  for (const each of from) look(each);
  return [...found];
}

export function apiPage(entry: EntryPoint): string {
  const names = exportsOf(entry.types).toSorted((a, b) => a.localeCompare(b, "en"));
  const exported = names.flatMap((name) => find(entry.types, name));
  const here = exported.filter((each) => PAGES.get(each) === entry);
  const hidden = unexported(here);
  const parts = [
    `# ${entry.specifier}`,
    introduction(entry),
    `\`npm run docs:api\` makes this page from the comments in [the source](../../${entry.source}).`,
    ...KINDS.flatMap((kind) =>
      section(
        kind,
        here.filter((each) => each.kind === kind),
      ),
    ),
    ...section("Not exported, and named above", hidden),
  ];
  const named = new Set([...exported, ...[...here, ...hidden].flatMap(namedIn)]);
  for (const other of ENTRY_POINTS) {
    const there = [...named].filter((each) => other !== entry && PAGES.get(each) === other);
    for (const [title, isExported] of [
      ["Also exported here", true],
      ["Named above", false],
    ] as const) {
      const links = there
        .filter((each) => exported.includes(each) === isExported)
        .map(({ name }) => `[\`${name}\`](${other.page}#${name.toLowerCase()})`);
      if (links.length > 0) parts.push(`${title}, and described in \`${other.specifier}\`: ${[...new Set(links)].join(", ")}`);
    }
  }
  return `${parts.join("\n\n")}\n`;
}

/** The comment at the head of the entry point, without its name. */
function introduction({ source }: EntryPoint): string {
  const comment = prose(/\/\*\*(.*?)\*\//s.exec(readText(source))?.[1] ?? "");
  return linked(comment.replace(/^\S+: (\w)/, (_, letter: string) => letter.toUpperCase()));
}

function section(title: string, declarations: readonly Declaration[]): readonly string[] {
  const names = [...new Set(declarations.map(({ name }) => name))];
  const parts = names.flatMap((name) => {
    const each = declarations.filter((declaration) => declaration.name === name);
    return [
      `### ${name}`,
      ...each.flatMap(({ comment }) => (comment === "" ? [] : [linked(comment)])),
      `\`\`\`ts\n${each.map(({ code }) => code).join("\n")}\n\`\`\``,
    ];
  });
  return parts.length === 0 ? [] : [`## ${title}`, ...parts];
}

/** Comments name pages of the docs by their path. */
function linked(comment: string): string {
  return comment.replaceAll(/(?<!\]\()\bdocs\/([\w/-]+\.md)/g, "[$1](../$1)");
}

/** Each page by its path, and the list of them. */
export function apiPages(): ReadonlyMap<string, string> {
  const rows = ENTRY_POINTS.map((entry) => {
    const [first = ""] = introduction(entry).split(/(?<=\.)\s|\n\n/);
    return `| [\`${entry.specifier}\`](${entry.page}) | ${first.replaceAll("\n", " ")} |`;
  });
  const list = [
    "# API reference",
    "Each entry point of the two packages has a page.",
    ["| import from | |", "|---|---|", ...rows].join("\n"),
  ];
  return new Map([
    ["README.md", `${list.join("\n\n")}\n`],
    ...ENTRY_POINTS.map((entry) => [entry.page, apiPage(entry)] as const),
  ]);
}

/** Exported without a word on what it is. */
export function undocumented(): readonly string[] {
  const said = new Set([...PAGES.keys()].flatMap(({ comment, file, name }) => (comment === "" ? [] : [`${name} (${file})`])));
  return [...PAGES.keys()].map(({ file, name }) => `${name} (${file})`).filter((each) => !said.has(each));
}
