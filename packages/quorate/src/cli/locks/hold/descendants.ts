/**
 * Tracks the descendants of a command that was started in a session of its own.
 *
 * Node.js cannot become a subreaper, so an orphan loses its link to the command. Successive scans of the process table make up
 * for that. A process is a descendant if
 *
 * 1. an earlier scan found it, with the same pid and start time;
 * 2. its parent is a descendant;
 * 3. it shares a session with a descendant, because a session can only be entered by being forked in it; or
 * 4. it is an orphan in a new session and has the command's marker in its environment. This catches a daemon that forks twice
 *    and calls setsid between two scans.
 *
 * The marker is a `QUORATE_JOB_…` variable. Rule 4 misses an orphan whose environment was cleared, overwritten or is unreadable,
 * and wrongly includes a process that the manager of `quorate` starts with the command's environment. If /proc is mounted with
 * `hidepid`, other users' processes are not tracked. Without /proc and /bin/ps, only the command's process group is.
 */
import type { ProcessInfo, ProcessTable } from "./process-table.js";

/** An unrelated process that is stuck in exec must not hold the lock forever. */
const MAX_INCONCLUSIVE_SCANS = 40;

export class Descendants {
  readonly #table: ProcessTable;
  readonly #marker: string;
  readonly #observer: number;
  /** The command's pid until the first scan, which must happen before the command is reaped. */
  #command: number | null;
  /** The start times of the descendants in the previous scan, by pid. */
  #known: ReadonlyMap<number, number>;
  /** The sessions that had descendants in the previous scan. */
  #sessions: ReadonlySet<number> = new Set();
  #inconclusiveScans = 0;

  /**
   * `from` is the pid of a child of this process, or the result of another tracker's scan. `marker` is the name of an
   * environment variable that only the command was given.
   */
  constructor(table: ProcessTable, from: number | readonly ProcessInfo[], marker: string, observer = process.pid) {
    this.#table = table;
    this.#marker = marker;
    this.#observer = observer;
    this.#command = typeof from === "number" ? from : null;
    this.#known = startTimes(typeof from === "number" ? [] : from);
  }

  /**
   * Returns the descendants that are still running, including the command itself. Returns null if none was found, but an orphan
   * could not be examined, so that the scan must be repeated.
   */
  scan(): readonly ProcessInfo[] | null {
    const all = this.#table.list();
    const byPid = new Map(all.map((each) => [each.pid, each]));
    const children = Map.groupBy(all, (each) => each.parent);
    const sessions = Map.groupBy(all, (each) => each.session);
    const isKnown = ({ pid, started }: ProcessInfo): boolean => pid === this.#command || this.#known.get(pid) === started;
    const found = new Set<ProcessInfo>();
    const add = (processes: readonly ProcessInfo[] = []): void => {
      for (const each of processes) found.add(each);
    };
    add(all.filter(isKnown));
    for (const session of this.#sessions) {
      // The kernel reserves a pid while a session has it as its id. An unknown process with that pid therefore means that our
      // session ended, and that the id was reused.
      const leader = byPid.get(session);
      if (leader === undefined || isKnown(leader)) add(sessions.get(session));
    }
    // An orphan is adopted by init or by a subreaper, and either is an ancestor of this process. Other processes may have a copy
    // of the marker without being descendants, such as those that a process manager starts on the command's behalf.
    const since = byPid.get(this.#observer)?.started ?? Number.POSITIVE_INFINITY;
    const isNew = ({ pid, started }: ProcessInfo): boolean => started >= since && pid !== this.#observer;
    let isConclusive = true;
    for (const orphan of [...lineage(byPid, this.#observer)].flatMap((ancestor) => children.get(ancestor) ?? [])) {
      if (found.has(orphan) || orphan.hasExited || !sessions.get(orphan.session)?.every(isNew)) continue;
      const isMarked = this.#table.hasVariable(orphan.pid, this.#marker);
      if (isMarked === true) found.add(orphan);
      if (isMarked === null) isConclusive = false;
    }
    // Iterating over a Set also visits the entries that are added meanwhile.
    for (const { pid, session, started } of found) {
      add(children.get(pid)?.filter((child) => child.started >= started));
      add(sessions.get(session));
      sessions.delete(session);
    }
    this.#command = null;
    this.#known = startTimes([...found]);
    this.#sessions = new Set(Array.from(found, ({ session }) => session));
    const running = [...found].filter(({ hasExited }) => !hasExited);
    if (running.length > 0 || isConclusive) return running;
    this.#inconclusiveScans += 1;
    return this.#inconclusiveScans > MAX_INCONCLUSIVE_SCANS ? running : null;
  }
}

function startTimes(processes: readonly ProcessInfo[]): ReadonlyMap<number, number> {
  return new Map(processes.map(({ pid, started }) => [pid, started]));
}

/** The pids of a process and of its ancestors. */
function lineage(byPid: ReadonlyMap<number, ProcessInfo>, pid: number): ReadonlySet<number> {
  const pids = new Set([pid]);
  for (const each of pids) {
    const parent = byPid.get(each)?.parent ?? 0;
    if (parent > 0) pids.add(parent);
  }
  return pids;
}
