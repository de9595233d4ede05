/** Reads etcd's YAML or JSON config file. Its keys are the flags' names, apart from a few nested sections. */
import { LineCounter, parseDocument } from "yaml";
import { shown } from "../parsing/values.js";
import { checkGarbled } from "../sources/garbled.js";
import { decodeTextFile } from "../sources/text-file.js";
import { type Flag, flagNamed, suggestion } from "./flags.js";
import { GivenFlags, misconfigured } from "./given.js";

const TLS_KEYS = [
  "cert-file",
  "key-file",
  "client-cert-file",
  "client-key-file",
  "client-cert-auth",
  "trusted-ca-file",
  "auto-tls",
];

/** The flag for each key of a section. Null marks a key that etcd has, but that has no flag. */
const SECTIONS: ReadonlyMap<string, ReadonlyMap<string, string | null>> = new Map([
  [
    "client-transport-security",
    new Map<string, string | null>([
      ...TLS_KEYS.map((key) => [key, key] as const),
      ["allowed-hostname", "client-cert-allowed-hostname"],
      ["allowed-cn", null],
      ["skip-client-san-verification", "peer-skip-client-san-verification"],
    ]),
  ],
  [
    "peer-transport-security",
    new Map([
      ...TLS_KEYS.map((key) => [key, `peer-${key}`] as const),
      ["allowed-hostname", "peer-cert-allowed-hostname"],
      ["allowed-cn", "peer-cert-allowed-cn"],
      ["skip-client-san-verification", "peer-skip-client-san-verification"],
    ]),
  ],
  [
    "socket-options",
    new Map([
      ["reuse-port", "socket-reuse-port"],
      ["reuse-address", "socket-reuse-address"],
    ]),
  ],
  [
    "discovery-config",
    new Map([
      ["discovery-token", "discovery-token"],
      ["endpoints", "discovery-endpoints"],
    ]),
  ],
]);

export async function readConfigFile(path: string): Promise<GivenFlags> {
  const file = await decodeTextFile("--config-file", path);
  const garbled: string[] = [];
  const given = new GivenFlags();
  given.isFromFile = true;
  const set = (flag: Flag, value: unknown, key: string): void => {
    const origin = `${key} in ${path}`;
    const items: readonly unknown[] = Array.isArray(value) ? value : [value];
    if (!items.every((item) => typeof item === "string")) throw misconfigured(`${origin} must be a value or a list of values`);
    if (items.some(file.isGarbled)) garbled.push(origin);
    given.set(flag, inFlagSyntax(flag, items.join(",")), origin);
  };
  for (const [key, value] of entriesOf(parse(file.text, path), path)) {
    const section = SECTIONS.get(key);
    const flag = flagNamed(key);
    if (flag !== undefined) set(flag, value, key);
    else if (section === undefined) {
      // etcd skips unknown keys, so existing files may have some. A misspelled section would silently disable TLS.
      const message = `${path} has the unknown key ${shown(key)}`;
      if (/secur|tls|cert|auth/i.test(key) || (isMapping(value) && TLS_KEYS.some((name) => value.has(name))))
        throw misconfigured(`${message}: TLS options belong in client-transport-security or peer-transport-security`);
      given.warnings.push(`${message}, which is ignored; ${suggestion(key, (meant) => meant)}`);
    } else {
      for (const [inner, innerValue] of entriesOf(value, `${key} in ${path}`)) {
        const innerFlag = flagNamed(section.get(inner) ?? "");
        if (innerFlag !== undefined) set(innerFlag, innerValue, `${key}.${inner}`);
        else if (key !== "discovery-config") {
          const known = [...section].flatMap(([name, target]) => (target === null ? [] : [name]));
          throw misconfigured(`${key}.${inner} in ${path} is not supported: the keys of this section are ${known.join(", ")}`);
        }
      }
    }
  }
  given.warnings.push(...checkGarbled(garbled, given.directory, misconfigured));
  if (given.entries.length === 0) given.warnings.push(`${path} sets no options, so etcd's defaults apply`);
  return given;
}

function parse(text: string, path: string): unknown {
  const lineCounter = new LineCounter();
  // The failsafe schema keeps every value a string, so that a token such as 007 is not turned into a number.
  const options = { schema: "failsafe", uniqueKeys: false, merge: true, lineCounter } as const;
  const document = parseDocument(text, options);
  const [error] = document.errors;
  if (error !== undefined)
    throw misconfigured(
      `${path}, line ${lineCounter.linePos(error.pos[0]).line} is not valid YAML (${error.code.toLowerCase().replaceAll("_", " ")}): write one option per line, such as "name: a", and indent with spaces`,
    );
  try {
    return document.toJS({ mapAsMap: true });
  } catch (cause) {
    throw misconfigured(`${path} is not valid YAML: ${(cause as Error).message}`);
  }
}

function isMapping(value: unknown): value is ReadonlyMap<unknown, unknown> {
  return value instanceof Map;
}

function isUnset(value: unknown): boolean {
  if (Array.isArray(value)) return value.length === 0;
  return value === null || value === undefined || (typeof value === "string" && /^(|~|null|Null|NULL)$/.test(value));
}

/** The entries that have a value. */
function entriesOf(value: unknown, location: string): (readonly [string, unknown])[] {
  if (isUnset(value)) return [];
  if (!isMapping(value)) throw misconfigured(`${location} is not a mapping: write one option per line, such as "name: a"`);
  return [...value].filter(([, each]) => !isUnset(each)).map(([key, each]) => [String(key), each]);
}

/** etcd reads YAML 1.1, which has more spellings of booleans, and takes durations in nanoseconds. */
function inFlagSyntax({ type }: Flag, text: string): string {
  if (type === "duration" && /^\d+$/.test(text)) return `${text}ns`;
  if (type === "boolean") return text.replace(/^(yes|y|on)$/i, "true").replace(/^(no|n|off)$/i, "false");
  // Template engines print large numbers like this.
  return type === "integer" && /^[\d.]+e\+?\d+$/i.test(text) ? String(Number(text)) : text;
}
