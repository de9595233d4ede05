import { fileURLToPath } from "node:url";

/**
 * The path of the bundled `quorate` CLI, which `npm run build` keeps up to date. It is what users install, and starts about twice
 * as fast as the unbundled one.
 */
export const CLI: string = fileURLToPath(new URL("../../../dist/node_modules/quorate/dist/cli/main.js", import.meta.url));
