/** What to do with the directory that `restore` or `recover` has created. The commands and options are ready to paste. */
import { FIRST_NAME, NO_ADDRESS } from "../../embedded/single-member.js";
import type { NewClusterArgs } from "./commands.js";

export interface NewCluster extends NewClusterArgs {
  readonly token: string;
}

const text = JSON.stringify;

export function nextSteps(cluster: NewCluster, directory: string, isCustom: boolean): readonly string[] {
  if (isCustom) return customSteps(cluster, directory);
  return [...(cluster.address === NO_ADDRESS ? singleSteps : staticSteps)(cluster, directory), ...discoverySteps(directory)];
}

function singleSteps({ name, token }: NewCluster, directory: string): readonly string[] {
  const named = name === FIRST_NAME ? "" : `, name: ${text(name)}, singleNode: true`;
  return [
    "if the application uses neither cluster nor discover, start it unchanged:",
    `  openStore({ directory: ${text(directory)}${named} })`,
    `if it later adds members, or runs an older release, it also needs clusterToken: ${text(token)}`,
    "if it uses cluster, or is a server with --cluster, restore again with --name and --cluster",
  ];
}

function staticSteps({ name, address, token }: NewCluster, directory: string): readonly string[] {
  const flags = `--cluster ${name}=${address} --cluster-token ${token}`;
  const options = `cluster: ${text(`${name}=${address}`)}, clusterToken: ${text(token)}`;
  return [
    "start it with:",
    `  quorate serve --name ${name} ${flags} --data ${directory}`,
    "then add members, each with an empty directory and its own name and addresses:",
    `  quorate serve --name NAME --join --peer-address HOST:PORT ${flags} --data DIRECTORY`,
    "  quorate member add HOST:PORT",
    "or, if the store is embedded in an application:",
    `  openStore({ directory: ${text(directory)}, name: ${text(name)}, ${options} })`,
    `  openStore({ directory: DIRECTORY, name: NAME, join: true, peerAddress: ADDRESS, ${options} })`,
    `  quorate member add ADDRESS --data ${directory}`,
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
function customSteps({ name, address, token }: NewCluster, directory: string): readonly string[] {
  const shared = `cluster: [{ name: ${text(name)}, address: ${text(address)} }], clusterToken: ${text(token)}, stateMachine`;
  return [
    "the data belongs to a custom state machine; open it in your program with:",
    `  openRaftNode({ id: ${text(name)}, directory: ${text(directory)}, ${shared} })`,
    "then add members, each with an empty directory and its own name and address:",
    `  openRaftNode({ id: NAME, address: ADDRESS, directory: DIRECTORY, ${shared} })`,
    "  node.membership.add({ address: ADDRESS })",
  ];
}
