/** Terminal prompts, and progress lines that are redrawn in place. */
import { PassThrough } from "node:stream";
import { describe, expect, it } from "vitest";
import { ask, RedrawnLine } from "../../src/cli/output/terminal.js";

describe("ask", () => {
  it.each([
    ["returns the typed answer", "yes\r", "yes"],
    ["Ctrl-C gives an empty answer, without a stack trace", "\x03", ""],
    ["Ctrl-D", "\x04", ""],
  ])("%s", async (_, keys, answer) => {
    const [input, output] = [new PassThrough(), new PassThrough()];
    const answered = ask("type yes to continue: ", input, output);
    input.write(keys);
    expect(await answered).toBe(answer);
  });
});

describe("a redrawn line", () => {
  it("is wrapped, and replaces all of the previous text", () => {
    const line = new RedrawnLine();
    expect(line.replace("it waits: start d", 11)).toBe("\r\x1b[Jit waits:\n  start d");
    expect(line.replace("done", 11)).toBe("\x1b[1A\r\x1b[Jdone");
    expect(line.replace("", 11)).toBe("\r\x1b[J");
  });
  it("keeps its last character if the terminal has no size", () =>
    expect(new RedrawnLine().replace("waits (here)", 0)).toBe("\r\x1b[Jwaits (here)"));
});
