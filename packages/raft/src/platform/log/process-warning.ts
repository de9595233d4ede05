/** Where a warning goes if the application has passed no logger. */
import { logLine } from "../../runtime/printable.js";

export const WARNING_NAME = "QuorateWarning";

export function emitWarning(message: string): void {
  process.emitWarning(logLine(message), WARNING_NAME);
}
