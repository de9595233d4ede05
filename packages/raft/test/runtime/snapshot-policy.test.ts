/**
 * Golden scripts of the snapshot policy. Each file in snapshot-policy/ has commands and, after `----`, every decision that followed.
 * golden-snapshots.ts lists the commands. `--update` records the current decisions: review them before you keep them.
 */
import { replayScript, scriptsIn } from "@quorate/test-support";
import { expect, test } from "vitest";
import { GoldenSnapshots } from "./golden-snapshots.js";

for (const { title, path, text } of scriptsIn(new URL("./snapshot-policy/", import.meta.url)))
  test(title, async () => {
    const node = new GoldenSnapshots();
    await expect(replayScript(text, (line) => node.run(line))).toMatchFileSnapshot(path);
  });
