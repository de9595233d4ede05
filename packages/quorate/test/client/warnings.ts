import { onTestFinished, vi } from "vitest";

/** Collects the warnings of the current test instead of printing them. */
export function collectWarnings(): readonly string[] {
  const warnings: string[] = [];
  const spy = vi.spyOn(process, "emitWarning").mockImplementation((warning) => void warnings.push(String(warning)));
  onTestFinished(() => spy.mockRestore());
  return warnings;
}
