/** Runs the example session in docs/guides/checker.md, and compares the output with the page. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MODEL_NAMES } from "@quorate/raft/check";
import { CLI } from "@quorate/test-support";
import { expect, it } from "vitest";

const DOCS = readFileSync(new URL("../../../../docs/guides/checker.md", import.meta.url), "utf8");

function block(begin: string): string {
  const from = DOCS.indexOf(begin) + begin.length;
  return DOCS.slice(from, DOCS.indexOf("```", from));
}

it("the guide's example history gives the documented output and exit code", () => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-docs-"));
  try {
    writeFileSync(join(folder, "history.jsonl"), block("```json\n"));
    const [command = "", ...rest] = block("```\n$ ").trimEnd().split("\n");
    const [code, echo, ...printed] = rest.toReversed();
    expect(echo).toBe("$ echo $?");
    const [program, ...words] = command.split(" ");
    expect(program).toBe("quorate");
    const { status, stdout, stderr } = spawnSync(process.execPath, [CLI, ...words], { cwd: folder, encoding: "utf8" });
    const withoutTime = (text: string): string => text.replace(/checked in \d+\.\d\d s/, "checked in a while");
    expect(withoutTime(stdout)).toBe(withoutTime(`${printed.toReversed().join("\n")}\n`));
    expect({ stderr, status: String(status) }).toEqual({ stderr: "", status: code });
    expect(readFileSync(join(folder, "why.html"), "utf8")).toContain("Not linearizable");
  } finally {
    rmSync(folder, { recursive: true });
  }
});

it("the reference lists every model", () => {
  const page = readFileSync(new URL("../../../../docs/guides/checker.md", import.meta.url), "utf8");
  for (const name of MODEL_NAMES) expect(page).toContain(`| \`${name}\` |`);
});
