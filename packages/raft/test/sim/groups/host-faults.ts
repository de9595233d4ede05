/** The faults of simulated hosts. A fault that cannot strike in the current state is skipped. */
import type { SeededRandom } from "../../../src/sim/ports/random.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { FAIR_WEATHER } from "../../../src/sim/ports/virtual-network.js";
import type { VirtualHosts } from "../../runtime/host/virtual-hosts.js";
import { pick, type StepKind } from "./host-plan.js";

/** Counts a step that has taken effect, and describes it for the timeline. */
export type Report = (kind: StepKind, text: string) => void;

export class HostFaults {
  readonly #world: VirtualHosts;
  readonly #report: Report;
  readonly #heals: (() => void)[] = [];
  /** Processes that must end, or that lack a group. */
  readonly #broken = new WeakSet<VirtualClock>();
  #flipped: { readonly name: string; readonly path: string; readonly offset: number; readonly bit: number } | null = null;

  constructor(world: VirtualHosts, report: Report) {
    this.#world = world;
    this.#report = report;
  }

  /** Heals the network and the disks. */
  heal(): void {
    if (this.#heals.length > 0) this.#report("heal", "the network and the disks are healed");
    for (const heal of this.#heals.splice(0)) heal();
  }

  // ---- Processes ----

  /** Also starts those that found a full disk or a damaged log. */
  startAll(): void {
    for (const { name, clock, refusal } of this.#world.hosts) {
      if (refusal !== null && this.#flipped?.name === name) this.#repairBit();
      if (clock.isAlive && refusal === null && !this.#broken.has(clock)) continue;
      this.#report("startAll", `${name} is restarted`);
      if (clock.isAlive) this.#world.kill(name);
      this.#world.start(name);
    }
  }

  kill(name: string): void {
    if (!this.#world.at(name).clock.isAlive) return;
    this.#report("kill", `${name} is killed`);
    this.#world.kill(name);
  }

  losePower(name: string, random: SeededRandom): void {
    if (!this.#world.at(name).clock.isAlive) return;
    this.#report("losePower", `${name} loses power`);
    this.#world.losePower(name, random);
  }

  /** Pauses a process, as SIGSTOP does. */
  pause(name: string, random: SeededRandom): void {
    const { clock } = this.#world.at(name);
    if (!clock.isAlive || clock.isPaused) return;
    const ms = random.below(10_000);
    this.#report("pause", `${name} is paused for ${ms} ms`);
    clock.pause();
    this.#world.scheduler.schedule(1000 * ms, () => clock.resume());
  }

  /** Closes a process in an orderly way, whatever it is doing. */
  close(name: string, random: SeededRandom): void {
    const { host, clock, opened } = this.#world.at(name);
    if (!clock.isAlive || !opened) return;
    this.#report("close", `${name} is closed`);
    this.#broken.add(clock);
    // Not within its own current turn.
    host.close(() => this.#world.scheduler.schedule(0, () => clock.isAlive && this.#world.kill(name)), random.chance(500));
  }

  /** One group fails on one process. The process and its other groups continue. */
  failGroup(name: string, group: string): void {
    const { clock, host } = this.#world.at(name);
    const hosted = host.find(group);
    if (!clock.isAlive || clock.isPaused || hosted?.state !== "open" || hosted.node.running === null) return;
    this.#report("failGroup", `${group} fails on ${name}`);
    hosted.node.fail("its machine threw");
    this.#broken.add(clock);
  }

  // ---- The network ----

  reset(name: string, random: SeededRandom): void {
    const other = pick(random, this.#world.hosts);
    this.#report("reset", `the connections between ${name} and ${other.name} are reset`);
    this.#world.network.reset(this.#world.at(name).address, other.address);
  }

  storm(random: SeededRandom): void {
    const { network } = this.#world;
    const lossy = { delayHigh: 20_000, lossPerMille: 100, duplicatePerMille: 50, reorderPerMille: 100 };
    const links = { bytesPerSecond: [5000, 50_000, 20_000], latency: 50_000, receiptMicros: 400_000 };
    const isSlow = random.chance(333);
    this.#report("storm", `messages are lost, duplicated and late${isSlow ? ", on slow links" : ""}`);
    network.setWeather({ ...FAIR_WEATHER, ...lossy, ...(isSlow && { links }) });
    this.#heals.push(() => network.setWeather(FAIR_WEATHER));
  }

  cut(name: string, random: SeededRandom): void {
    const other = pick(random, this.#world.hosts);
    if (other.name === name) return;
    this.#report("cut", `nothing passes from ${name} to ${other.name}`);
    this.#heals.push(this.#world.network.cut(this.#world.at(name).address, other.address));
  }

  /** An isolated leader keeps appending entries that will be overwritten, and is asked for reads that it must not serve. */
  isolate(name: string, random: SeededRandom): void {
    const { hosts, network, scheduler } = this.#world;
    const { address } = this.#world.at(name);
    const [ms, isDeaf] = [random.below(5000), random.chance(700)];
    this.#report("isolateLeader", `${name} ${isDeaf ? "is cut off" : "cannot send messages"} for ${ms} ms`);
    const others = hosts.filter((other) => other.name !== name);
    const heals = others.map((other) => network.cut(address, other.address));
    if (isDeaf) heals.push(...others.map((other) => network.cut(other.address, address)));
    const heal = (): void => {
      for (const each of heals.splice(0)) each();
    };
    this.#heals.push(heal);
    scheduler.schedule(1000 * ms, () => {
      // Otherwise, the messages that were held back arrive.
      if (random.chance(500) && heals.length > 0) for (const other of others) network.reset(address, other.address);
      heal();
    });
  }

  /** Separates some hosts from the others for a few seconds. */
  split(names: readonly string[], random: SeededRandom): void {
    const { hosts, network, scheduler } = this.#world;
    const ms = random.below(6000);
    this.#report("cut", `${names.join(", ")} are separated from the others for ${ms} ms`);
    const isCrossing = (from: string, to: string): boolean => names.includes(from) !== names.includes(to);
    const heals = hosts.flatMap((from) =>
      hosts.filter((to) => isCrossing(from.name, to.name)).map((to) => network.cut(from.address, to.address)),
    );
    const heal = (): void => {
      for (const each of heals.splice(0)) each();
    };
    this.#heals.push(heal);
    scheduler.schedule(1000 * ms, heal);
  }

  // ---- Disks ----

  fillDisk(name: string): void {
    const { virtualDisk } = this.#world.at(name);
    this.#report("fillDisk", `the disk of ${name} is full`);
    virtualDisk.faults.full = true;
    this.#heals.push(() => Object.assign(virtualDisk.faults, { full: false }));
  }

  slowDisk(name: string, random: SeededRandom): void {
    const { virtualDisk } = this.#world.at(name);
    const ms = random.below(300);
    this.#report("slowDisk", `the disk of ${name} takes ${ms} ms longer for each sync`);
    virtualDisk.faults.extraSyncMicros = 1000 * ms;
    this.#heals.push(() => Object.assign(virtualDisk.faults, { extraSyncMicros: 0 }));
  }

  /** Flips a bit in a log before the next start. Always on the same process, so that the others have the data. */
  flipBit(name: string, random: SeededRandom): void {
    if (this.#flipped !== null && this.#flipped.name !== name) return;
    const { virtualDisk } = this.#world.at(name);
    this.kill(name);
    this.#repairBit();
    const path = random.pick(virtualDisk.paths.filter((each) => each.endsWith(".segment")));
    const bytes = path === undefined ? undefined : virtualDisk.files.get(path);
    const offsets = [...(bytes?.keys() ?? [])].filter((offset) => bytes?.[offset] !== 0);
    if (path === undefined || offsets.length === 0) return;
    this.#report("flipBit", `${name} is restarted with a flipped bit in ${path}`);
    this.#flipped = { name, path, offset: pick(random, offsets), bit: 1 << random.below(8) };
    this.#toggleBit();
    this.#world.start(name);
  }

  #toggleBit(): void {
    if (this.#flipped === null) return;
    const { name, path, offset, bit } = this.#flipped;
    const { virtualDisk } = this.#world.at(name);
    if (virtualDisk.paths.includes(path))
      virtualDisk.damage(path, (bytes) => {
        bytes[offset] = (bytes[offset] ?? 0) ^ bit;
      });
  }

  /** A group that was refused because of the bit has changed nothing, and starts from what was there. */
  #repairBit(): void {
    this.#toggleBit();
    this.#flipped = null;
  }
}
