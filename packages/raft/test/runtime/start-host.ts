/** One complete node on virtual ports, for a test that chooses its state machine, disk, address and randomness itself. */
import assert from "node:assert/strict";
import { checkNodeOptions } from "../../src/runtime/api/options.js";
import { NodeHost, type RaftNodeOptions, type StateMachine } from "../../src/runtime/index.js";
import { type Scheduler, type SeededRandom, VirtualClock, type VirtualDisk, type VirtualNetwork } from "../../src/sim/index.js";

interface HostSetup {
  readonly scheduler: Scheduler;
  readonly network: VirtualNetwork;
  readonly random: SeededRandom;
  readonly disk: VirtualDisk;
  readonly address: string;
}

export interface StartedHost<Machine extends StateMachine> {
  readonly host: NodeHost<Machine>;
  readonly clock: VirtualClock;
  /** Kills the process. Its disk keeps every completed write. */
  readonly kill: () => void;
}

/** Starts to open a node. By default, a failure to open throws from the scheduler. */
export function startHost<Machine extends StateMachine>(
  { scheduler, network, random, disk, address }: HostSetup,
  options: RaftNodeOptions<Machine>,
  opened: (error: Error | null) => void = assert.ifError,
): StartedHost<Machine> {
  const clock = new VirtualClock(scheduler);
  const ports = { clock, random, disk: disk.mount((body) => clock.asNode(body)), transport: network.attach(address, clock) };
  const host = new NodeHost<Machine>(checkNodeOptions(options), ports, options.stateMachine);
  host.open(opened);
  const kill = (): void => {
    clock.kill();
    network.crash(address);
    disk.kill();
  };
  return { host, clock, kill };
}
