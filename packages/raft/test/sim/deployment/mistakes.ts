/** What people do to data directories: they copy, rename and delete them. checks.ts has the invariants that must survive this. */
import { LOCK_CHECK_MICROS } from "../../../src/runtime/process/lock-watch.js";
import { type Pod, SECOND } from "./fleet.js";
import type { Platform, PlatformParts } from "./platform.js";
import type { Writers } from "./writers.js";

export interface MistakesParts extends PlatformParts {
  readonly platform: Platform;
  readonly writers: Writers;
  readonly begin: (operation: string) => void;
}

export class Mistakes {
  readonly #parts: MistakesParts;

  constructor(parts: MistakesParts) {
    this.#parts = parts;
  }

  /**
   * Starts copies of some or all disks in another deployment, whose discovery lists only the copies. If they cannot reach their
   * originals at first, they take this for a move and may elect a leader. They keep running for the rest of the run.
   */
  cloneVolumes(): void {
    const { fleet, faults, platform, random, begin } = this.#parts;
    const originals = platform.shuffled(fleet.pods).slice(random.chance(400) ? 0 : random.below(fleet.pods.length));
    const isHidden = random.chance(700);
    begin(`clone volumes${isHidden ? " behind a partition" : ""}`);
    const clones: Pod[] = originals.map((original) => this.#copy(original, () => clones.map(({ address }) => address)));
    platform.wait(random.below(2 * SECOND));
    const hiddenFor = isHidden ? random.below(12 * SECOND) : 0;
    if (isHidden) faults.partition(clones, false, hiddenFor);
    for (const clone of clones) fleet.start(clone);
    platform.wait(Math.max(0, hiddenFor - random.below(4 * SECOND)));
    // The clones appear while their originals are silent.
    if (this.#parts.isStormy) faults.partition(originals.slice(0, random.between(1, 2)), false, random.below(12 * SECOND));
    platform.wait(random.below(12 * SECOND));
  }

  /**
   * Starts a copy of one disk whose discovery lists the cluster. The original keeps running, and discovery keeps listing it, because
   * nothing else distinguishes this from a move. The copy must stop for good once it can reach the original.
   */
  copyOneDisk(): void {
    const { fleet, faults, platform, random, checks, begin, isStormy } = this.#parts;
    const original = random.pick(fleet.pods);
    if (original === undefined) return;
    begin("copy one disk");
    faults.withoutStorm(() => {
      platform.untilReady([original]);
      const copy: Pod = this.#copy(original, () => [...fleet.pods, copy].map(({ address }) => address));
      faults.pinned = random.chance(700) ? [original.address, copy.address] : [];
      platform.wait(random.below(2 * SECOND));
      if (isStormy) faults.partition([original], false, random.below(16 * SECOND));
      fleet.start(copy);
      platform.until("the copy has stopped", () => copy.instance === null);
      fleet.start(copy);
      platform.wait(SECOND);
      if (copy.failure?.reason !== "directoryBlocked") checks.complain(`a known copy can restart: ${copy.failure?.message}`);
      fleet.delete(copy);
      faults.pinned = [];
    });
  }

  #copy(original: Pod, lookup: () => readonly string[]): Pod {
    const copy = this.#parts.fleet.createCopy(original, lookup);
    this.#parts.checks.copyAddresses.add(copy.address);
    return copy;
  }

  /** Takes the directory away from a running pod. Unless `isDeleted`, it was only renamed, and is put back afterwards. */
  removeDirectory(isDeleted: boolean): void {
    const { fleet, faults, platform, random, checks, writers, begin } = this.#parts;
    const victim = random.pick(fleet.pods);
    if (victim === undefined) return;
    begin(isDeleted ? "delete a directory" : "rename a directory");
    faults.withoutStorm(() => {
      platform.untilReady([victim]);
      writers.isPaused = random.chance(500);
      victim.disk.isDetached = true;
      platform.wait(LOCK_CHECK_MICROS + SECOND / 10);
      writers.isPaused = false;
      if (victim.instance?.host.node?.isUp === true) checks.complain(`pod ${victim.number} keeps running without its directory`);
      platform.stop([victim], "SIGKILL");
      victim.disk.isDetached = false;
    });
    if (!isDeleted) platform.restart(victim);
    const isReplaced = isDeleted && platform.discard([victim]);
    platform.untilReady([isReplaced ? platform.launch(victim.address) : victim]);
  }
}
