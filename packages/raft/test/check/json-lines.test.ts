import { describe, expect, test } from "vitest";
import { parseJsonLines } from "../../src/check/formats/json-lines.js";
import { HistoryError, type Operation, parseHistory } from "../../src/check/index.js";
import { printJsonLines } from "./print-json-lines.js";
import { type Kind, randomHistory } from "./random-histories.js";

function lines(...events: readonly object[]): string {
  return events.map((event) => JSON.stringify(event)).join("\n");
}

const common = { process: 0, f: "write", key: "a", input: 1, output: null, call: 10 };
const invoke = { process: 0, type: "invoke", f: "write", key: "a", value: 1, time: 10 };

describe("parsing", () => {
  test("pairs each request with its response", () => {
    const text = lines(
      invoke,
      { process: 1, type: "invoke", f: "read", key: "a", time: 11 },
      { process: 0, type: "ok", value: 7, time: 12, index: 99 },
      { process: 1, type: "ok", f: "read", key: "a", value: { x: [1] }, time: 13 },
    );
    expect(parseJsonLines(`${text}\n\n`)).toEqual([
      { ...common, output: 7, return: 12 },
      { process: 1, f: "read", key: "a", input: null, output: { x: [1] }, call: 11, return: 13 },
    ]);
  });

  test("omits failed operations, and leaves those with unknown outcomes open", () => {
    const second = { ...invoke, time: 21 };
    const third = { ...invoke, process: 1, time: 22 };
    expect(
      parseJsonLines(
        lines(
          invoke,
          { process: 0, type: "fail", time: 20 },
          second,
          { process: 0, type: "info", value: "timeout", time: 30 },
          third,
        ),
      ),
    ).toEqual([
      { ...common, call: 21, return: null },
      { ...common, process: 1, call: 22, return: null },
    ]);
  });

  test("the caller decides what fail means for a cas", () => {
    const text = lines({ ...invoke, f: "cas", value: [1, 2] }, { process: 0, type: "fail", time: 20 });
    expect(parseJsonLines(text)).toEqual([]);
    expect(parseJsonLines(text, { failedCas: "refused" })).toEqual([
      { ...common, f: "cas", input: [1, 2], output: false, return: 20 },
    ]);
  });

  test("uses the order of lines if there are no times", () => {
    const text = lines({ process: 3, type: "invoke", f: "read" }, { process: 3, type: "ok", value: null });
    expect(parseJsonLines(text)).toEqual([{ process: 3, f: "read", key: null, input: null, output: null, call: 1, return: 2 }]);
  });

  test("accepts any line endings, and empty input", () => {
    expect(parseJsonLines(`${JSON.stringify(invoke)}\r\n{"process":0,"type":"ok","time":11}\r\n`)).toHaveLength(1);
    expect(parseJsonLines("")).toEqual([]);
  });

  const ok = { process: 0, type: "ok", time: 11 };
  test.each<readonly [string, number, string]>([
    ["not JSON", 2, `${lines(invoke)}\n{"process":`],
    ["must be a JSON object", 1, "[1]"],
    ["must be a JSON object", 1, "null"],
    ["process is -1: it must be", 1, lines({ ...invoke, process: -1 })],
    ['process is "0": it must be', 1, lines({ ...invoke, process: "0" })],
    ['type is "done": it must be', 1, lines({ ...invoke, type: "done" })],
    ["f is 1: it must be a string", 1, lines({ ...invoke, f: 1 })],
    ["f is missing", 1, lines({ ...invoke, f: undefined })],
    ["key is {}: it must be", 1, lines({ ...invoke, key: {} })],
    [
      "value is nested more than 200 levels deep",
      1,
      lines(invoke).replace('"value":1', `"value":${"[".repeat(300)}${"]".repeat(300)}`),
    ],
    [
      "value contains 9007199254740992, an integer too large",
      1,
      lines(invoke).replace('"value":1', '"value":[9007199254740993]'),
    ],
    ['time is "10": it must be a finite number', 1, lines({ ...invoke, time: "10" })],
    ["time must be present on every line or on none", 3, `${lines(invoke)}\n\n${lines({ ...ok, time: undefined })}`],
    ["time must be present on every line or on none", 2, lines({ ...invoke, time: undefined }, ok)],
    ["still has an operation in progress from line 1", 2, lines(invoke, invoke)],
    ["its invoke is missing", 1, lines(ok)],
    ["its invoke is missing", 3, lines(invoke, ok, ok)],
    ['f is "read", but "write" in line 1', 2, lines(invoke, { ...ok, f: "read" })],
    ['key is "b", but "a" in line 1', 2, lines(invoke, { ...ok, key: "b" })],
    ["time is earlier than that of the invocation on line 1", 2, lines(invoke, { ...ok, time: 9 })],
  ])("rejects invalid input with its line number: %s (%i)", (message, line, text) => {
    const error = errorOf(() => parseJsonLines(text));
    expect(error).toBeInstanceOf(HistoryError);
    expect(error.message).toContain(`line ${line}: `);
    expect(error.message).toContain(message);
    expect(error.line).toBe(line);
  });
});

