/** Reads etcd's YAML or JSON config file. Its keys are the flags' names, apart from a few nested sections. */
import { isMap, LineCounter, parseAllDocuments } from "yaml";
import { shown } from "../parsing/values.js";
import { readTextFile } from "../sources/text-file.js";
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
  const text = await readTextFile("--config-file", path);
  const given = new GivenFlags();
  given.isFromFile = true;
  const set = (flag: Flag, value: unknown, key: string): void => {
    const origin = `${key} in ${path}`;
    const items: readonly unknown[] = Array.isArray(value) ? value : [value];
    if (!items.every((item) => typeof item === "string")) throw misconfigured(`${origin} must be a value or a list of values`);
    given.set(flag, inFlagSyntax(flag, items.join(",")), origin);
  };
  for (const [key, value] of entriesOf(parse(text, path, given.warnings), path)) {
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
  if (given.entries.length === 0) given.warnings.push(`${path} sets no options, so etcd's defaults apply`);
  return given;
}

/** etcd reads only the first YAML document. */
function parse(text: string, path: string, warnings: string[]): unknown {
  const lineCounter = new LineCounter();
  // The failsafe schema keeps every value a string, so that a token such as 007 is not turned into a number.
  const options = { schema: "failsafe", uniqueKeys: false, merge: true, lineCounter } as const;
  const [document, ...others] = parseAllDocuments(text, options);
  if (document === undefined) return null;
  if (others.some(({ contents }) => isMap(contents))) warnings.push(`${path} has options after a "---", which are ignored`);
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

/** The entries that have a value. Like etcd, this ignores the case of keys, and lets the lowercase spelling come last and win. */
function entriesOf(value: unknown, location: string): (readonly [string, unknown])[] {
  if (isUnset(value)) return [];
  if (!isMapping(value)) throw misconfigured(`${location} is not a mapping: write one option per line, such as "name: a"`);
  return [...value]
    .flatMap(([key, each]) => (isUnset(each) ? [] : [{ key: String(key), each }]))
    .sort((one, other) => Number(/[A-Z]/.test(other.key)) - Number(/[A-Z]/.test(one.key)))
    .map(({ key, each }) => [key.toLowerCase(), each]);
}

/** etcd reads YAML 1.1, which has more spellings of booleans, and takes durations in nanoseconds. */
function inFlagSyntax({ type }: Flag, text: string): string {
  if (type === "string") return text;
  if (type === "boolean") return text.replace(/^(yes|y|on)$/i, "true").replace(/^(no|n|off)$/i, "false");
  // Template engines print whole numbers as 1500.0 or 2e+09.
  const float = /^[+-]?[\d_]*[.e]/i.test(text) ? Number(text.replaceAll("_", "")) : Number.NaN;
  const number = Number.isInteger(float) ? String(BigInt(float)) : text;
  return type === "duration" && /^\d+$/.test(number) ? `${number}ns` : number;
}
