import { expect, test, vi } from "vitest";
import { Lifecycle } from "../../src/runtime/group/lifecycle.js";

test("a group cannot run again or stop twice, and reports its stop once it is complete", () => {
  const lifecycle = new Lifecycle();
  const stopped = vi.fn<() => void>();
  lifecycle.whenStopped(stopped);
  lifecycle.transition("stopping");
  for (const next of ["running", "stopping"] as const)
    expect(() => lifecycle.transition(next)).toThrow("a group follows its lifecycle");
  expect(stopped).not.toHaveBeenCalled();
  lifecycle.transition("stopped");
  lifecycle.whenStopped(stopped);
  expect(stopped).toHaveBeenCalledTimes(2);
});
