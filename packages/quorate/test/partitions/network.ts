/**
 * Simulates networked hosts on one machine, with a network namespace per host and a bridge between them. Packets between two
 * hosts can be dropped in either direction. The test itself can always reach every host.
 *
 * `npm run suite -- partitions` starts the test in its own network, mount and PID namespaces, so nothing here touches the
 * machine's network, and the kernel cleans up however the test exits.
 */
import { execFileSync } from "node:child_process";

const SUBNET = "10.77.0";
const BRIDGE = "hub";

export class Network {
  readonly hosts: readonly string[];

  constructor(hosts: readonly string[]) {
    this.hosts = hosts;
    run("ip", "link", "set", "lo", "up");
    run("ip", "link", "add", BRIDGE, "type", "bridge");
    run("ip", "addr", "add", `${SUBNET}.254/24`, "dev", BRIDGE);
    run("ip", "link", "set", BRIDGE, "up");
    for (const host of hosts) {
      const [near, far] = [`to-${host}`, `eth-${host}`];
      run("ip", "netns", "add", host);
      run("ip", "link", "add", near, "type", "veth", "peer", "name", far, "netns", host);
      run("ip", "link", "set", near, "master", BRIDGE, "up");
      within(host, "ip", "addr", "add", `${this.addressOf(host)}/24`, "dev", far);
      within(host, "ip", "link", "set", far, "up");
      within(host, "ip", "link", "set", "lo", "up");
      within(host, "nft", "add table inet cuts; add chain inet cuts arriving { type filter hook input priority 0; }");
    }
  }

  addressOf(host: string): string {
    return `${SUBNET}.${this.hosts.indexOf(host) + 1}`;
  }

  /** The command line that runs a program on a host. */
  on(host: string, command: readonly string[]): readonly string[] {
    return ["ip", "netns", "exec", host, ...command];
  }

  /** Drops what each pair's first host sends to its second. */
  cut(pairs: readonly (readonly [from: string, to: string])[]): void {
    for (const to of this.hosts) {
      const froms = pairs.filter((pair) => pair[1] === to).map(([from]) => this.addressOf(from));
      if (froms.length > 0) within(to, "nft", `add rule inet cuts arriving ip saddr { ${froms.join(", ")} } drop`);
    }
  }

  heal(): void {
    for (const host of this.hosts) within(host, "nft", "flush chain inet cuts arriving");
  }

  remove(): void {
    for (const host of this.hosts) {
      // The system takes its time to remove the links of a namespace that is gone, and their names are needed again.
      run("ip", "link", "delete", `to-${host}`);
      run("ip", "netns", "delete", host);
    }
    run("ip", "link", "delete", BRIDGE);
  }
}

function within(host: string, ...command: readonly string[]): void {
  run("ip", "netns", "exec", host, ...command);
}

function run(command: string, ...words: readonly string[]): void {
  execFileSync(command, words, { stdio: ["ignore", "ignore", "pipe"] });
}
