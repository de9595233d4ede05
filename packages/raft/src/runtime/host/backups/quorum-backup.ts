/**
 * Saves every write that was acknowledged before the backup began, or names the groups that it lacks.
 *
 * The versioned groups are saved as a consistent cut (cut.ts). If that fails a few times, each is saved at its own moment, and the
 * backup is incomplete. A cluster that has not recorded peer protocol 16 cannot hold its groups, so it is always saved in that way.
 */
import { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import { Refusal } from "../../api/refusal.js";
import { asError, type Task, together } from "../../task.js";
import { listOf, readList, started } from "../common/host-view.js";
import type { GroupList } from "../list/group-list.js";
import { type Captured, Cut } from "./cut.js";
import { NO_CUT, type SavedGroup } from "./manifest.js";
import { MAX_CONCURRENT, namesIn, recordOf, type Saved, type Saving, saveFromAny } from "./saving.js";

const MAX_CUTS = 3;

/** Throws if no backup can be taken now. */
export function* readCompleteList({ host, run }: Pick<Saving, "host" | "run">): Task<GroupList> {
  try {
    const list = yield* readList(run, host.root);
    if (list.reservations.restore === null) return list;
  } catch (error) {
    if (!(error instanceof RaftError) || error.code !== "timeout") throw error;
    const message = `the list of groups cannot be read: ${error.message} If a majority of the hosts is permanently lost, take a backup with local (--local)`;
    throw new RaftError(error.code, message, error);
  }
  throw new Refusal("a restore has not finished, so the backup would lack groups: finish the restore, or cancel it");
}

/** Call `readCompleteList` first. */
export function* saveWithQuorum(saving: Saving): Task<Saved> {
  const { host, run, directory } = saving;
  let failure: Error | null = null;
  for (let left = (yield* saving.awaitProtocol()) ? MAX_CUTS : 0; left > 0; left -= 1)
    try {
      return yield* saveCut(saving);
    } catch (error) {
      run.check();
      failure = asError(error);
      yield* directory.discard();
      yield* run.pauseBeforeRetry();
      yield* readCompleteList(saving);
    }
  const names = namesIn(host, [listOf(started(host.root))]);
  run.begin("saving", names.length);
  const { groups, missing } = yield* saveEach(saving, names);
  return { groups, missing: failure === null ? missing : [...missing, { name: NO_CUT, reason: failure.message }], isCut: false };
}

function* saveCut(saving: Saving): Task<Saved> {
  const { host, run, replicas, directory } = saving;
  const cut = new Cut({ ...saving, root: host.root, transfers: host.transfers });
  const saveCapture = function* (captured: Captured): Task<SavedGroup> {
    const [{ record }, { transfer, first }] = [captured, cut.open(captured)];
    try {
      const file = yield* directory.receive(record, transfer, first);
      run.advance({ done: 1 });
      return { ...file, members: replicas.membersOf(record.group) };
    } catch (error) {
      replicas.suspect(captured.host, record.group);
      throw new Error(`the capture of the group ${shown(record.name)} was not received: ${asError(error).message}`);
    }
  };
  let captures: readonly SavedGroup[];
  try {
    run.begin("saving", listOf(started(host.root)).size);
    yield* cut.take();
    run.begin("saving", cut.captured.length + cut.unversioned.length + cut.unavailable.length);
    captures = yield* together(
      cut.captured.map((captured) => () => saveCapture(captured)),
      MAX_CONCURRENT,
    );
  } finally {
    cut.close();
  }
  const { groups, missing } = yield* saveEach(saving, cut.unversioned);
  const lacking = [...cut.unavailable, ...missing].sort((a, b) => (a.name < b.name ? -1 : 1));
  return { groups: [...captures, ...groups], missing: lacking, isCut: lacking.length === 0 };
}

/** Saves each group through an online backup on one of its voters. */
function* saveEach(saving: Saving, names: readonly string[]): Task<Pick<Saved, "groups" | "missing">> {
  const { run, replicas } = saving;
  const groups: SavedGroup[] = [];
  const save = function* (name: string): Task<void> {
    const record = recordOf(saving, name);
    if (record !== null) groups.push((yield* saveFromAny(saving, record, replicas.votersToAsk(record.group), "backup")).saved);
  };
  return { groups, missing: yield* run.forEach(names, MAX_CONCURRENT, save, () => replicas.survey()) };
}
