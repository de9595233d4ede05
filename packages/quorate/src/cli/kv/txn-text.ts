/**
 * Parses the text form of a transaction: comparisons, success operations and failure operations, each followed by an empty line.
 */
import { Command, CommanderError } from "commander";
import { type Compare, CompareResult, CompareTarget, type RequestOp, type TxnRequest } from "../../protocol/index.js";
import { CommandFailure, usage } from "../failure.js";
import { parseWhole, shown } from "../parsing/values.js";
import { addOperations } from "./commands.js";
import type { KvOperation } from "./settings.js";

const NOTHING = new Uint8Array(0);

const TARGETS: Readonly<Record<string, number>> = {
  value: CompareTarget.VALUE,
  val: CompareTarget.VALUE,
  version: CompareTarget.VERSION,
  ver: CompareTarget.VERSION,
  create: CompareTarget.CREATE,
  c: CompareTarget.CREATE,
  mod: CompareTarget.MOD,
  m: CompareTarget.MOD,
};
const RESULTS: Readonly<Record<string, number>> = {
  "=": CompareResult.EQUAL,
  "!=": CompareResult.NOT_EQUAL,
  ">": CompareResult.GREATER,
  "<": CompareResult.LESS,
};
/** `mod("key") > "7"` */
const COMPARISON = /^\s*(\w+)\s*\(\s*("(?:[^"\\]|\\.)*"|[^)]*?)\s*\)\s*(=|!=|<|>)\s*(.*?)\s*$/s;

export interface TypedTxn {
  readonly request: TxnRequest;
  /** The get operations that print only values. */
  readonly valuesOnly: ReadonlySet<RequestOp>;
}

export async function parseTxn(text: string): Promise<TypedTxn> {
  const parts: [string, number][][] = [[], [], []];
  let part = 0;
  for (const [at, line] of text.split(/\r?\n/).entries()) {
    if (line.trim() !== "") parts[part]?.push([line, at + 1]);
    else if (part === parts.length - 1) break;
    else part += 1;
  }
  const [compare = [], success = [], failure = []] = parts;
  const valuesOnly = new Set<RequestOp>();
  const operations = async (lines: readonly [string, number][]): Promise<RequestOp[]> => {
    const found: RequestOp[] = [];
    for (const [line, number] of lines) {
      const operation = await atLine(number, () => parseOperation(line));
      const op = inTxn(operation, number);
      if (operation.kind === "range" && operation.valuesOnly) valuesOnly.add(op);
      found.push(op);
    }
    return found;
  };
  const request = {
    compare: await Promise.all(compare.map(([line, number]) => atLine(number, async () => parseComparison(line)))),
    success: await operations(success),
    failure: await operations(failure),
  };
  return { request, valuesOnly };
}

async function atLine<Result>(line: number, parse: () => Promise<Result>): Promise<Result> {
  try {
    return await parse();
  } catch (error) {
    if (error instanceof CommandFailure) throw usage(`line ${line} of the transaction: ${error.message}`);
    throw error;
  }
}

function inTxn(operation: KvOperation, line: number): RequestOp {
  if (operation.kind !== "put") return { kind: operation.kind, request: operation.request } as RequestOp;
  if (operation.value === null) throw usage(`line ${line} of the transaction: put needs a value here`);
  return { kind: "put", request: { ...operation.request, value: operation.value } };
}

export function parseComparison(line: string): Compare {
  const [, name = "", key = "", sign = "", operand = ""] = COMPARISON.exec(line) ?? [];
  const target = Object.hasOwn(TARGETS, name) ? TARGETS[name] : undefined;
  const result = RESULTS[sign];
  if (target === undefined || result === undefined || operand === "")
    throw usage(`${shown(line)} is not a comparison: write it like value("key") = "text", or mod("key") > "7"`);
  const given = unquoted(operand);
  return {
    result,
    target,
    key: Buffer.from(unquoted(key), "utf8"),
    rangeEnd: NOTHING,
    number: target === CompareTarget.VALUE ? 0 : parseWhole(name, given),
    value: target === CompareTarget.VALUE ? Buffer.from(given, "utf8") : NOTHING,
    lease: 0n,
  };
}

async function parseOperation(line: string): Promise<KvOperation> {
  const found: KvOperation[] = [];
  let complaint = "";
  const parser = new Command().exitOverride().configureOutput({
    writeErr: () => {},
    writeOut: () => {},
    outputError: (text) => {
      complaint =
        text
          .trim()
          .replace(/^error: /, "")
          .split("\n")[0] ?? "";
    },
  });
  for (const command of addOperations(parser, (operation) => void found.push(operation))) command.copyInheritedSettings(parser);
  try {
    await parser.parseAsync(splitWords(line), { from: "user" });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
  }
  const [operation] = found;
  if (operation === undefined)
    throw usage(`${shown(line)} is not a valid operation${complaint === "" ? "" : ` (${complaint})`}: use get, put or del`);
  return operation;
}

const WORD = /\s*("(?:[^"\\]|\\.)*"|'[^']*'|[^\s"']+)/gy;

/** Splits a line into words like a shell. Quoted words may contain spaces. */
export function splitWords(line: string): string[] {
  const words: string[] = [];
  let end = 0;
  for (const match of line.matchAll(WORD)) {
    const word = match[1] ?? "";
    const text = word.startsWith("'") ? word.slice(1, -1) : unquoted(word);
    // Parts without a space between them are one word.
    if (match[0] === word && words.length > 0) words.push((words.pop() ?? "") + text);
    else words.push(text);
    end = match.index + match[0].length;
  }
  if (line.slice(end).trim() !== "") throw usage(`${shown(line)} has an unclosed quotation mark`);
  return words;
}

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", t: "\t", r: "\r", "0": "\0" };

function unquoted(text: string): string {
  if (!/^".*"$/s.test(text)) return text;
  return text.slice(1, -1).replaceAll(/\\(.)/gs, (_, letter: string) => ESCAPES[letter] ?? letter);
}
