import { describe, expect, it } from "vitest";
import { type DevCommand, parseDevCommand } from "../../src/cli/dev/input.js";

describe("the lines typed into quorate dev", () => {
  it.each<[string, DevCommand]>([
    ["kill a", { kind: "act", action: "kill", name: "a" }],
    ["  r   c ", { kind: "act", action: "restart", name: "c" }],
    ["stop b", { kind: "act", action: "stop", name: "b" }],
    ["cont b", { kind: "act", action: "cont", name: "b" }],
    ["quit", { kind: "quit" }],
    ["q", { kind: "quit" }],
    ["help", { kind: "help" }],
    ["", { kind: "nothing" }],
    ["   ", { kind: "nothing" }],
    ["destroy a", { kind: "unknown", message: 'unknown command "destroy": use kill, restart, stop, cont, help or quit' }],
    ["constructor a", { kind: "unknown", message: 'unknown command "constructor": use kill, restart, stop, cont, help or quit' }],
    ["kill", { kind: "unknown", message: "kill needs a node: one of a, b, c" }],
    ["kill d", { kind: "unknown", message: 'unknown node "d": the nodes are a, b, c' }],
    ["kill a b", { kind: "unknown", message: 'kill takes one node: remove "b"' }],
  ])("%j", (line, command) => {
    expect(parseDevCommand(line, ["a", "b", "c"])).toEqual(command);
  });
});
