/** Which processes count as descendants of a command, on process tables that a real kernel produces only rarely. */
import { existsSync } from "node:fs";
import { expect, test } from "vitest";
import { Descendants } from "../../src/cli/locks/hold/descendants.js";
import { PROC_TABLE, type ProcessInfo, PS_TABLE, parseStat } from "../../src/cli/locks/hold/process-table.js";

const GUARD = 50;
const COMMAND = 100;

type Row = ProcessInfo & { readonly marked?: boolean | null };

function row(pid: number, parent: number, session: number, more: Partial<Row> = {}): Row {
  return { pid, parent, session, group: session, started: pid, hasExited: false, handlesHangup: false, ...more };
}

/** Init, a process manager, the user's shell, quorate and the guard. */
const BYSTANDERS = [row(1, 0, 1), row(5, 1, 5), row(10, 1, 10), row(40, 10, 10), row(GUARD, 40, GUARD)];

/** Returns a function that scans a table with these processes. The first scan has already seen the command. */
function tracker(): (...rows: Row[]) => number[] | null {
  let current: Row[] = [];
  const table = {
    list: () => [...BYSTANDERS, ...current],
    hasVariable: (pid: number) => {
      const { marked = false } = current.find((each) => each.pid === pid) ?? {};
      return marked;
    },
  };
  const descendants = new Descendants(table, COMMAND, "MARKER", GUARD);
  const scan = (...rows: Row[]): number[] | null => {
    current = rows;
    const pids = descendants.scan()?.map(({ pid }) => pid);
    return pids?.sort((a, b) => a - b) ?? null;
  };
  expect(scan(row(COMMAND, GUARD, COMMAND))).toEqual([COMMAND]);
  return scan;
}

test("an orphan in the command's session is a descendant, and a zombie is not running", () => {
  expect(tracker()(row(101, 1, COMMAND), row(102, 1, COMMAND, { hasExited: true }), row(103, 10, 10))).toEqual([101]);
});

test("a child in a new session stays a descendant after its parent has exited, and so do its own children", () => {
  const scan = tracker();
  expect(scan(row(COMMAND, GUARD, COMMAND), row(101, COMMAND, 101))).toEqual([COMMAND, 101]);
  expect(scan(row(101, 1, 101))).toEqual([101]);
  expect(scan(row(102, 1, 101))).toEqual([102]);
});

test("a process that reuses a descendant's pid is not a descendant, nor is its session", () => {
  const scan = tracker();
  scan(row(COMMAND, GUARD, COMMAND), row(101, COMMAND, COMMAND));
  const later = { started: 900 };
  expect(scan(row(COMMAND, 10, COMMAND, later), row(101, COMMAND, COMMAND, later))).toEqual([]);
});

test("a session that was seen empty is forgotten", () => {
  const scan = tracker();
  scan();
  expect(scan(row(101, 1, COMMAND, { started: 900 }))).toEqual([]);
});

test("the marker identifies a daemon, but not a process that was only given a copy of the environment", () => {
  const marked = { marked: true };
  const daemon = row(102, 1, 101, marked);
  const managed = row(103, 5, 103, marked);
  const inTheUsersSession = row(104, 10, 10, marked);
  expect(tracker()(daemon, managed, inTheUsersSession, row(105, 1, 105))).toEqual([102]);
});

test("an orphan in the middle of exec makes an empty scan inconclusive, but not forever", () => {
  const scan = tracker();
  expect(scan(row(101, 1, 101, { marked: null }))).toBeNull();
  expect(scan(row(101, 1, 101, { marked: true }))).toEqual([101]);
  expect(Array.from({ length: 100 }, () => scan(row(102, 1, 102, { marked: null }))).at(-1)).toEqual([]);
});

test("a process name cannot forge the fields of /proc/PID/stat, and a zombie with live threads is running", () => {
  const stat = (threads: number): string =>
    `7 (a) S 1 1 1\n) Z 4 5 6 0 -1 0 0 0 0 0 0 0 0 0 20 0 ${threads} 0 99 0 0 0 0 0 0 0 0 0 0 0 1 0`;
  expect(parseStat(stat(1))).toEqual({
    pid: 7,
    parent: 4,
    group: 5,
    session: 6,
    started: 99,
    hasExited: true,
    handlesHangup: true,
  });
  expect(parseStat(stat(2))?.hasExited).toBe(false);
});

for (const [name, table, path] of [
  ["/proc", PROC_TABLE, "/proc/self/stat"],
  ["ps", PS_TABLE, "/bin/ps"],
] as const) {
  test.skipIf(!existsSync(path))(`${name} lists this process`, ({ skip }) => {
    skip(process.platform === "win32", "needs POSIX process IDs");
    const own = table.list().find(({ pid }) => pid === process.pid);
    expect(own).toMatchObject({ parent: process.ppid, hasExited: false });
    expect(own?.started).toBeGreaterThan(0);
  });
}
