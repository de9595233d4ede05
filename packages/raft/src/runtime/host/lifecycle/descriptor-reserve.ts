/**
 * Keeps on-disk state machines from taking the file descriptors that the shared log and the peers need. Without those, every group
 * would stall, including group 0, so that no group could even be removed.
 *
 * Only opening a machine shows whether it is on disk, and how many descriptors it takes. A machine is therefore opened, and closed
 * again if it is on disk and has left less than the reserve. A machine in memory always stays open.
 */
import type { Group } from "../../group/group.js";
import type { Disk } from "../../ports.js";
import type { FindGroup } from "../../process/data-directory.js";
import { OneByOne, perform, type Task, together } from "../../task.js";
import { type HostView, hostsOf, type Root } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";

/** For the log's segments, snapshot files, the local socket and the thread that syncs when Node's thread pool is full. */
const BASE_RESERVE = 32;
/** The main and the bulk connection. */
const RESERVE_PER_PEER = 2;
const CONCURRENT_AT_STARTUP = 16;
/** Enough for two rounds of concurrent machines with 16 descriptors each. With fewer, startup opens one machine at a time. */
const AMPLE = 512;

export const LACKS_DESCRIPTORS =
  "another on-disk state machine would leave too few file descriptors for the log and the peers. Remove groups, or restart the host with a higher ulimit -n. Waiting groups start once enough descriptors are free";

export function groupsLackingDescriptors(host: HostView): readonly GroupRecord[] {
  return [...host.unstarted].filter(({ group }) => host.startFailureOf(group) === LACKS_DESCRIPTORS);
}

export class DescriptorReserve {
  readonly #root: Root;
  readonly #disk: Disk;

  constructor(root: Root, disk: Disk) {
    this.#root = root;
    this.#disk = disk;
  }

  get isIntact(): boolean {
    // The initial members are the only known hosts until group 0 has started.
    const peers = Math.max(hostsOf(this.#root).length, this.#root.options.cluster.length) - 1;
    return this.#hasFree(BASE_RESERVE + RESERVE_PER_PEER * peers);
  }

  /** Whether a node may keep the state machine that it has just opened. */
  allows(node: Group): boolean {
    return !node.loader.isOnDisk || this.isIntact;
  }

  /**
   * Passes each node to `find`, which opens its state machine, and returns the nodes whose machines had to be closed again. Those are
   * opened too, because the log can only be validated and repaired at startup, and needs to know how far each machine has applied it.
   */
  *findAtStartup(nodes: readonly Group[], find: FindGroup): Task<Group[]> {
    const closed: Group[] = [];
    const allows = (node: Group): boolean => this.allows(node);
    const findAndCheck = function* (node: Group): Task<void> {
      yield* find(node.loader);
      if (allows(node)) return;
      node.loader.close((message) => node.warning(message));
      closed.push(node);
    };
    // Concurrent machines could use up the reserve before any of them is checked. Once descriptors are no longer ample, the rest
    // therefore take turns. Counting descriptors is slow, so that is checked only once per round.
    const oneByOne = new OneByOne();
    let isAmple = true;
    const findings = nodes.map((node, index) => (): Task<void> => {
      if (isAmple && index % CONCURRENT_AT_STARTUP === 0) isAmple = this.#hasFree(AMPLE);
      return isAmple ? findAndCheck(node) : perform((done) => oneByOne.run(() => findAndCheck(node), done));
    });
    yield* together(findings, CONCURRENT_AT_STARTUP);
    return closed;
  }

  #hasFree(count: number): boolean {
    return this.#disk.hasFreeDescriptors?.(count) ?? true;
  }
}
