/** Preloaded with `--import`, it makes `@quorate/raft` the module that its own query string names. */
import { registerHooks } from "node:module";

const library = new URL(import.meta.url).searchParams.get("library") as string;

registerHooks({ resolve: (specifier, context, next) => next(specifier === "@quorate/raft" ? library : specifier, context) });
