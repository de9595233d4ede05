/** Runs a program in its own network namespace, where it can listen beyond loopback without being reachable from anywhere. */
import { spawnSync } from "node:child_process";
import type { Command } from "./process-cluster.js";

/** The addresses that the namespace has besides loopback. They are reserved for documentation (RFC 5737). */
export const PUBLIC_HOSTS = ["192.0.2.1", "192.0.2.2", "192.0.2.3"] as const;

const SETUP = [
  "ip link set lo up",
  "ip link add public type veth peer name other",
  ...PUBLIC_HOSTS.map((host) => `ip address add ${host}/24 dev public`),
  "ip link set public up",
  "ip link set other up",
  'mount --bind "$0" /etc/hosts',
  'exec "$@"',
];

/** `hostsFile` replaces /etc/hosts. */
export function inNamespace(command: Command, hostsFile = "/etc/hosts"): Command {
  return ["unshare", "--map-root-user", "--net", "--mount", "sh", "-ec", SETUP.join("\n"), hostsFile, ...command];
}

/** Prints the reason if tests that need a namespace must be skipped. */
export function hasNamespaces(): boolean {
  const [program = "", ...args] = inNamespace(["true"]);
  const { status, stderr, error } = spawnSync(program, args, { encoding: "utf8" });
  if (status !== 0) console.log(`skipped: network namespaces are not available (${error?.message ?? stderr.trim()})`);
  return status === 0;
}
