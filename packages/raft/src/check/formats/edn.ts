/**
 * Reads EDN (the extensible data notation of Clojure), as far as histories need it. Everything becomes plain data:
 *
 * - nil, booleans and strings stay as they are. So do numbers, except integers that JavaScript can't represent exactly, ratios
 *   and big decimals (1/3, 1.5M): these become their text.
 * - Keywords, symbols and characters become strings, keywords without the colon.
 * - Vectors and lists become arrays. Sets become arrays in an order that depends only on their content.
 * - Maps become objects. A key that is not a string becomes its text.
 * - Tags are dropped, so a record is a map. Comments and discarded forms are ignored.
 */

import { HistoryError } from "../history.js";
import { canonicalText } from "../values.js";
import { DEEPEST } from "./pairing.js";

/** A form, and the line where it begins. */
export interface EdnForm {
  readonly value: unknown;
  readonly line: number;
}

/** Yields the top-level forms of a text. If the text is a single vector or list, yields its elements instead. */
export function* readEdnForms(text: string): Generator<EdnForm> {
  const reader = new EdnReader(text);
  if (reader.peek() !== "[" && reader.peek() !== "(") {
    yield* reader.formsUntil(null);
    return;
  }
  yield* reader.formsUntil(reader.open());
  if (reader.peek() !== "")
    throw reader.error("unexpected input after the end of the vector: use a single vector, or one form per line");
}

/** The first form in a part of a line. The rest is ignored. */
export function readFirstEdnForm(text: string, line: number): unknown {
  const reader = new EdnReader(text, line);
  if (reader.peek() === "") throw reader.error("a value is missing");
  return reader.form();
}

interface Opened {
  readonly closer: string;
  readonly opener: string;
  readonly line: number;
}

const CLOSERS: Readonly<Record<string, string>> = { "(": ")", "[": "]", "{": "}", "#{": "}" };

