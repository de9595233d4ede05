/** The output of `quorate etcd --help` and `--version`. */
import { API_VERSION } from "../../api/version.js";
import { FLAGS } from "./flags.js";

/** Scripts read the version from the first line. */
export function versionText(quorateVersion: string): string {
  return [
    `etcd Version: ${API_VERSION}`,
    `Quorate Version: ${quorateVersion}`,
    `Node.js Version: ${process.version}`,
    `OS/Arch: ${process.platform}/${process.arch}`,
    "",
  ].join("\n");
}

export function helpText(): string {
  const section = (treatment: string): readonly string[] =>
    FLAGS.filter((flag) => flag.treatment === treatment).flatMap((flag) => [
      `  --${flag.name}${flag.type === "boolean" ? "" : ` <${flag.type}>`}`,
      `      ${flag.treatment === "supported" ? flag.about : flag.reason}`,
    ]);
  return [
    "Usage: quorate etcd [flags]",
    "",
    "Run one member with etcd's flags, ETCD_* variables or config file, until SIGINT or SIGTERM.",
    "",
    "Flags:",
    ...section("supported"),
    "",
    "Not supported:",
    ...section("refused"),
    "",
    "The other flags of etcd 3.4 to 3.7 tune parts that Quorate does not have. They are accepted, and logged as ignored.",
    "",
  ].join("\n");
}
