/**
 * Golden tests of the core, which also document it. Each file in golden/ is a script of commands, each followed by `----` and the
 * expected output. `npx vitest run packages/raft/test/core/golden.test.ts --update` records the current output. Review the diff
 * before you commit it. golden/README.md describes the commands.
 */

import { replayScript, scriptsIn } from "@quorate/test-support";
import { describe, expect, it } from "vitest";
import { GoldenCluster } from "./golden-cluster.js";

const folder = new URL("./golden/", import.meta.url);

function replay(script: string): string {
  const cluster = new GoldenCluster();
  return replayScript(script, (line) => cluster.run(line));
}

describe("golden scripts of the core", () => {
  for (const { title, path, text } of scriptsIn(folder)) it(title, () => expect(replay(text)).toMatchFileSnapshot(path));

  it("a quiet command takes effect, but prints nothing", () => {
    const script = "cluster a b\nquietly elect a\n----\nok\n\nlog b\n----\nb: 1\n";
    expect(replay(script)).toBe(script);
  });

  it("a script with a wrong expectation fails", () => {
    const right = replay("cluster a\n");
    expect(replay("cluster a b c\n\ntimeout a\n")).not.toBe(right);
  });
});
