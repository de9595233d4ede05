/**
 * Test options for a long, synchronous simulation. Vitest cannot interrupt synchronous code, so a timeout would catch no hang: it
 * would only fail a correct run on a slow machine, after it has ended. test/tools/ci/run-steps.mjs stops a step that hangs.
 */
export const NO_TIMEOUT = { timeout: 0 };
