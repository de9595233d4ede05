/** Golden scripts: text files of commands and their expected output, which serve as both tests and documentation. */
import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const QUIETLY = "quietly ";

/**
 * Runs a script: lines before `----` are commands (`#` comments stay); what follows up to an empty line is replaced. A command
 * with the prefix `quietly` runs as usual, but its output is omitted.
 */
export function replayScript(script: string, run: (line: string) => string): string {
  const outputOf = (line: string): string => {
    if (!line.startsWith(QUIETLY)) return run(line);
    run(line.slice(QUIETLY.length));
    return "ok\n";
  };
  const written: string[] = [];
  for (const block of script.split(/\n\n+/)) {
    const commands = (block.split(/^----$/m)[0] ?? "").trim();
    if (commands === "") continue;
    const lines = commands.split("\n");
    const outputs = lines.filter((line) => !line.startsWith("#")).map(outputOf);
    const received = outputs.filter((output) => output !== "ok\n").join("") || "ok\n";
    written.push(outputs.length === 0 ? `${commands}\n` : `${commands}\n----\n${received}`);
  }
  return written.join("\n");
}

/** The scripts in a folder and its subfolders, sorted by path. A test passes if replaying `text` gives the contents of `path`. */
export function scriptsIn(folder: URL): { readonly title: string; readonly path: string; readonly text: string }[] {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((each) => each.endsWith(".txt"));
  return names
    .sort((a, b) => (a < b ? -1 : 1))
    .map((name) => {
      const path = fileURLToPath(new URL(name, folder));
      return { title: name.replace(/\.txt$/, "").replaceAll("-", " "), path, text: readFileSync(path, "utf8") };
    });
}
