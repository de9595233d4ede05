/** The output of `quorate etcd --help`. */
import { Help } from "commander";
import { FLAGS } from "./flags.js";

const HELP_COLUMNS = 80;

function wrapped(text: string, indent = ""): readonly string[] {
  const lines = new Help().boxWrap(text, HELP_COLUMNS - indent.length).split("\n");
  return lines.map((line) => indent + line);
}

export function helpText(): string {
  const section = (treatment: string): readonly string[] =>
    FLAGS.filter((flag) => flag.treatment === treatment).flatMap((flag) => [
      `  --${flag.name}${flag.type === "boolean" ? "" : ` <${flag.type}>`}`,
      ...wrapped(flag.treatment === "supported" ? flag.about : flag.reason, "      "),
    ]);
  return [
    "Usage: quorate etcd [flags]",
    "",
    "Run one member with etcd's flags, ETCD_* variables or config file.",
    "",
    "Flags:",
    ...section("supported"),
    "",
    "Not supported:",
    ...section("refused"),
    "",
    ...wrapped("The other flags of etcd 3.4 to 3.7 do not apply to Quorate, and are ignored with a warning."),
    "",
  ].join("\n");
}
