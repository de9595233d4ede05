/** Decides whether a node may start with values from a config file that is not UTF-8. */
import { existsSync } from "node:fs";
import { join } from "node:path";

/**
 * Returns a warning for each garbled value if the node already has data, and throws otherwise. Earlier releases accepted such
 * values, so a node's directory, name or secret may depend on them. The messages quote no value, because it may be the secret.
 */
export function checkGarbled(
  origins: readonly string[],
  directory: string | undefined,
  failure: (message: string) => Error,
): readonly string[] {
  return origins.map((origin) => {
    // With discovery, a node has no identity until it has joined.
    const hasData = directory !== undefined && ["identity", "replica"].some((file) => existsSync(join(directory, file)));
    if (!hasData) throw failure(`${origin} is not UTF-8: save the file as UTF-8`);
    return `${origin} is not UTF-8, so its invalid bytes are read as U+FFFD. The data in ${directory} may depend on that value: to keep it, put the value in double quotes with \\uFFFD in place of those characters, and then save the file as UTF-8`;
  });
}
