/**
 * The bundled packages, which `npm run build` keeps up to date. They are what users install, and load about three times as fast as
 * the workspace's modules, so child processes should use them.
 */
import { fileURLToPath } from "node:url";

const FOLDER = new URL("../../../dist/node_modules/", import.meta.url);

/** The path of the `node_modules` folder that holds both packages. */
export const BUNDLES: string = fileURLToPath(FOLDER);
/** The path of the `quorate` program. */
export const CLI: string = fileURLToPath(new URL("quorate/dist/cli/main.js", FOLDER));
/** The URL of the main module of `quorate`. */
export const QUORATE_BUNDLE: string = new URL("quorate/dist/index.js", FOLDER).href;
/** The URL of the main module of `@quorate/raft`. */
export const RAFT_BUNDLE: string = new URL("@quorate/raft/dist/index.js", FOLDER).href;
