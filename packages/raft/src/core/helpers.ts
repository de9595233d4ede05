/**
 * @quorate/raft/internal/helpers: the helpers that the `quorate` package shares with the core. Unlike `@quorate/raft/internal`, this
 * entry point does not load Node.js modules, so platform-independent code can import it. It can change in any release.
 */
export { errorMessage } from "./error-message.js";
export { invariant } from "./invariants.js";
export { decodeUtf8, encodeUtf8Lossy } from "./utf8.js";
