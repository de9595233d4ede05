// Generates mutants with Stryker's instrumenter, which compiles all of them into the source, each behind a switch.
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { tool } from "../../tools/user-project.mjs";

/**
 * @typedef {{ id: number, file: string, line: number, column: number, original: string, replacement: string }} Mutant
 *
 * The parts of Babel's and Stryker's interfaces that we use. Both are installed on first use, so their types are not available.
 * @typedef {{ line: number, column: number }} Position
 * @typedef {{ start: Position, end: Position }} Range
 * @typedef {{ type: string, loc?: Range, name?: string, callee?: Node, expression?: Node, consequent?: Node }} Node
 * @typedef {{ node: Node, findParent(test: (parent: Path) => boolean): Path | null }} Path
 * @typedef {{ id: string, location: Range, replacement: string, status?: string }} Generated
 * @typedef {{ instrument(files: object[], options: object): Promise<{ files: [{ content: string }], mutants: Generated[] }> }} Instrumenter
 */

/** @param {Node | undefined} node */
const isAssertion = (node) => node?.expression?.callee?.name === "invariant";

/** @param {Node} node */
const isMessage = ({ type, callee }) =>
  type === "TemplateLiteral" || (type === "NewExpression" && callee?.name?.endsWith("Error"));

/** A switch comes too late for code that runs while its module loads. @param {Path} path */
const runsOnLoad = (path) => path.findParent(({ node }) => /Function|Method|ClassBody/.test(node.type)) === null;

/** Babel counts lines from 1, and Stryker from 0. @param {Range} range @param {number} firstLine */
const keyOf = ({ start, end }, firstLine) => [start.line - firstLine, start.column, end.line - firstLine, end.column].join();

/** @param {string} text */
const oneLine = (text) => text.replaceAll(/\s+/g, " ");

/** @param {string} source @param {Range} range */
function textAt(source, { start, end }) {
  const lines = source.split("\n");
  return [...lines.slice(start.line, end.line), lines[end.line]?.slice(0, end.column)].join("\n").slice(start.column);
}

/**
 * Returns the mutants of the files, and each file's source with a call of the global `isMutantActive(id)` for every mutant.
 * @param {readonly string[]} files
 */
export async function instrument(files) {
  /** @type {unknown} */
  const loaded = await import(pathToFileURL(tool("@stryker-mutator/instrumenter", "10.3.0", "dist/src/index.js")).href);
  const stryker = /** @type {{ Instrumenter: new (logger: object) => Instrumenter }} */ (loaded);
  const instrumenter = new stryker.Instrumenter({ debug() {}, info() {}, warn: console.warn, isDebugEnabled: () => false });
  /** @type {Mutant[]} */
  const mutants = [];
  /** @type {Record<string, string>} */
  const sources = {};
  let firstId = 0;
  for (const file of files) {
    const content = readFileSync(file, "utf8");
    const onLoad = new Set();
    /** @param {Path} path */
    const shouldIgnore = (path) => {
      const { node } = path;
      if (node.loc && runsOnLoad(path)) onLoad.add(keyOf(node.loc, 1));
      return isMessage(node) || isAssertion(node) || isAssertion(node.consequent) ? "a message or an assertion" : undefined;
    };
    const options = { plugins: null, excludedMutations: ["StringLiteral"], ignorers: [{ shouldIgnore }], noHeader: true };
    const result = await instrumenter.instrument([{ name: file, content, mutate: true }], options);
    for (const { id, location, replacement, status } of result.mutants) {
      if (status === "Ignored" || onLoad.has(keyOf(location, 0))) continue;
      const edit = { original: oneLine(textAt(content, location)), replacement: oneLine(replacement) };
      mutants.push({ id: firstId + Number(id), file, line: location.start.line + 1, column: location.start.column + 1, ...edit });
    }
    // Our switch also records the coverage, so Stryker's slower counters are dropped.
    sources[file] = result.files[0].content
      .replaceAll(/stryMutAct_9fa48\("(\d+)"\)/g, (_, id) => `isMutantActive(${firstId + Number(id)})`)
      .replaceAll(/stryCov_9fa48\("[^)]*\)/g, "0");
    firstId += result.mutants.length;
  }
  return { mutants, sources };
}
