/** The other half of the seeds of power.slow.test.ts, in a process of its own. */
import { test } from "vitest";
import { NO_TIMEOUT } from "./no-timeout.js";
import { runShare } from "./power.js";

test("further seeds survive power losses, with no other faults", NO_TIMEOUT, () => runShare(1));
