/** Names from earlier releases keep working. */
import { expect, test } from "vitest";
import * as runtime from "../../src/runtime/index.js";

test("the old `Face` names still refer to the APIs of a node and of a host", () => {
  expect([runtime.createFace, runtime.createHostFace]).toEqual([runtime.createNodeApi, runtime.createHostApi]);
});