describe("other event layouts", () => {
  const events = [
    { process: 0, type: "invoke", f: "write", value: "]\n{" },
    { process: 1, type: "invoke", f: "read" },
    { process: 0, type: "ok" },
    { process: "nemesis", type: "info", f: "start" },
    { process: 1, type: "ok", value: { deep: [1, []] } },
  ];
  const operations = parseJsonLines(lines(...events));

  test.each([
    ["one array", JSON.stringify(events)],
    ["an array over several lines", JSON.stringify(events, null, 2)],
    ["each event over several lines", events.map((event) => JSON.stringify(event, null, 2)).join("\n")],
  ])("%s", (_, text) => {
    // Without times, the order of the events counts and not the line.
    const times = [
      { call: 1, return: 3 },
      { call: 2, return: 5 },
    ];
    expect(parseJsonLines(text)).toEqual(operations.map((operation, index) => ({ ...operation, ...times[index] })));
    expect(parseHistory(text)).toEqual(parseJsonLines(text));
  });

  test.each(["\r\n", "\r"])("lines that end with %j", (end) => {
    expect(parseHistory(lines(...events).replaceAll("\n", end))).toEqual(operations);
  });

  test.each([
    ["a comma is missing", 2, '[{"process":0,"type":"invoke","f":"x"}\n{"process":0}]'],
    ["a comma is not followed by an event", 1, '[{"process":0,"type":"invoke","f":"x"},]'],
    ["never closed", 2, '[{"process":0,"type":"invoke","f":"x"},\n{"process":0'],
    ["never closed", 1, '[{"process":0,"type":"invoke","f":"x"}'],
    ["unexpected input after the end", 1, '[{"process":0,"type":"invoke","f":"x"}]\n{}'],
    ['type is "invok"', 3, '[\n{"process":0,"type":"invoke","f":"x"},\n{"process":1,"type":"invok","f":"x"}]'],
  ])("rejects invalid input: %s (%i)", (message, line, text) => {
    const error = errorOf(() => parseJsonLines(text));
    expect(error.message).toContain(message);
    expect(error.line).toBe(line);
  });
});

describe("printing", () => {
  test("is the inverse of parsing", () => {
    const kinds: readonly Kind[] = ["register", "cas-register", "versioned-register"];
    for (let seed = 1; seed <= 150; seed += 1) {
      const kind = kinds[seed % 3] ?? "register";
      const operations = randomHistory(seed, { kind, operations: 40, clients: 4, openPerMille: 100, values: seed % 4 });
      const again = parseJsonLines(printJsonLines(operations));
      expect(sorted(again)).toEqual(sorted(operations));
    }
  });

  test("keeps each process's own order where times are equal", () => {
    const operations: Operation[] = [
      { ...common, call: 10, return: 20 },
      { ...common, input: 2, call: 20, return: 20 },
      { ...common, input: 3, call: 20, return: null },
      { ...common, input: 4, process: 1, call: 15, return: 20 },
    ];
    expect(sorted(parseJsonLines(printJsonLines(operations.toReversed())))).toEqual(sorted(operations));
  });

  test("ends an open operation before the next one of its process", () => {
    const operations: Operation[] = [
      { ...common, return: null },
      { ...common, call: 30, return: 31 },
    ];
    expect(printJsonLines(operations)).toContain('"type":"info"');
    expect(parseJsonLines(printJsonLines(operations))).toEqual(operations);
  });

  test("rejects a process with two concurrent operations", () => {
    const operations = [
      { ...common, return: 20 },
      { ...common, call: 15, return: 25 },
    ];
    expect(() => printJsonLines(operations)).toThrow("process 0 has two concurrent operations at 15");
  });
});

function sorted(operations: readonly Operation[]): Operation[] {
  return operations.toSorted((left, right) => left.process - right.process || left.call - right.call);
}

function errorOf(run: () => unknown): HistoryError {
  try {
    run();
  } catch (error) {
    if (error instanceof HistoryError) return error;
    throw error;
  }
  throw new Error("nothing was thrown");
}
