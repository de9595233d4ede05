/**
 * Starts child processes, reads their output line by line, and guarantees that they exit. Every child is tracked, and is killed
 * when the test finishes or the test runner exits.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, statfsSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { BUNDLES } from "./bundles.js";
import { GENEROUS_MS, until } from "./waiting.js";

export interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export class Child {
  readonly name: string;
  readonly pid: number;
  /** Lines of standard output that have not been consumed yet. */
  readonly lines: string[] = [];
  /** The last 64 KiB of standard error. */
  errors = "";
  readonly ended: Promise<Ended>;
  end: Ended | null = null;
  readonly #process: ChildProcess;
  readonly #listeners = new Set<(line: string) => void>();

  constructor(name: string, child: ChildProcess) {
    this.name = name;
    this.#process = child;
    this.pid = child.pid ?? -1;
    child.stdin?.on("error", () => {});
    if (child.stdout !== null) {
      createInterface({ input: child.stdout }).on("line", (line) => {
        if (this.#listeners.size === 0) this.lines.push(line);
        else for (const listener of this.#listeners) listener(line);
        if (this.lines.length > 10_000) this.lines.splice(0, 5_000);
      });
    }
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.errors = (this.errors + text).slice(-65_536);
    });
    this.ended = new Promise((resolve) => {
      child.on("error", (error) => {
        this.errors += error.message;
        this.end ??= { code: null, signal: null };
        resolve(this.end);
      });
      // Unlike "exit", "close" fires only after all output has been read.
      child.on("close", (code, signal) => {
        this.end ??= { code, signal };
        resolve(this.end);
      });
    });
  }

  get running(): boolean {
    return this.end === null;
  }

  send(line: string): void {
    this.#process.stdin?.write(`${line}\n`);
  }

  kill(signal: NodeJS.Signals): void {
    if (this.running) this.#process.kill(signal);
  }

  /** Passes the buffered lines and all future lines to `listener`. */
  onLine(listener: (line: string) => void): void {
    for (const line of this.lines.splice(0)) listener(line);
    this.#listeners.add(listener);
  }

  /** Waits for the first unconsumed line that matches, and discards the lines before it. */
  async waitForLine(fits: (line: string) => boolean, what: string, deadlineMs = GENEROUS_MS): Promise<string> {
    let found: string | undefined;
    await until(
      () => {
        while (found === undefined && this.lines.length > 0) {
          const line = this.lines.shift();
          if (line !== undefined && fits(line)) found = line;
        }
        if (found === undefined && !this.running)
          throw new Error(`${this.name} ended (${JSON.stringify(this.end)}) before it said ${what}: ${this.errors}`);
        return found !== undefined;
      },
      () => `${this.name} to say ${what}; its errors: ${this.errors}`,
      deadlineMs,
    );
    return found ?? "";
  }
}

/** The processes and folders of one test. Call `endAll` in afterEach or afterAll. */
export class Processes {
  readonly #children = new Set<Child>();
  readonly #folders = new Set<string>();
  readonly #atExit = (): void => {
    for (const child of this.#children) child.kill("SIGKILL");
    for (const folder of this.#folders) rmSync(folder, { recursive: true, force: true });
  };

  constructor() {
    process.on("exit", this.#atExit);
  }

  start(name: string, command: string, args: readonly string[], environment: Readonly<Record<string, string>> = {}): Child {
    const inherited = { ...process.env };
    // Children must not inherit the test runner's settings, and etcd would read ETCD_* variables as flags.
    for (const variable of Object.keys(inherited)) if (variable.startsWith("ETCD_")) delete inherited[variable];
    delete inherited["NODE_OPTIONS"];
    delete inherited["VITEST"];
    const child = new Child(
      name,
      spawn(command, args, { env: { ...inherited, ...environment }, stdio: ["pipe", "pipe", "pipe"] }),
    );
    this.#children.add(child);
    void child.ended.then(() => this.#children.delete(child));
    return child;
  }

  node(name: string, file: string, args: readonly string[], environment: Readonly<Record<string, string>> = {}): Child {
    return this.start(name, process.execPath, [file, ...args], environment);
  }

  /** Creates a temporary folder that `endAll` removes. */
  folder(): string {
    const folder = mkdtempSync(join(tmpdir(), "quorate-test-"));
    this.#folders.add(folder);
    return folder;
  }

  /** Like `folder`, but always on a real disk. If the temporary directory is in memory, where fsync does nothing, uses node_modules. */
  folderOnDisk(): string {
    const folder = mkdtempSync(join(diskFolder(tmpdir()), "quorate-test-"));
    this.#folders.add(folder);
    return folder;
  }

  /** Copies a file or a folder into a temporary project that has the bundled packages installed, and returns the copy's path. */
  withBundles(source: string): string {
    const project = this.folder();
    writeFileSync(join(project, "package.json"), '{ "type": "module" }');
    // Windows restricts symbolic links.
    if (process.platform === "win32") cpSync(BUNDLES, join(project, "node_modules"), { recursive: true });
    else symlinkSync(BUNDLES, join(project, "node_modules"));
    const copy = join(project, basename(source));
    cpSync(source, copy, { recursive: true });
    return copy;
  }

  async endAll(): Promise<void> {
    const children = [...this.#children];
    for (const child of children) child.kill("SIGKILL");
    await Promise.all(children.map((child) => child.ended));
    for (const folder of this.#folders) rmSync(folder, { recursive: true, force: true });
    this.#folders.clear();
    process.off("exit", this.#atExit);
  }
}

/** tmpfs and ramfs, as statfs(2) names them. */
const MEMORY_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x01021994, 0x858458f6]);

function diskFolder(temporary: string): string {
  if (!MEMORY_FILE_SYSTEMS.has(statfsSync(temporary).type)) return temporary;
  const folder = fileURLToPath(new URL("../../../node_modules/.quorate-test", import.meta.url));
  mkdirSync(folder, { recursive: true });
  return folder;
}
