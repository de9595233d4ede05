/**
 * Golden scripts of the session table, in which each line is a log entry. To record the current output, run `npx vitest run
 * packages/raft/test/runtime/group/sessions/table-golden.test.ts --update`. Review the diff before you commit it.
 */

import { replayScript, scriptsIn } from "@quorate/test-support";
import { describe, expect, it } from "vitest";
import { TableScript } from "./table-script.js";

describe("golden scripts of the session table", () => {
  for (const { title, path, text } of scriptsIn(new URL("./golden/", import.meta.url)))
    it(title, async () => {
      const table = new TableScript();
      await expect(replayScript(text, (line) => table.run(line))).toMatchFileSnapshot(path);
    });
});
