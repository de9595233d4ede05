/** What to do with the directory that `restore` or `recover` has created. The commands and options are ready to paste. */
import { isLoopbackHost, parseAddress } from "@quorate/raft/internal";
import { FIRST_NAME, NO_ADDRESS } from "../../embedded/single-member.js";
import type { LeaseOptions, NewClusterArgs } from "./commands.js";

export interface NewCluster extends NewClusterArgs {
  readonly token: string;
}

const text = JSON.stringify;

export const ON_DISK_STEP =
  "if the state machine is on disk, move its old storage aside before each member starts; the node rebuilds it";

const KEEP_JOIN =
  "keep the join option for every later start: without it, this member would bootstrap a second cluster if it lost its disk";

function leaseOptions({ leases, electionTimeoutMs }: LeaseOptions): string {
  if (leases !== true) return "";
  return `, leases: true${electionTimeoutMs === undefined ? "" : `, electionTimeoutMs: ${electionTimeoutMs}`}`;
}

function leaseFlags({ leases, electionTimeoutMs }: LeaseOptions): string {
  if (leases !== true) return "";
  return ` --leases${electionTimeoutMs === undefined ? "" : ` --election-ms ${electionTimeoutMs}`}`;
}

/** What the commands and options need if the peer address is not on loopback. */
function securityFor(address: string): { readonly flag: string; readonly option: string; readonly steps: readonly string[] } {
  if (isLoopbackHost(parseAddress(address)?.host ?? "")) return { flag: "", option: "", steps: [] };
  return {
    flag: " --secret-file SECRET_FILE",
    option: ", secret: process.env.QUORATE_SECRET",
    steps: ["give all members the same secret (openssl rand -hex 32), or use peer certificates in its place"],
  };
}

export function nextSteps(cluster: NewCluster, directory: string, isCustom: boolean): readonly string[] {
  if (isCustom) return customSteps(cluster, directory);
  return [...(cluster.address === NO_ADDRESS ? singleSteps : staticSteps)(cluster, directory), ...discoverySteps(directory)];
}

function singleSteps({ name, token, ...rest }: NewCluster, directory: string): readonly string[] {
  const named = name === FIRST_NAME ? "" : `, name: ${text(name)}, singleNode: true`;
  return [
    "if the application uses neither cluster nor discover, start it unchanged:",
    `  openStore({ directory: ${text(directory)}${named}${leaseOptions(rest)} })`,
    `if it later adds members, or runs an older release, it also needs clusterToken: ${text(token)}`,
    "if it uses cluster, or is a server with --cluster, restore again with --name and --cluster",
  ];
}

function staticSteps({ name, address, token, ...rest }: NewCluster, directory: string): readonly string[] {
  const security = securityFor(address);
  const flags = `--cluster ${name}=${address} --join --cluster-token ${token}${leaseFlags(rest)}${security.flag}`;
  const options = `cluster: ${text(`${name}=${address}`)}, join: true, clusterToken: ${text(token)}${leaseOptions(rest)}${security.option}`;
  return [
    "start it with:",
    `  quorate serve --name ${name} ${flags} --data ${directory}`,
    "then add members, each with an empty directory and its own name and addresses:",
    `  quorate serve --name NAME --peer-address HOST:PORT ${flags} --data DIRECTORY`,
    "  quorate member add HOST:PORT",
    "or, if the store is embedded in an application:",
    `  openStore({ directory: ${text(directory)}, name: ${text(name)}, ${options} })`,
    `  openStore({ directory: DIRECTORY, name: NAME, peerAddress: ADDRESS, ${options} })`,
    `  quorate member add ADDRESS --data ${directory}`,
    ...security.steps,
    KEEP_JOIN,
  ];
}

function discoverySteps(directory: string): readonly string[] {
  return [
    "if the replicas use discover:",
    "  1. stop all of them, and move their data directories aside",
    `  2. start one replica on ${directory}, with its usual options`,
    "  3. start the others with empty directories; they join it and copy its data",
  ];
}

/** The options with which a program opens the new member. */
function customSteps({ name, address, token, ...rest }: NewCluster, directory: string): readonly string[] {
  const security = securityFor(address);
  const shared = `cluster: [{ name: ${text(name)}, address: ${text(address)} }], join: true, clusterToken: ${text(token)}${leaseOptions(rest)}${security.option}, stateMachine`;
  return [
    "the data belongs to a custom state machine; open it in your program with:",
    `  openRaftNode({ id: ${text(name)}, directory: ${text(directory)}, ${shared} })`,
    "then add members, each with an empty directory and its own name and address:",
    `  openRaftNode({ id: NAME, address: ADDRESS, directory: DIRECTORY, ${shared} })`,
    `  quorate member add ADDRESS --data ${directory}`,
    ...security.steps,
    KEEP_JOIN,
    "with openReplica, start one replica on this directory, and then the others with empty directories",
    ON_DISK_STEP,
  ];
}
