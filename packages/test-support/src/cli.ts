import { fileURLToPath } from "node:url";

/**
 * The path of the `quorate` program as users install it, which `npm run build` keeps current. It starts in about half the time that
 * the workspace's unbundled modules need.
 */
export const CLI: string = fileURLToPath(new URL("../../../dist/node_modules/quorate/dist/cli/main.js", import.meta.url));
