/** Prints warnings of the client as messages of this program, not in the format of Node.js. */
import { WARNING_NAME } from "@quorate/raft/internal";
import { errorLine } from "../failure.js";

/** Stays in effect until the returned function is called. */
export function showClientWarnings(write: (text: string) => void): () => void {
  const usual = process.listeners("warning");
  const show = (warning: Error): void => {
    if (warning.name === WARNING_NAME) write(errorLine(`warning: ${warning.message}`));
    else for (const listener of usual) listener(warning);
  };
  process.removeAllListeners("warning");
  process.on("warning", show);
  return () => {
    process.off("warning", show);
    for (const listener of usual) process.on("warning", listener);
  };
}
