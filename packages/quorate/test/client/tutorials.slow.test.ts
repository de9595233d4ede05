/**
 * Follows each tutorial as a reader would. A `js` block is saved under the name that precedes it. A `console` block starts with
 * its terminal, and then has commands (`$ `), typed input (`> `), Ctrl-C (`^C`), and expected output, in which `…` matches any
 * text. Only the ports differ from the page. test/architecture/tour.test.ts checks the tour's `ts` blocks.
 */
import { type SpawnOptions, spawn } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Child, freePorts, until } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";

const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));
const TUTORIALS = join(ROOT, "docs/tutorials");
const TOUR = "learn-raft.md";

class Terminal {
  readonly #options: SpawnOptions;
  #child: Child | null = null;

  constructor(cwd: string, env: NodeJS.ProcessEnv) {
    this.#options = { cwd, env, detached: true };
  }

  async enter(line: string): Promise<void> {
    if (line.startsWith("$ ")) await this.#run(line.slice(2));
    else if (line.startsWith("> ")) this.#type(line.slice(2));
    else if (line === "^C") await this.stop("SIGINT");
    else await this.#expectOutput(line);
  }

  /** Signals the whole process group, as a terminal does. */
  async stop(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    try {
      if (child?.running) process.kill(-child.pid, signal);
    } catch (error) {
      // A command can end by itself just before the signal.
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
    await child?.ended;
    this.#child = null;
  }

  async #run(command: string): Promise<void> {
    const previous = this.#child;
    if (previous !== null && (await previous.ended).code !== 0) throw new Error(`"${previous.name}" failed: ${previous.errors}`);
    this.#child = new Child(command, spawn("sh", ["-c", command], this.#options));
  }

  #type(input: string): void {
    // Earlier output must not pass for the response.
    this.#child?.lines.splice(0);
    this.#child?.send(input);
  }

  async #expectOutput(expected: string): Promise<void> {
    const child = this.#child;
    if (child === null) throw new Error(`no command is running that could print "${expected}"`);
    const pattern = new RegExp(`^${expected.replaceAll(/[$()*+.?[\\\]^{|}]/g, "\\$&").replaceAll("…", ".*")}$`);
    await until(
      () => child.lines.some((line) => pattern.test(line.trim().replaceAll(/ +/g, " "))),
      () => `"${child.name}" to print "${expected}". It printed:\n${child.lines.join("\n")}\n${child.errors}`,
    );
  }
}

/** Above port 15,535, `quorate dev` spaces its nodes ten ports apart, so it needs two adjacent blocks of reserved ports. */
async function reserveBasePort(): Promise<number> {
  const reserved = new Set<number>();
  for (;;) {
    const [first = 0] = await freePorts(15);
    reserved.add(first);
    const base = [first - 16, first].find((port) => port > 15_535 && reserved.has(port) && reserved.has(port + 16));
    if (base !== undefined) return base;
  }
}

const base = await reserveBasePort();

/** Moves the page's ports, and those that its commands use by default, to free ones. */
function withPorts(text: string): string {
  const offsets: Record<string, number> = { 2379: 0, 22379: 10, 32379: 20, 2378: 2, 7400: 3 };
  return text
    .replaceAll(/\b(?:[23]?2379|2378|7400)\b/g, (port) => String(base + (offsets[port] ?? 0)))
    .replace("$ npx quorate dev", () => `$ npx quorate dev --base-client-port ${base} --base-peer-port ${base + 1}`)
    .replace("$ npx quorate playground", () => `$ npx quorate playground --port ${base + 2}`);
}

test.each(readdirSync(TUTORIALS))(
  "the tutorial %s works as written",
  async (page) => {
    // Below node_modules, so that the packages and the command are found as they are in a clone.
    const scratch = mkdtempSync(join(ROOT, "node_modules", ".tutorial-"));
    const { PATH, HOME } = process.env;
    const environment = { PATH, HOME, NO_COLOR: "1", npm_config_offline: "true", QUORATE_ENDPOINTS: `127.0.0.1:${base}` };
    const terminals = new Map<string, Terminal>();
    onTestFinished(async () => {
      await Promise.all([...terminals.values()].map((terminal) => terminal.stop("SIGKILL")));
      rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
    });

    const text = withPorts(readFileSync(join(TUTORIALS, page), "utf8"));
    for (const [, file, language, body = ""] of text.matchAll(/(?:Save this as `(\S+)`:\n\n)?```(\w*)\n(.*?)\n```/gs)) {
      if (file !== undefined) writeFileSync(join(scratch, file), body);
      if (file !== undefined || (page === TOUR && language === "ts")) continue;
      const [name = "", ...lines] = body.split("\n");
      expect(`${language} ${name}`, "a block that this test can run").toMatch(/^console # terminal \d$/);
      const folder = body.includes("npx vitest") ? ROOT : scratch;
      const terminal = terminals.get(name) ?? new Terminal(folder, environment);
      terminals.set(name, terminal);
      for (const line of lines) await terminal.enter(line);
    }
    expect(terminals.size).toBeGreaterThan(1);
  },
  300_000,
);
