/**
 * One run takes a cluster through a backup, its loss, a restore and a rollback, with clients and faults throughout. The operator repeats
 * each call, on any host, until it succeeds. The promises:
 *
 * 1. A restored group has every write that was acknowledged before the backup began, and never serves anything else first.
 * 2. No repetition loses a write that the restored group has acknowledged.
 * 3. A group that is being replaced always has either its own state or the backup's, and ends up with the backup's.
 */
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { BackupWorld, type Pending } from "../../runtime/host/backup-world.js";
import { commandOf } from "../../runtime/host/virtual-hosts.js";
import { pick } from "./host-plan.js";

const GROUPS = Array.from({ length: 20 }, (_, index) => `g${index}`);
const FAULTS = ["kill", "kill", "losePower", "reset", "abort", "none"] as const;
/** After this many attempts, the faults end. */
const FAULTY_ATTEMPTS = 6;

export class RandomRestores {
  /** How often a call had to be repeated. */
  repetitions = 0;
  readonly #seed: number;
  readonly #random: SeededRandom;
  #world: BackupWorld;
  #nextValue = 100;
  #acknowledged = new Map(GROUPS.map((group) => [group, [] as number[]]));

  constructor(seed: number) {
    this.#seed = seed;
    this.#random = new SeededRandom(seed, 17);
    this.#world = this.#newWorld();
  }

  #newWorld(): BackupWorld {
    const placement = this.#random.chance(700) ? { replicas: 3 } : undefined;
    return new BackupWorld("abcde".slice(0, this.#random.between(3, 5)), "", { seed: this.#seed, options: { placement } });
  }

  run(): void {
    this.#world.populate(GROUPS.length);
    for (let step = 0; step < 50; step += 1) this.#step(true);
    const saved = this.#takeAcknowledged();
    // A call whose host has died may have finished.
    this.#repeat((via) => this.#world.beginBackup(via), { mayEndWith: "already contains a backup", hasClients: () => true });
    const { files } = this.#world;

    const world = this.#newWorld().with(files);
    this.#world = world;
    this.#takeAcknowledged();
    let hasOpened = false;
    const hasClients = (): boolean => {
      hasOpened ||= world.hosts.some(({ name, opened }) => opened && world.listAt(name).reservations.restore !== null);
      return hasOpened;
    };
    this.#repeat((via) => world.beginRestore(via), { hasClients });
    const written = this.#takeAcknowledged();
    for (const group of GROUPS) this.#expect(group, [1, ...(saved.get(group) ?? []), ...(written.get(group) ?? [])]);

    const group = pick(this.#random, GROUPS);
    world.write(world.leaderOf(group)?.options.id ?? "", group, 2);
    this.#repeat((via) => world.beginGroup(via, group), { hasClients: () => true });
    this.#expect(group, [1, ...(saved.get(group) ?? [])]);
    if (world.valuesOf(group).includes(2)) world.complain(`${group} was not rolled back`);
    world.run(15_000);
    if ([...world.listAt("a").reservations.all].length > 0) world.complain("a reservation remains");
  }

  #takeAcknowledged(): ReadonlyMap<string, readonly number[]> {
    const taken = this.#acknowledged;
    this.#acknowledged = new Map(GROUPS.map((group) => [group, []]));
    return new Map(Array.from(taken, ([group, values]) => [group, [...values]]));
  }

  #expect(group: string, values: readonly number[]): void {
    const found = this.#world.valuesOf(group);
    const lost = values.filter((value) => !found.includes(value));
    if (lost.length > 0) this.#world.complain(`${group} has lost the writes ${lost.join()}`);
  }

  /** A client creates a group on first use, and writes to it. */
  #step(hasClients: boolean): void {
    const [random, world] = [this.#random, this.#world];
    const [group, via] = [pick(random, GROUPS), pick(random, world.hosts)];
    const [value, acknowledged] = [this.#nextValue++, this.#acknowledged];
    if (hasClients && via.opened)
      via.host.create(group, null, 3000, (_error, hosted) => {
        if (hosted?.node.state !== "running") return;
        submitProposal(hosted.node, commandOf(value), 3000, (error) => {
          if (error === null) acknowledged.get(group)?.push(value);
        });
      });
    world.run(random.between(1, 4));
  }

  #repeat(
    begin: (via: string) => Pending<unknown>,
    { hasClients, mayEndWith }: { hasClients(): boolean; mayEndWith?: string },
  ): void {
    const [random, world] = [this.#random, this.#world];
    for (let attempt = 0; attempt < FAULTY_ATTEMPTS + 2; attempt += 1) {
      const { name: via, clock } = pick(random, world.hosts);
      const pending = begin(via);
      const isOver = (): boolean => pending.error !== undefined || !clock.isAlive;
      for (let steps = random.below(random.chance(500) ? 12 : 60); steps > 0 && !isOver(); steps -= 1) this.#step(hasClients());
      if (attempt < FAULTY_ATTEMPTS) this.#strike(via, pending);
      for (const end = world.now + 200; !isOver(); world.run(200)) {
        this.#step(hasClients());
        if (world.now > end) world.complain(`the call on ${via} hangs`);
      }
      world.run(5000);
      if (pending.error === null || (mayEndWith !== undefined && pending.error?.message.includes(mayEndWith) === true)) return;
      if (attempt >= FAULTY_ATTEMPTS) world.complain(`the call fails without a fault: ${pending.error?.message}`);
      this.repetitions += 1;
    }
  }

  #strike(via: string, pending: Pending<unknown>): void {
    const [random, world] = [this.#random, this.#world];
    const names = world.hosts.map(({ name }) => name);
    const victims = pick(random, [[via], [via], [pick(random, names)], names]);
    const fault = pick(random, FAULTS);
    if (fault === "abort") pending.abort();
    if (fault === "reset")
      for (const name of names) if (name !== via) world.network.reset(world.at(via).address, world.at(name).address);
    if (fault !== "kill" && fault !== "losePower") return;
    for (const name of victims)
      if (fault === "kill") world.kill(name);
      else world.losePower(name, random);
    if (victims.includes(via) && fault === "losePower") world.vault.powerLoss(random);
    world.run(random.below(4000));
    for (const name of victims) world.restart(name);
  }
}
