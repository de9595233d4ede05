/** Generates the API reference from the declarations that the compiler writes into `dist`. api-contents.ts says what it contains. */
import { posix } from "node:path";
import { parseAst } from "rolldown/parseAst";
import { CONTENTS, ESSENTIALS, EVERYDAY } from "./api-contents.js";
import { readJson, readText } from "./layout.js";

type Statement = ReturnType<typeof parseAst>["body"][number];

export interface EntryPoint {
  /** As a program imports it. */
  readonly specifier: string;
  readonly page: string;
  readonly source: string;
  readonly types: string;
}

export interface Declaration {
  readonly name: string;
  readonly kind: "Functions" | "Classes" | "Values" | "Types";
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
  return Object.entries(manifest.exports).flatMap(([subpath, target]) => {
    if (typeof target === "string") return [];
    const specifier = posix.join(manifest.name, subpath).replace(/\/$/, "");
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

/** An interface that extends `ValuesOf<typeof TABLE>` is shown with one optional property for each row of that option table. */
function withRowsAsProperties(text: string): string {
  return text.replace(/ extends ValuesOf<typeof (\w+)> \{(.*?)\n\}/s, (_, table: string, own: string) => {
    const rows = new RegExp(`const ${table}: \\{(.*?)\\n\\};`, "s").exec(text)?.[1] ?? "";
    const properties = rows.replaceAll(
      /(\s*\/\*\*.*?\*\/\s*)(\w+): Option<(.*?)>;/gs,
      (_row, comment: string, name: string, type: string) =>
        own.includes(`readonly ${name}:`) ? "" : `${comment}readonly ${name}?: ${type};`,
    );
    return ` {${own}${properties}\n}`;
  });
}

function moduleAt(file: string): Module {
  const known = modules.get(file);
  if (known !== undefined) return known;
  const text = withRowsAsProperties(readText(file));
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

const MAX_COLUMNS = 100;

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
  return (
    code
      .replace(/^declare /, "")
      .replaceAll(", }", " }")
      .replaceAll(/^( {4})+/gm, (indent) => " ".repeat(indent.length / 2))
      // A comment such as `---- Status ----` starts a section of a class.
      .replaceAll(/^ *\/\*\* (---- .* ----) \*\/$/gm, "\n  // $1\n")
      .replaceAll(/^([ |]*)\/\*\*(.*?)\*\/ */gms, (_, indent: string, comment: string) =>
        memberComment(prose(comment), `${indent}// `),
      )
      .split("\n")
      .flatMap((line) => (declared.type === "TSTypeAliasDeclaration" ? brokenUnion(line) : brokenUp(line)))
      .join("\n")
  );
}

/** The compiler writes unions with comments from the first column on, and all others on one line. */
function brokenUnion(line: string): readonly string[] {
  if (line.length > MAX_COLUMNS && /^type [^{]*$/.test(line))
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
      if (word !== "" && line.length + word.length >= MAX_COLUMNS) {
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
  if (line.length <= MAX_COLUMNS || start === "" || line.includes("//")) return line;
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

// ---- What is on which page ----

const PUBLIC = Object.keys(CONTENTS).flatMap((specifier) => ENTRY_POINTS.filter((entry) => entry.specifier === specifier));

function isHidden({ comment }: Declaration): boolean {
  return /^@internal\b/m.test(comment);
}

function exportedBy(entry: EntryPoint): readonly Declaration[] {
  return exportsOf(entry.types).flatMap((name) => find(entry.types, name));
}

function isExportedBy(entry: EntryPoint, declaration: Declaration): boolean {
  return exportsOf(entry.types).includes(declaration.name) && find(entry.types, declaration.name).includes(declaration);
}

/** The types that a declaration uses. Built-in names, such as `Promise`, lead to nothing. */
function namedIn({ code, file }: Declaration): readonly Declaration[] {
  const types = code.replaceAll(/\/\/.*$|"[^"]*"/gm, "").match(/(?<![.\w])[A-Z]\w*/g) ?? [];
  return types.flatMap((name) => find(file, name).slice(0, 1));
}

function listedIn(entry: EntryPoint, names: readonly string[]): readonly Declaration[] {
  return names.flatMap((name) => {
    const found = find(entry.types, name);
    if (found.length === 0) throw new Error(`api-contents.ts lists ${name}, which ${entry.specifier} does not export`);
    return found;
  });
}

interface Location {
  readonly entry: EntryPoint;
  readonly task: string;
}

/** In the order of the reference. A type follows the first declaration that uses it, on the page of the entry point that owns it. */
const LOCATIONS: ReadonlyMap<Declaration, Location> = (() => {
  const tasks = PUBLIC.flatMap((entry) =>
    Object.entries(CONTENTS[entry.specifier] ?? {}).map(([task, names]) => ({ entry, task, listed: listedIn(entry, names) })),
  );
  const isListed = new Set(tasks.flatMap(({ listed }) => listed));
  const exported = new Set(ENTRY_POINTS.flatMap(exportedBy));
  const locations = new Map<Declaration, Location>();
  const add = (declaration: Declaration, location: Location, isOwn: (used: Declaration) => boolean): void => {
    locations.set(declaration, location);
    for (const used of namedIn(declaration)) {
      const isShown = exported.has(used) ? isOwn(used) : used.kind === "Types";
      if (isShown && !locations.has(used) && !isListed.has(used) && !isHidden(used)) add(used, location, isOwn);
    }
  };
  // The library comes first, so that the types which `quorate` re-exports stay on its page.
  const isLibrary = ({ entry }: Location): number => Number(entry.specifier === "@quorate/raft");
  for (const { listed, ...location } of tasks.toSorted((a, b) => isLibrary(b) - isLibrary(a))) {
    const own = new Set(exportedBy(location.entry));
    for (const declaration of listed) add(declaration, location, (used) => own.has(used));
  }
  // A type that the page of its own entry point does not need goes where it is used.
  for (const [declaration, location] of locations) add(declaration, location, () => true);
  return locations;
})();

export function apiPage(entry: EntryPoint): string {
  const here = [...LOCATIONS].filter(([, location]) => location.entry === entry);
  const tasks = Object.entries(CONTENTS[entry.specifier] ?? {});
  const link = (name: string, page = ""): string => `[\`${name}\`](${page}#${name.toLowerCase()})`;
  const parts = [
    `# ${entry.specifier}`,
    introduction(entry),
    [
      "| To | Use |",
      "|---|---|",
      ...tasks.map(([task, names]) => `| ${task} | ${names.map((name) => link(name)).join(", ")} |`),
    ].join("\n"),
    `\`npm run docs:api\` generates this page from the comments in [the source](../../${entry.source}).`,
    ...tasks.flatMap(([task]) =>
      section(
        entry,
        task,
        here.flatMap(([declaration, location]) => (location.task === task ? [declaration] : [])),
      ),
    ),
  ];
  const used = new Set(here.flatMap(([declaration]) => namedIn(declaration)));
  for (const other of PUBLIC.filter((each) => each !== entry)) {
    const links = [...used]
      .filter((each) => LOCATIONS.get(each)?.entry === other && isExportedBy(other, each))
      .map(({ name }) => link(name, other.page));
    if (links.length > 0) parts.push(`Types from \`${other.specifier}\`: ${links.join(", ")}`);
  }
  return `${parts.join("\n\n")}\n`;
}

/** The comment at the head of the entry point, without its name. */
function introduction({ source }: EntryPoint): string {
  const comment = prose(/\/\*\*(.*?)\*\//s.exec(readText(source))?.[1] ?? "");
  return linked(comment.replace(/^\S+: (\w)/, (_, letter: string) => letter.toUpperCase()));
}

function section(entry: EntryPoint, title: string, declarations: readonly Declaration[]): readonly string[] {
  const names = [...new Set(declarations.map(({ name }) => name))];
  const parts = names.flatMap((name) => {
    const each = declarations.filter((declaration) => declaration.name === name);
    const isExported = each.some((declaration) => isExportedBy(entry, declaration));
    return [
      isExported ? `### ${name}` : `The helper type \`${name}\` is not exported.`,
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

/** Links to an entry such as `connect`, or to the entry that declares a member such as `Store.get`. Throws if there is none. */
export function linkTo(specifier: string, path: string): string {
  const [name = "", member] = path.split(".");
  const [declaration, location] =
    [...LOCATIONS].find(([each, { entry }]) => each.name === name && entry.specifier === specifier) ?? [];
  const hasMember = member === undefined || new RegExp(`^ {2}(readonly )?${member}[(<:?]`, "m").test(declaration?.code ?? "");
  if (location === undefined || !hasMember)
    throw new Error(`api-contents.ts lists ${path}, which is not on the page of ${specifier}`);
  return `[\`${path}\`](${location.entry.page}#${name.toLowerCase()})`;
}

/** Each page by its path, and the list of them. */
export function apiPages(): ReadonlyMap<string, string> {
  const rows = PUBLIC.map((entry) => {
    const [first = ""] = introduction(entry).split(/(?<=\.)\s|\n\n/);
    return `| [\`${entry.specifier}\`](${entry.page}) | ${first.replaceAll("\n", " ")} |`;
  });
  const list = [
    "# API reference",
    "These are the entries that most programs need. The pages under [All modules](#all-modules) have the rest.",
    ...ESSENTIALS.flatMap(({ task, from, entries }) => [
      `## ${task}`,
      `From \`${from}\`:`,
      Object.entries(entries)
        .map(([path, summary]) => `- ${linkTo(from, path)}: ${summary}`)
        .join("\n"),
    ]),
    "## All modules",
    ["| Import from | Contents |", "|---|---|", ...rows].join("\n"),
    "The packages export further names, which can change in any release. [Stability](../reference/stability.md) says what a release may change.",
  ];
  return new Map([["README.md", `${list.join("\n\n")}\n`], ...PUBLIC.map((entry) => [entry.page, apiPage(entry)] as const)]);
}

function named(declarations: readonly Declaration[]): readonly string[] {
  return [...new Set(declarations.map(({ file, name }) => `${name} (${file})`))];
}

/** Exports that are neither in the reference nor marked as internal. */
export function unclassified(): readonly string[] {
  const exported = ENTRY_POINTS.filter(({ specifier }) => !specifier.startsWith("@quorate/raft/internal")).flatMap(exportedBy);
  const classified = new Set(named(exported.filter((each) => LOCATIONS.has(each) || isHidden(each))));
  return named(exported).filter((each) => !classified.has(each));
}

/** The values of an entry point that are not on its page. */
export function internalValuesOf(specifier: string): readonly string[] {
  const values = PUBLIC.filter((entry) => entry.specifier === specifier)
    .flatMap(exportedBy)
    .filter(({ kind }) => kind !== "Types");
  return named(values.filter((each) => !LOCATIONS.has(each)));
}

/** The names that each page shows, although its entry point does not export them. */
export function unexported(): Readonly<Record<string, readonly string[]>> {
  const names: Record<string, string[]> = {};
  for (const [declaration, { entry }] of LOCATIONS)
    if (!isExportedBy(entry, declaration)) names[entry.specifier] = [...(names[entry.specifier] ?? []), declaration.name].sort();
  return names;
}

/** Public exports without a doc comment. */
export function undocumented(): readonly string[] {
  const exported = PUBLIC.flatMap(exportedBy).filter((each) => LOCATIONS.has(each));
  const documented = new Set(named(exported.filter(({ comment }) => comment !== "")));
  return named(exported).filter((each) => !documented.has(each));
}

export function withoutExample(): readonly string[] {
  return PUBLIC.flatMap((entry) =>
    (EVERYDAY[entry.specifier] ?? []).filter((name) => !find(entry.types, name).some(({ comment }) => comment.includes("```ts"))),
  );
}
