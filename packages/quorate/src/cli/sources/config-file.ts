/**
 * Reads the options of a command from a YAML or JSON file, whose keys are the options' long names. Errors give line numbers and
 * never quote values, because the file may contain the secret.
 */
import { nearestName } from "@quorate/raft/internal";
import { isAlias, isMap, isNode, isScalar, isSeq, LineCounter, parseAllDocuments } from "yaml";
import { usage } from "../failure.js";
import { shown } from "../parsing/values.js";
import type { Given, Setting } from "./layer.js";
import { readTextFile } from "./text-file.js";

const FORM = 'write one option per line, such as "name: a"';

export async function fromConfigFile(settings: ReadonlyMap<string, Setting>, path: string): Promise<readonly Given[]> {
  const source = await readTextFile("--config", path);
  const lineCounter = new LineCounter();
  const at = (offset = 0): string => `${path}, line ${lineCounter.linePos(offset).line}`;
  // The failsafe schema keeps every value a string, so that a token such as 007 or 1e3 is not turned into a number.
  const documents = parseAllDocuments(source, { schema: "failsafe", lineCounter });
  const [error] = documents.flatMap(({ errors, warnings }) => [...errors, ...warnings]);
  if (error?.code === "DUPLICATE_KEY") throw usage(`${at(error.pos[0])} repeats a key: remove one of the two`);
  if (error !== undefined)
    throw usage(
      `${at(error.pos[0])} is not valid YAML (${error.code.toLowerCase().replaceAll("_", " ")}): ${FORM}, and put quotes around a value that starts with punctuation`,
    );
  const [document, second] = documents.filter(({ contents }) => !isScalar(contents) || contents.value !== "");
  if (document === undefined) return [];
  if (second !== undefined) throw usage(`${at(second.range[0])} starts a second YAML document: remove the "---"`);
  const resolved = (node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);
  const { contents } = document;
  if (!isMap(contents)) throw usage(`${path} is not a YAML or JSON mapping: ${FORM}`);
  const names = [...settings.keys()].filter((name) => name !== "config");
  return contents.items.flatMap(({ key, value: written }) => {
    const name = isScalar(key) ? String(key.value) : "";
    const location = at(isNode(key) ? key.range[0] : 0);
    const setting = names.includes(name) ? settings.get(name) : undefined;
    if (setting === undefined) {
      const meant = nearestName(name, names);
      const remedy =
        meant === undefined ? "the keys are the options in quorate serve --help, without --" : `did you mean ${meant}?`;
      throw usage(`${location} has the unknown key ${shown(name.replace(/[:=\s].*/s, "…"))}: ${remedy}`);
    }
    const origin = `${name} in ${location}`;
    const value = resolved(written);
    if (value === undefined) throw usage(`${origin} is an alias without an anchor: put quotes around a value that starts with *`);
    if (
      isScalar(written) &&
      written.type === "PLAIN" &&
      lineCounter.linePos(written.range[0]).line < lineCounter.linePos(written.range[1] - 1).line
    )
      throw usage(`${origin} continues on the next line: remove that line's indentation, or put quotes around the value`);
    const text = isNull(value) ? "" : textOf(value, resolved);
    if (text === null) throw usage(`${origin} must be a single value, a list of values, or name: address pairs`);
    return [{ ...setting, text, origin }];
  });
}

/** The failsafe schema has no null, and would read it as the text "null". */
function isNull(node: unknown): boolean {
  return isScalar(node) && node.type === "PLAIN" && /^(~|null|Null|NULL)$/.test(String(node.value));
}

/** Writes a value as on the command line: a list as `a,b`, and a mapping as `a=1,b=2`. Returns null for anything deeper. */
function textOf(node: unknown, resolved: (node: unknown) => unknown): string | null {
  const scalarOf = (written: unknown): string | null => {
    const each = resolved(written);
    return isScalar(each) ? String(each.value).trim() : null;
  };
  if (isSeq(node)) return joined(node.items.map(scalarOf), ",");
  if (!isMap(node)) return scalarOf(node);
  return joined(
    node.items.map(({ key, value }) => joined([scalarOf(key), scalarOf(value)], "=")),
    ",",
  );
}

function joined(parts: readonly (string | null)[], separator: string): string | null {
  return parts.includes(null) ? null : parts.join(separator);
}
