/** Finds the line of the user's code in which an error occurred. */
import { describeThrown, shortened } from "../values/errors.js";

/** Finds the library's folder in the path of this code, which is either a module or a part of the installed bundles. */
const OWN_FOLDER = /([^ (]*)[\\/](?:machine[\\/]versioned[\\/]location\.[jt]s|(?<=@quorate[\\/]raft[\\/]dist[\\/]))/;
/** The folder as it appears in a stack trace. It is taken from one, so that source maps affect both alike. */
const LIBRARY = OWN_FOLDER.exec(new Error().stack ?? "")?.[1];
const MAX_FRAME_LENGTH = 400;

/** Describes an error and its location. It never throws, because a retry of the same command would stop each leader in turn. */
export function describeFailure(error: unknown): string {
  try {
    return `${describeThrown(error)}${locationOf(error)}`;
  } catch {
    return "it threw an error whose name, message or stack cannot be read";
  }
}

/** Returns text to append to the error's description, which is empty if the stack trace names no such line. */
function locationOf(error: unknown): string {
  const stack = error instanceof Error && typeof error.stack === "string" ? error.stack : "";
  const isUsers = (line: string): boolean =>
    /^ {4}at .*:\d+:\d+\)?$/.test(line) &&
    !/[ (]node:/.test(line) &&
    (LIBRARY === undefined || (!line.includes(`${LIBRARY}/`) && !line.includes(`${LIBRARY}\\`)));
  const frame = stack.split("\n").find(isUsers);
  return frame === undefined ? "" : ` (${shortened(frame.trim(), MAX_FRAME_LENGTH)})`;
}
