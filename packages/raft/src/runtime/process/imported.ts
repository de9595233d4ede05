/**
 * How members that were imported separately (../offline/migrate.ts) become one cluster.
 *
 * Every import gets a new incarnation, so a member that is imported again is never mistaken for the one that voted. An import
 * therefore cannot know the IDs of the other members, and its snapshot lists placeholders. The members learn each other's
 * incarnations as all initial members do (static-bootstrap.ts). Each then stores its state again, at the next index and with the
 * real IDs, before it takes part in Raft.
 */
import { type Configuration, isPlaceholder } from "../../core/membership/configuration.js";
import type { SnapshotMetadata } from "../../core/output.js";
import type { StateMachine } from "../api/state-machine.js";
import { MachineRunner } from "../group/machine/machine-runner.js";
import type { SnapshotStore } from "../group/snapshots/snapshot-store.js";
import type { LoadedState } from "../group/state-loader.js";
import type { Random } from "../ports.js";
import { perform, type Task } from "../task.js";

/** The term of an imported snapshot. Any election starts a higher one. */
const IMPORTED_TERM = 1;

/** The state of an imported member that has not met the other members yet. */
export interface ImportedState extends LoadedState<StateMachine> {
  readonly snapshot: SnapshotMetadata;
}

/**
 * The upper half of an imported member's incarnation is a fingerprint of what was imported, and the lower half is random. Members
 * with different fingerprints do not record each other. Otherwise their logs would match although their states differ.
 */
export function importedIncarnation(fingerprint: number, random: Random): bigint {
  return (BigInt(fingerprint) << 32n) | BigInt(random.nextUint32());
}

export function isSameImport(incarnation: bigint, other: bigint): boolean {
  return incarnation >> 32n === other >> 32n;
}

/** Whether this is the configuration that an import wrote. In any other, only learners can be placeholders. */
export function awaitsFounders({ voters }: Configuration): boolean {
  return voters.some(isPlaceholder);
}

/** A member in a later term has fallen back on the imported snapshot because a newer one is corrupt. Its peers repair it. */
export function isJustImported(loaded: LoadedState<StateMachine>): loaded is ImportedState {
  const { snapshot, recovered } = loaded;
  return snapshot !== null && awaitsFounders(snapshot.configuration) && recovered.hardState.currentTerm <= IMPORTED_TERM;
}

/** Durably stores the imported state with the initial members' configuration, and returns the metadata of that snapshot. */
export function* storeWithInitialMembers(
  files: SnapshotStore,
  { machine, sessions, snapshot }: ImportedState,
  configuration: Configuration,
): Task<SnapshotMetadata> {
  const index = snapshot.lastIncludedIndex + 1;
  const metadata = { ...snapshot, lastIncludedIndex: index, configuration, configurationIndex: index };
  const chunks = new MachineRunner(machine, sessions).freeze();
  const file = files.begin(metadata);
  try {
    for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
      const { bytes, part } = next.value;
      yield* perform((done) => file.add(bytes, done, part));
    }
  } catch (error) {
    file.abort();
    throw error;
  }
  yield* perform((done) => file.finish(done));
  return metadata;
}
