import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { showClientWarnings } from "../../src/cli/calls/client-warnings.js";

test("client warnings are printed as messages of the command, and other warnings are unchanged", async () => {
  const others: string[] = [];
  const other = ({ message }: Error): void => void others.push(message);
  process.on("warning", other);
  const texts: string[] = [];
  const stop = showClientWarnings((text) => texts.push(text));
  try {
    process.emitWarning('the certificate file is "me.crt", whose certificate ends on Monday', "QuorateWarning");
    process.emitWarning("something of Node.js");
    await setImmediate();
  } finally {
    stop();
    process.off("warning", other);
  }
  expect(texts).toEqual(['quorate: warning: the certificate file is "me.crt", whose certificate ends on Monday\n']);
  expect(others).toEqual(["something of Node.js"]);
});
