/**
 * The day after a restore or a recovery. Every member runs with exactly the options that the command has printed. Each is restarted,
 * and then loses its disk and is replaced, while clients write through all of them.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { freePorts, Processes, pause, present, until } from "@quorate/test-support";
import { afterAll, describe, expect, test } from "vitest";
import { type DrillMember, KINDS, type MemberKind, quorate } from "./drill-members.js";

const NAMES = ["a", "b", "c"];
const processes = new Processes();
afterAll(() => processes.endAll());

/** Repeats a call until it succeeds. `isDone` recognizes the error that follows an attempt whose outcome was unknown. */
async function eventually(call: () => Promise<unknown>, isDone = /$^/): Promise<void> {
  let failure = "";
  const succeeds = (): Promise<boolean> =>
    call().then(
      () => true,
      (error: Error) => {
        failure = error.message;
        return isDone.test(failure);
      },
    );
  await until(succeeds, () => `a call to succeed: ${failure}`);
}

class Drill {
  readonly running = new Map<string, DrillMember>();
  readonly acknowledged: string[] = [];
  readonly folder = processes.folder();
  readonly #kind: MemberKind;
  readonly #ports: readonly number[];
  #writes = 0;

  constructor(kind: MemberKind, ports: readonly number[]) {
    this.#kind = kind;
    this.#ports = ports;
  }

  address(name: string): string {
    return `127.0.0.1:${this.#ports[NAMES.indexOf(name)]}`;
  }

  member(name: string): DrillMember {
    return present(this.running.get(name), name);
  }

  async start(name: string, line: string): Promise<void> {
    this.running.set(name, await this.#kind.start(line, processes));
  }

  async stop(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const member = this.running.get(name);
      this.running.delete(name);
      await member?.close();
    }
  }

  async write(name: string): Promise<void> {
    const key = `${name}-${this.#writes++}`;
    await this.member(name).put(key);
    this.acknowledged.push(key);
  }
}

async function expectNothingLost(drill: Drill): Promise<void> {
  for (const name of NAMES) {
    await eventually(() => drill.write(name));
    const expected = [...drill.acknowledged];
    let found = new Set<string>();
    await eventually(async () => {
      found = new Set(await drill.member(name).keys());
    });
    expect(expected.filter((key) => !found.has(key))).toEqual([]);
  }
}

const PROCEDURES: Record<string, (survivor: string, address: string, into: string) => Promise<readonly string[]>> = {
  async restore(survivor, address, into) {
    await quorate(processes, "backup", survivor, `${into}.backup`, "--uncommitted");
    return quorate(processes, "restore", `${into}.backup`, "--name", "a", "--cluster", `a=${address}`, "--data", into);
  },
  recover: (survivor, address, into) =>
    quorate(processes, "recover", survivor, "--name", "a", "--peer-address", address, "--to", into, "--yes"),
};

async function theDayAfter(drill: Drill, lineOf: (name: string) => string): Promise<void> {
  for (const name of NAMES) {
    await drill.stop(name);
    await drill.start(name, lineOf(name));
    await expectNothingLost(drill);
  }
  for (const name of NAMES) {
    await drill.stop(name);
    rmSync(join(drill.folder, name), { recursive: true });
    // A supervisor restarts the member before the operator has noticed.
    await drill.start(name, lineOf(name));
    expect(drill.member(name).state()).toBe("joining");
    const other = drill.member(name === "a" ? "b" : "a");
    await eventually(() => other.remove(name), /is not a member/);
    await eventually(() => other.add(drill.address(name)), /already/);
    await expectNothingLost(drill);
  }
}

describe.each(Object.entries(KINDS))("a cluster of %ss", (_name, kind) => {
  test.each(Object.entries(PROCEDURES))(
    "loses no acknowledged write when members are restarted and replaced after a %s",
    async (_title, procedure) => {
      const drill = new Drill(kind, await freePorts(NAMES.length));
      const directory = (name: string): string => join(drill.folder, name);
      let isOver = false;
      let writers: Promise<void>[] = [];
      try {
        const original = `a=${drill.address("a")},b=${drill.address("b")}`;
        for (const name of ["a", "b"]) await drill.start(name, kind.original(name, original, directory(`old-${name}`)));
        for (let count = 0; count < 10; count += 1) await eventually(() => drill.write("a"));
        await drill.stop("a", "b");

        const printed = await procedure(directory("old-a"), drill.address("a"), directory("a"));
        const [first = "", others = ""] = printed.filter((line) => line.startsWith(kind.prefix));
        const lineOf = (name: string): string =>
          name === "a" ? first : kind.fill(others, name, drill.address(name), directory(name));
        for (const name of NAMES) await drill.start(name, lineOf(name));
        writers = NAMES.map(async (name) => {
          for (; !isOver; await pause(20)) await drill.write(name).catch(() => undefined);
        });
        for (const name of ["b", "c"]) await eventually(() => drill.member("a").add(drill.address(name)), /already/);
        await expectNothingLost(drill);
        await theDayAfter(drill, lineOf);
      } finally {
        isOver = true;
        await Promise.all(writers);
        await drill.stop(...NAMES);
      }
    },
  );
});
