/**
 * Repeatedly replaces the identity file, as bootstrap and every startup do. After a crash, the file must hold the last completed
 * version or a later one that was being written. It must never be missing or a mixture of versions.
 */
import type { Disk } from "../../../src/runtime/ports.js";
import { type Identity, readIdentity, writeIdentity } from "../../../src/runtime/process/identity.js";
import { runTask } from "../../../src/runtime/task.js";
import { RecordingDisk } from "./recording-disk.js";
import type { CrashCase } from "./run.js";
import { runSync } from "./run-sync.js";

/** Versions from `low` (written) to `high` (begun). Below 0: no identity yet. */
export interface ExpectedIdentity {
  readonly low: number;
  readonly high: number;
}

/** Options of `identityCase`. */
export interface IdentityCaseOptions {
  readonly operations: number;
  readonly wrap?: (disk: Disk) => Disk;
}

/** Each version has another length, so that a mixture is noticed. */
function identityOf(boot: number): Identity {
  return {
    clusterId: new Uint8Array(16).fill(3),
    name: "founder",
    incarnation: 0xfedcba9876543210n,
    boot,
    founders: Array.from({ length: boot % 5 }, (_, index) => ({
      name: `founder-${"x".repeat((boot * 7) % 50)}${index}`,
      incarnation: BigInt(boot) * 1_000_003n + BigInt(index),
    })),
    joined: null,
  };
}

const describe = (identity: Identity | null): string =>
  identity === null
    ? "none"
    : JSON.stringify({ ...identity, clusterId: [...identity.clusterId] }, (_key, value: unknown) =>
        typeof value === "bigint" ? value.toString() : value,
      );

/** The identity of a node is replaced again and again. */
export function identityCase({
  operations,
  wrap = (disk) => disk,
}: IdentityCaseOptions): CrashCase<ExpectedIdentity, Identity | null> {
  const recording = new RecordingDisk<ExpectedIdentity>();
  const disk = wrap(recording.mount());
  for (let boot = 0; recording.operations < operations; boot += 1) {
    recording.expect({ low: boot - 1, high: boot });
    runTask(
      () => writeIdentity(disk, identityOf(boot)),
      (error) => {
        if (error !== null) throw error;
        recording.expect({ low: boot, high: boot });
      },
    );
  }
  const bootOf = (found: Identity | null): number => found?.boot ?? -1;
  return {
    name: "the identity",
    recording,
    nothing: { low: -1, high: -1 },
    // Like a start: reads the identity, and writes it with the next boot number.
    recover: (again) => {
      const found = runSync(() => readIdentity(again));
      runSync(() => writeIdentity(again, identityOf(bootOf(found) + 1)));
      return found;
    },
    judge: (found, { low, high }) => {
      const boot = bootOf(found);
      if (boot < low || boot > high) return `found boot ${boot}, but expected ${low} to ${high}`;
      return describe(found) === describe(boot < 0 ? null : identityOf(boot))
        ? null
        : `found a mix of old and new data: ${describe(found)}`;
    },
    whileRecovering: ({ low }, found) => ({ low, high: bootOf(found) + 1 }),
    afterRecovery: (_expected, found) => ({ low: bootOf(found) + 1, high: bootOf(found) + 1 }),
  };
}
