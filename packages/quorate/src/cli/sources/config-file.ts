/**
 * Reads the options of a command from a YAML or JSON file, whose keys are the options' long names. Errors give line numbers and
 * never quote values, because the file may contain the secret.
 */
import { isMap, isNode, isScalar, isSeq, LineCounter, parseDocument } from "yaml";
import { usage } from "../failure.js";
import { shown } from "../parsing/values.js";
import { closest, type Given, isUnset, type Setting } from "./layer.js";
import { decodeTextFile } from "./text-file.js";

const FORM = 'write one option per line, such as "name: a"';

export async function fromConfigFile(settings: ReadonlyMap<string, Setting>, path: string): Promise<readonly Given[]> {
  const file = await decodeTextFile("--config", path);
  const lineCounter = new LineCounter();
  const at = (offset = 0): string => `${path}, line ${lineCounter.linePos(offset).line}`;
  // The failsafe schema keeps every value a string, so that a token such as 007 or 1e3 is not turned into a number.
  const { contents, errors, warnings } = parseDocument(file.text, { schema: "failsafe", lineCounter });
  const [error] = [...errors, ...warnings];
  if (error?.code === "DUPLICATE_KEY") throw usage(`${at(error.pos[0])} repeats a key: remove one of the two`);
  if (error !== undefined)
    throw usage(
      `${at(error.pos[0])} is not valid YAML (${error.code.toLowerCase().replaceAll("_", " ")}): ${FORM}, and put quotes around a value that starts with punctuation`,
    );
  if (contents === null || (isScalar(contents) && contents.value === "")) return [];
  if (!isMap(contents)) throw usage(`${path} is not a YAML or JSON mapping: ${FORM}`);
  const names = [...settings.keys()].filter((name) => name !== "config");
  return contents.items.flatMap(({ key, value }) => {
    const name = isScalar(key) ? String(key.value) : "";
    const location = at(isNode(key) ? key.range[0] : 0);
    const setting = names.includes(name) ? settings.get(name) : undefined;
    if (setting === undefined) {
      const meant = closest(name, names);
      const remedy =
        meant === undefined ? "the keys are the options in quorate serve --help, without --" : `did you mean ${meant}?`;
      throw usage(`${location} has the unknown key ${shown(name.replace(/[:=\s].*/s, "…"))}: ${remedy}`);
    }
    const origin = `${name} in ${location}`;
    if (
      isScalar(value) &&
      value.type === "PLAIN" &&
      lineCounter.linePos(value.range[0]).line < lineCounter.linePos(value.range[1] - 1).line
    )
      throw usage(`${origin} continues on the next line: remove that line's indentation, or put quotes around the value`);
    const text = isNull(value) ? "" : textOf(value);
    if (text === null) throw usage(`${origin} must be a single value, a list of values, or name: address pairs`);
    return isUnset(name, text) ? [] : [{ ...setting, text, origin, isGarbled: file.isGarbled(text) }];
  });
}

/** The failsafe schema has no null, and would read it as the text "null". */
function isNull(node: unknown): boolean {
  return isScalar(node) && node.type === "PLAIN" && /^(~|null|Null|NULL)$/.test(String(node.value));
}

/** Writes a value as on the command line: a list as `a,b`, and a mapping as `a=1,b=2`. Returns null for anything deeper. */
function textOf(node: unknown): string | null {
  if (isSeq(node)) return joined(node.items.map(scalarOf), ",");
  if (!isMap(node)) return scalarOf(node);
  return joined(
    node.items.map(({ key, value }) => joined([scalarOf(key), scalarOf(value)], "=")),
    ",",
  );
}

function scalarOf(node: unknown): string | null {
  return isScalar(node) ? String(node.value).trim() : null;
}

function joined(parts: readonly (string | null)[], separator: string): string | null {
  return parts.includes(null) ? null : parts.join(separator);
}
