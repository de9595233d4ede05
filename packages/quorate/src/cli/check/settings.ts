/** Parses the options of `quorate check`. */
import {
  HISTORY_FORMATS,
  HistoryError,
  type HistoryFormat,
  type HistoryFormatOptions,
  MODEL_NAMES,
  type Model,
  modelByName,
} from "@quorate/raft/check";
import { usage } from "../failure.js";
import { parseWhole, shown } from "../parsing/values.js";

export interface CheckArgs {
  readonly model: string;
  readonly format?: string;
  readonly initial?: string;
  /** `--keyed`, `--no-keyed`, or neither. */
  readonly keyed?: boolean;
  readonly failedCas?: string;
  readonly maxSeconds: string;
  readonly maxMemoryMb?: string;
  readonly html?: string;
  readonly json?: true;
}

export interface CheckSettings {
  /** The path of a file, or `-` for standard input. */
  readonly history: string;
  readonly model: Model<unknown>;
  readonly reading: HistoryFormatOptions;
  readonly maxSeconds: number;
  readonly maxMemoryMb: number;
  /** Where to write the HTML page, or null for no page. */
  readonly html: string | null;
  readonly json: boolean;
}

const DEFAULT_MEMORY_MB = 1024;
/** The fraction of the heap that the search's memo table may use. The rest is needed for the states and the history. */
const SHARE_OF_HEAP = 0.7;

/** `heapLimitMb` is the limit of this process's heap. Beyond it, Node.js would abort without an explanation. */
export function checkSettings(history: string, args: CheckArgs, heapLimitMb: number): CheckSettings {
  return {
    history,
    model: modelOf(args),
    reading: readingOf(args),
    maxSeconds: parseWhole("--max-seconds", args.maxSeconds, 1, 1_000_000),
    maxMemoryMb: memoryOf(args, heapLimitMb),
    html: args.html ?? null,
    json: args.json === true,
  };
}

function memoryOf({ maxMemoryMb }: CheckArgs, heapLimitMb: number): number {
  const highest = Math.floor(heapLimitMb * SHARE_OF_HEAP);
  if (maxMemoryMb === undefined) return Math.min(DEFAULT_MEMORY_MB, highest);
  const asked = parseWhole("--max-memory-mb", maxMemoryMb, 1, 1_000_000);
  if (asked <= highest) return asked;
  const heap = `the Node.js heap is limited to ${Math.floor(heapLimitMb)} MB`;
  throw usage(
    `--max-memory-mb is ${asked}, but ${heap}: set NODE_OPTIONS=--max-old-space-size=${Math.ceil(asked / SHARE_OF_HEAP)}`,
  );
}

function modelOf({ model, initial }: CheckArgs): Model<unknown> {
  if (!MODEL_NAMES.includes(model)) throw usage(`--model is ${shown(model)}: it must be one of ${MODEL_NAMES.join(", ")}`);
  try {
    return modelByName(model, initial === undefined ? {} : { initial: parseInitial(initial) });
  } catch (error) {
    if (error instanceof HistoryError) throw usage(`--initial is invalid: ${error.message}`);
    throw error;
  }
}

function parseInitial(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw usage(`--initial is ${shown(text)}: write the value as JSON, like 0 or '""'`);
  }
}

function readingOf({ format, keyed, failedCas = "not-done" }: CheckArgs): HistoryFormatOptions {
  if (failedCas !== "not-done" && failedCas !== "refused") {
    throw usage(`--failed-cas is ${shown(failedCas)}: it must be not-done or refused`);
  }
  const known = HISTORY_FORMATS.find((name): name is HistoryFormat => name === format);
  if (format !== undefined && known === undefined) {
    throw usage(`--format is ${shown(format)}: it must be one of ${HISTORY_FORMATS.join(", ")}`);
  }
  return { failedCas, ...(known === undefined ? {} : { format: known }), ...(keyed === undefined ? {} : { keyed }) };
}
