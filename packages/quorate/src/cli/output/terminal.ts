/** Asks questions at a terminal, and redraws a line in place. */
import { createInterface } from "node:readline";
import { foldLine } from "./table.js";

const DEFAULT_COLUMNS = 80;

/** Prompts the user and resolves with the reply, or with "" after Ctrl-C or Ctrl-D. */
export function ask(question: string, input: NodeJS.ReadableStream, output: NodeJS.WritableStream): Promise<string> {
  return new Promise((resolve) => {
    const terminal = createInterface({ input, output, terminal: true });
    terminal.once("close", () => {
      output.write("\n");
      resolve("");
    });
    terminal.question(question, (answer) => {
      terminal.removeAllListeners("close");
      terminal.close();
      resolve(answer);
    });
  });
}

/** A line that is redrawn in place. It wraps at the terminal's width instead of being truncated. */
export class RedrawnLine {
  #height = 1;

  /** Returns the output that replaces the last line. An empty line clears it. Some terminals report no columns. */
  replace(line: string, columns: number): string {
    const up = this.#height > 1 ? `\x1b[${this.#height - 1}A` : "";
    const folded = foldLine(line, (columns || DEFAULT_COLUMNS) - 1, 2);
    this.#height = folded.length;
    return `${up}\r\x1b[J${folded.join("\n")}`;
  }
}