/** Ends a token: whitespace (including commas), or the beginning or end of another form. */
const TOKEN = /[^\s,()[\]{}";]*/y;
const SPACE = /[\s,]*/y;

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", t: "\t", r: "\r", b: "\b", f: "\f", '"': '"', "\\": "\\" };

const NUMBERS: ReadonlyMap<string, number> = new Map([
  ["Inf", Number.POSITIVE_INFINITY],
  ["-Inf", Number.NEGATIVE_INFINITY],
  ["NaN", Number.NaN],
]);

const CHARACTERS: Readonly<Record<string, string>> = { newline: "\n", space: " ", tab: "\t", return: "\r" };

class EdnReader {
  readonly #text: string;
  #at = 0;
  #line: number;
  #depth = 0;

  constructor(text: string, line = 1) {
    this.#text = text;
    this.#line = line;
  }

  error(message: string, line = this.#line): HistoryError {
    return new HistoryError(message, line);
  }

  /** The first character of the next form, or the closing bracket; "" at the end of the text. */
  peek(): string {
    for (let discarded = 0; ;) {
      this.#skip(SPACE);
      const next = this.#text[this.#at] ?? "";
      if (next === ";") this.#skipComment();
      else if (next === "#" && this.#text[this.#at + 1] === "_") {
        this.#at += 2;
        discarded += 1;
      } else if (discarded === 0) return next;
      else if (next === "") throw this.error("#_ must be followed by a form to discard");
      else {
        this.form();
        discarded -= 1;
      }
    }
  }

  /** Must follow a `peek` that found an opening bracket. */
  open(): Opened {
    const opener = this.#text.startsWith("#{", this.#at) ? "#{" : (this.#text[this.#at] ?? "");
    this.#at += opener.length;
    return { opener, closer: CLOSERS[opener] ?? "", line: this.#line };
  }

  /** The forms up to the closing bracket, or to the end of the text. */
  *formsUntil(opened: Opened | null): Generator<EdnForm> {
    for (;;) {
      const next = this.peek();
      if (next === "" && opened === null) return;
      if (next === "") throw this.error(`the ${opened?.opener} on this line is never closed`, opened?.line);
      if (next === opened?.closer) {
        this.#at += 1;
        return;
      }
      const line = this.#line;
      yield { value: this.form(), line };
    }
  }

  /** The form that begins here. Must follow `peek`. */
  form(): unknown {
    this.#depth += 1;
    if (this.#depth > DEEPEST) throw this.error(`nested more than ${DEEPEST} levels deep`);
    const value = this.#form();
    this.#depth -= 1;
    return value;
  }

  #form(): unknown {
    const next = this.#text[this.#at] ?? "";
    if (next === '"') return this.#string();
    if (next === "[" || next === "(") return this.#list();
    if (next === "{") return this.#map();
    if (next === "#") return this.#dispatch();
    if (next === "\\") return this.#character();
    if (next === ")" || next === "]" || next === "}") throw this.error(`unmatched ${next}`);
    return this.#atom(this.#token());
  }

  #list(): unknown[] {
    return [...this.formsUntil(this.open())].map(({ value }) => value);
  }

  #map(): Record<string, unknown> {
    const opened = this.open();
    const parts = [...this.formsUntil(opened)].map(({ value }) => value);
    if (parts.length % 2 !== 0) throw this.error("a map has a key without a value", opened.line);
    const fields = new Map<string, unknown>();
    for (let at = 0; at < parts.length; at += 2) {
      const key = typeof parts[at] === "string" ? (parts[at] as string) : canonicalText(parts[at]);
      if (fields.has(key)) throw this.error(`a map has the key ${key} twice`, opened.line);
      fields.set(key, parts[at + 1]);
    }
    return Object.fromEntries(fields);
  }

  /** Forms that begin with #: sets, tags, and special numbers. */
  #dispatch(): unknown {
    const after = this.#text[this.#at + 1];
    if (after === "{") return this.#list().sort((left, right) => (canonicalText(left) < canonicalText(right) ? -1 : 1));
    this.#at += after === "#" ? 2 : 1;
    const name = this.#token();
    if (after === "#") {
      const value = NUMBERS.get(name);
      if (value === undefined) throw this.error(`##${name} is not a number`);
      return value;
    }
    if (name === "" || name === ":") throw this.error("# must be followed by a tag, a set or _");
    if (this.peek() === "") throw this.error(`the tag #${name} must be followed by a form`);
    return this.form();
  }

  #string(): string {
    const begin = this.#line;
    let value = "";
    for (this.#at += 1; ; this.#at += 1) {
      const next = this.#text[this.#at];
      if (next === undefined) throw this.error("the string that begins on this line is never closed", begin);
      if (next === '"') break;
      if (next === "\n") this.#line += 1;
      value += next === "\\" ? this.#escape() : next;
    }
    this.#at += 1;
    return value;
  }

  /** Ends at the last character of the escape. */
  #escape(): string {
    this.#at += 1;
    const kind = this.#text[this.#at] ?? "";
    if (kind === "u") {
      const digits = this.#text.slice(this.#at + 1, this.#at + 5);
      if (!/^[0-9a-fA-F]{4}$/.test(digits)) throw this.error("\\u must be followed by four hexadecimal digits");
      this.#at += 4;
      return String.fromCharCode(Number.parseInt(digits, 16));
    }
    const value = ESCAPES[kind];
    if (value === undefined) throw this.error(`\\${kind} is not a valid escape sequence`);
    return value;
  }

  #character(): string {
    this.#at += 1;
    // Brackets can be characters too.
    const first = this.#text[this.#at] ?? "";
    const name = this.#token();
    if (name === "") this.#at += 1;
    const code = /^u([0-9a-fA-F]{4})$/.exec(name)?.[1];
    if (code !== undefined) return String.fromCharCode(Number.parseInt(code, 16));
    const value = CHARACTERS[name] ?? (name === "" ? first : name);
    if (value.length !== 1) throw this.error(`\\${name} is not a valid character`);
    return value;
  }

  #atom(token: string): unknown {
    if (token === "nil") return null;
    if (token === "true" || token === "false") return token === "true";
    if (/^[+-]?\d/.test(token)) return this.#number(token);
    if (!token.startsWith(":")) return token;
    if (token === ":") throw this.error("a keyword has no name");
    return token.slice(1);
  }

  #number(token: string): number | string {
    if (/^[+-]?\d+N?$/.test(token)) {
      const digits = token.replace(/^\+/, "").replace(/N$/, "");
      const value = Number(digits);
      return Number.isSafeInteger(value) ? value : digits;
    }
    if (/^[+-]?\d+\/\d+$/.test(token) || /^[+-]?\d+(\.\d*)?([eE][+-]?\d+)?M$/.test(token)) return token;
    if (/^[+-]?\d+(\.\d*)?([eE][+-]?\d+)?$/.test(token)) return Number(token);
    if (/^[+-]?0[xX][0-9a-fA-F]+$/.test(token)) return Number.parseInt(token, 16);
    throw this.error(`${token} is not a number`);
  }

  #token(): string {
    return this.#match(TOKEN);
  }

  #skip(pattern: RegExp): void {
    for (const character of this.#match(pattern)) if (character === "\n") this.#line += 1;
  }

  #skipComment(): void {
    const end = this.#text.indexOf("\n", this.#at);
    this.#at = end === -1 ? this.#text.length : end;
  }

  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#at;
    const matched = pattern.exec(this.#text)?.[0] ?? "";
    this.#at += matched.length;
    return matched;
  }
}
