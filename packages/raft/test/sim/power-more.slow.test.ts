/** The other half of the seeds of power.slow.test.ts, in a process of its own. */
import { test } from "vitest";
import { runShare } from "./power.js";

test("further seeds survive power losses, with no other faults", { timeout: 1_200_000 }, () => runShare(1));
