/** `quorate dev` on a mock terminal that closes, or that reports no size. */
import { PassThrough } from "node:stream";
import type { ReadStream, WriteStream } from "node:tty";
import { expect, it } from "vitest";
import { TerminalScreen } from "../../src/cli/dev/screen.js";

it("closing the terminal quits the command, and a terminal without a size shows everything", () => {
  const input = new PassThrough();
  const output = Object.assign(new PassThrough(), { columns: 0, rows: 0 });
  let quits = 0;
  const quit = (): void => {
    quits += 1;
  };
  const screen = new TerminalScreen(input as unknown as ReadStream, output as unknown as WriteStream, { line: () => {}, quit });
  screen.update({ directory: "/data", nodes: [], recent: [{ source: "node", name: "a", level: "info", text: "said last" }] });
  input.emit("error", new Error("setRawMode EIO"));
  expect(quits).toBe(1);
  screen.close();
  expect(String(output.read())).toContain("a: said last");
});
