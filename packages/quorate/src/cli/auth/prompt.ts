/** Reads a password from the terminal without echoing it. */
import { openSync } from "node:fs";
import { createInterface } from "node:readline";
import { isatty, ReadStream } from "node:tty";
import { usage } from "../failure.js";
import type { AskPassword } from "./login-options.js";

/** Returns undefined if there is no terminal. The prompt goes to standard error, so that the output can be piped. */
export function passwordPrompt(): AskPassword | undefined {
  if (isatty(0)) return (question) => readHidden(question, process.stdin);
  if (!isatty(2)) return undefined;
  // Standard input carries data, as in `quorate put key < file`.
  return async (question) => {
    const terminal = openTerminal();
    try {
      return await readHidden(question, terminal);
    } finally {
      terminal.destroy();
    }
  };
}

function openTerminal(): ReadStream {
  try {
    return new ReadStream(openSync("/dev/tty", "r"));
  } catch {
    throw usage("there is no terminal to ask for the password: use a password file");
  }
}

function readHidden(question: string, input: NodeJS.ReadableStream): Promise<string> {
  return new Promise((resolve) => {
    // Without an output, readline edits the line in raw mode and shows nothing. The prompt follows, so that nothing typed in
    // response to it is echoed.
    const lines = createInterface({ input, terminal: true, historySize: 0 });
    process.stderr.write(question);
    let password = "";
    lines.once("line", (line) => {
      password = line;
      lines.close();
    });
    lines.once("SIGINT", () => {
      lines.close();
      process.kill(process.pid, "SIGINT");
    });
    lines.once("close", () => {
      process.stderr.write("\n");
      resolve(password);
    });
  });
}
