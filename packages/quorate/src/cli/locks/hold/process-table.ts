/** Lists the machine's processes: from /proc on Linux, and with `ps` elsewhere. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { constants } from "node:os";

export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** The process group stands in for the session where `ps` does not report one. Both are only inherited through fork. */
  readonly session: number;
  /** The start time, in arbitrary units. It distinguishes processes that had the same pid. */
  readonly started: number;
  /** Zombies count as exited: in a container without an init process, nobody ever reaps them. */
  readonly hasExited: boolean;
  /** Whether the process has a handler for SIGHUP. True if that is unknown. */
  readonly handlesHangup: boolean;
}

export interface ProcessTable {
  list(): readonly ProcessInfo[];
  /**
   * Whether the process was started with this environment variable. False if its environment is not accessible. Null if there is
   * no answer right now, because the process is in the middle of exec or has just exited.
   */
  hasVariable(pid: number, name: string): boolean | null;
}

/** Bounds the work of one listing on a machine that starts short-lived processes without pause. */
const MAX_PASSES = 100;

export const PROC_TABLE: ProcessTable = {
  // Reading /proc is not atomic. A process that forks and exits after the directory was read would hide its child, so the
  // directory is read again until no newly listed process turns out to have exited.
  list() {
    const found = new Map<string, ProcessInfo | null>();
    for (let pass = 1, isSettled = false; !isSettled && pass <= MAX_PASSES; pass += 1) {
      isSettled = pass > 1;
      for (const name of readdirSync("/proc")) {
        if (found.has(name) || !/^\d+$/.test(name)) continue;
        const info = parseStat(readProcFile(`/proc/${name}/stat`) ?? "");
        found.set(name, info);
        if (info === null || info.hasExited) isSettled = false;
      }
    }
    return [...found.values()].filter((info) => info !== null);
  },
  hasVariable(pid, name) {
    const environment = readProcFile(`/proc/${pid}/environ`);
    if (environment === null) return false;
    if (environment !== "") return `\0${environment}`.includes(`\0${name}=`);
    // The environment is really empty only if exec has finished (startcode is set) and env_start equals env_end.
    const field = fieldsOf(readProcFile(`/proc/${pid}/stat`) ?? "");
    return Number(field(26)) > 0 && field(50) === field(51) ? false : null;
  },
};

/** Returns "" if the process is gone, and null if access is denied. Other errors must not be mistaken for an exit. */
function readProcFile(path: string): string | null {
  try {
    return readFileSync(path, "latin1");
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ESRCH") return "";
    if (code === "EACCES" || code === "EPERM") return null;
    throw error;
  }
}

/** The fields of /proc/PID/stat, numbered as in proc(5). The second is the name, which may contain any character. */
function fieldsOf(stat: string): (number: number) => string {
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (number) => fields[number - 3] ?? "";
}

export function parseStat(text: string): ProcessInfo | null {
  if (text === "") return null;
  const textOf = fieldsOf(text);
  const field = (number: number): number => Number(textOf(number));
  return {
    pid: Number.parseInt(text, 10),
    parent: field(4),
    group: field(5),
    session: field(6),
    started: field(22),
    // A process whose main thread has exited is shown as a zombie while its other threads still run.
    hasExited: /^[ZX]$/.test(textOf(3)) && field(20) <= 1,
    handlesHangup: (field(34) & (1 << (constants.signals.SIGHUP - 1))) !== 0,
  };
}

export const PS_TABLE: ProcessTable = {
  list() {
    const columns = ["pid", "ppid", "pgid", "stat", "lstart"].flatMap((name) => ["-o", `${name}=`]);
    const text = execFileSync("/bin/ps", ["-A", ...columns], {
      encoding: "utf8",
      env: { LC_ALL: "C", TZ: "UTC" },
      stdio: ["ignore", "pipe", "ignore"],
      maxBuffer: 64 * 1024 * 1024,
    });
    return Array.from(text.matchAll(/^ *(\d+) +(\d+) +(\d+) +(\S+) +(.+)$/gm), ([, pid, parent, group, state, started]) => ({
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      session: Number(group),
      started: Date.parse(`${started} UTC`),
      hasExited: state?.startsWith("Z") === true,
      handlesHangup: true,
    }));
  },
  hasVariable: () => false,
};

/** The first table that describes this process correctly. A /proc that was mounted in another pid namespace does not. */
export function systemTable(): ProcessTable | null {
  const works = (table: ProcessTable): boolean => {
    try {
      return table.list().some(({ pid, parent, started }) => pid === process.pid && parent === process.ppid && started >= 0);
    } catch {
      return false;
    }
  };
  return [PROC_TABLE, PS_TABLE].find(works) ?? null;
}

/** The fallback where processes cannot be listed: one entry that represents a whole process group while it exists. */
export function groupTable(group: number): ProcessTable {
  const entry = { pid: group, parent: process.pid, group, session: group, started: 0, hasExited: false, handlesHangup: true };
  return {
    list() {
      try {
        process.kill(-group, 0);
        return [entry];
      } catch (error) {
        return (error as NodeJS.ErrnoException).code === "ESRCH" ? [] : [entry];
      }
    },
    hasVariable: () => false,
  };
}
