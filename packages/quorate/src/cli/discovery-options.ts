/** The discovery options of `quorate serve`. The library validates their values. */
import type { DiscoveryOptions } from "@quorate/raft";
import type { Command } from "commander";
import { usage } from "./failure.js";
import { parseWhole } from "./values.js";

export interface DiscoveryArgs {
  readonly discover?: string;
  readonly expect?: string;
  /** False if --no-bootstrap is given. */
  readonly bootstrap?: boolean;
  readonly voters?: string;
  readonly minVoters?: string;
  readonly zone?: string;
  readonly replaceAfterMs?: string;
  readonly insecure?: boolean;
}

export function addDiscoveryOptions(serve: Command): void {
  serve
    .option(
      "--discover <source>",
      "find the other replicas and manage membership automatically, instead of using --cluster: dns:name:port, dns:_srv._tcp.name, or host:port,host:port,…",
    )
    .option("--expect <n>", "form a new cluster only when at least this many empty replicas are discovered (default: 3)")
    .option("--no-bootstrap", "only join an existing cluster, and never form a new one")
    .option("--voters <n>", "how many discovered replicas vote: 1, 3, 5 or 7 (default: 3, or 5 if --expect is at least 5)")
    .option("--min-voters <n>", "replicas that shut down never shrink the voter set below this size (default: 1)")
    .option("--zone <name>", "this replica's failure domain, such as an availability zone; voters are spread across zones")
    .option("--replace-after-ms <n>", "replace a voter that is unresponsive for this long (default: 10 times --election-ms)")
    .option("--insecure", "allow --discover without a secret or peer certificates; anyone who reaches the peer port can join");
}

export function discoverySettings(args: DiscoveryArgs): Partial<DiscoveryOptions> {
  const whole = (flag: string, text: string | undefined): number | undefined =>
    text === undefined ? undefined : parseWhole(flag, text);
  const settings = {
    expect: whole("--expect", args.expect),
    bootstrap: args.bootstrap === false ? false : undefined,
    voters: whole("--voters", args.voters),
    minVoters: whole("--min-voters", args.minVoters),
    zone: args.zone,
    replaceAfterMs: whole("--replace-after-ms", args.replaceAfterMs),
    insecure: args.insecure === true ? true : undefined,
  };
  if (args.discover !== undefined) return { discover: args.discover, ...settings };
  const [stray] = Object.entries(settings).find(([, value]) => value !== undefined) ?? [];
  if (stray === undefined) return {};
  const flag = stray === "bootstrap" ? "no-bootstrap" : stray.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  throw usage(`--${flag} applies only to discovery: add --discover, or remove it`);
}
