import { expect, test } from "vitest";
import { nextSteps } from "../../src/cli/offline/next-steps.js";

test.each([
  ["10.0.0.1:2380", true],
  ["127.0.0.1:2380", false],
])("the commands after a restore at %s ask for a secret: %s", (address, needsSecret) => {
  const steps = [false, true].flatMap((isCustom) => nextSteps({ name: "a", address, token: "new" }, "data", isCustom));
  const starts = steps.filter((step) => /^ +(quorate serve|open)/.test(step));
  expect(starts.map((step) => step.includes("secret"))).toEqual(Array.from({ length: 6 }, () => needsSecret));
});
