/**
 * Golden scripts of the session table: each line is an entry of the log. `npx vitest run
 * packages/raft/test/runtime/group/sessions/table-golden.test.ts --update` writes what happens now; read the difference before you keep it.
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
