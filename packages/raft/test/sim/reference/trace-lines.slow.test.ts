/** A trace survives the conversion to text and back. */
import { describe, expect, it } from "vitest";
import { parseTrace, printTrace, TRACE_HEADER, TraceError } from "../../../src/sim/reference/index.js";
import { throughJoint } from "./membership-traces.js";
import { check, simulatedTrace, stormyPlan } from "./traces.js";

describe("a trace as JSON lines", () => {
  it.each([3, 6, 7])("round-trips (seed %d)", (seed) => {
    const trace = simulatedTrace(stormyPlan(seed));
    const read = parseTrace(printTrace(trace));
    expect(read).toEqual(trace);
    expect(check(read).refusal).toBeNull();
  });

  it("round-trips with membership changes", () => {
    const { records } = throughJoint(1);
    expect(parseTrace(printTrace(records))).toEqual(records);
  });

  it("skips empty lines and unknown fields", () => {
    const text = `\n${TRACE_HEADER}\n\n{"type":"persisted","node":"a","ticket":1,"at":12}\n`;
    expect(parseTrace(text)).toMatchObject([{ type: "persisted", node: "a", ticket: 1 }]);
  });

  it.each([
    ["", 1, "there is no header"],
    ["nonsense", 1, "not JSON"],
    ['{"type":"stop","node":"a"}', 1, "the first line must be the header"],
    ['{"format":"quorate-raft-trace","version":2}', 1, "format version 2 is not supported; the supported version"],
    [`${TRACE_HEADER}\n[]`, 2, "must be an object"],
    [`${TRACE_HEADER}\n{"type":"stopped","node":"a"}`, 2, 'type "stopped" is unknown'],
    [`${TRACE_HEADER}\n{"type":"constructor","node":"a"}`, 2, 'type "constructor" is unknown'],
    [`${TRACE_HEADER}\n{"type":"stop","node":"a"}\n{"type":"stop"}`, 3, 'stop: "node" must be a string'],
    [`${TRACE_HEADER}\n{"type":"read","node":"a","id":-1}`, 2, 'read: "id" must be an integer of at least 0'],
    [
      `${TRACE_HEADER}\n{"type":"send","node":"a","to":"b","message":{"type":"RequestVoteResponse","term":1.5,"voteGranted":true}}`,
      2,
      'send: "message" RequestVoteResponse: "term" must be an integer of at least 0',
    ],
    [
      `${TRACE_HEADER}\n{"type":"apply","node":"a","entry":{"index":1,"term":1,"type":"query","digest":5}}`,
      2,
      'apply: "entry" "type" must be one of "noop", "command", "configuration", "session"',
    ],
  ])("names the line and the error: %s", (text, line, what) => {
    const parse = (): unknown => parseTrace(text);
    expect(parse).toThrow(TraceError);
    expect(parse).toThrow(`line ${line}: ${what}`);
  });
});
