/**
 * Golden scripts of the admission window, with an election timeout of 1 s. Each command prints what the window then admits.
 * `--update` records the current output: review it before you keep it.
 *
 *   send 100 64         sends a batch of 100 commands and 64 KiB, which the leader places at once
 *        backlog        other commands stay in the lanes
 *        unanswered     the leader does not respond
 *   apply 300           applies all placed batches after 300 ms
 *        5000           callers with this timeout are timing out
 *   wait 300            lets time pass
 *   idle 300            lets time pass, in which the node only waits for disks or links
 *   doubt, lose         the unanswered batches are overdue, or known to be lost
 *   rest                no command is waiting
 *   elect               starts the next term
 */
import { replayScript, scriptsIn } from "@quorate/test-support";
import fc from "fast-check";
import { expect, test } from "vitest";
import { AdmissionWindow } from "../../src/runtime/group/proposals/admission-window.js";

const ELECTION_MICROS = 1_000_000;

class Script {
  window = new AdmissionWindow(ELECTION_MICROS);
  #now = 0;
  #index = 0;

  run(line: string): string {
    const [command, ...words] = line.split(/\s+/);
    const [first = 0, second] = words.map(Number);
    if (command === "wait" || command === "idle" || command === "apply") this.#now += first * 1000;
    if (command === "send") this.#send(first, (second ?? 0) * 1024, words);
    else if (command === "apply") this.window.applied(this.#index, this.#now, second && second * 1000);
    else if (command === "idle") this.window.idled(first * 1000);
    else if (command === "doubt") this.window.doubtUnanswered(this.#now);
    else if (command === "lose") this.window.dropUnanswered(this.#now);
    else if (command === "rest") this.window.rest();
    else if (command === "elect") this.window = new AdmissionWindow(ELECTION_MICROS, this.window);
    else if (command !== "wait") throw new Error(`unknown command: ${command}`);
    return this.#describe();
  }

  #send(commands: number, bytes: number, words: readonly string[]): void {
    this.window.sent(this.#index, { commands, bytes, leavesBacklog: words.includes("backlog") }, this.#now);
    if (!words.includes("unanswered")) this.window.placed(this.#index, this.#index + 1);
    this.#index += commands;
  }

  #describe(): string {
    const [window, now] = [this.window, this.#now];
    const [limit, pace] = [window.commandLimit(now), window.pace(now)];
    const parts = [`${Math.round(window.available(now) / 1024)} KiB free`];
    if (Number.isFinite(limit)) parts.push(`limit ${limit}, next batch ${window.availableCommands(now)}`);
    if (pace !== null) parts.push(`busy at ${Math.round(1e6 / pace.microsPerCommand)}/s and ${pace.minLatency / 1000} ms`);
    return `${parts.join("; ")}\n`;
  }
}

for (const { title, path, text } of scriptsIn(new URL("./admission-window/", import.meta.url)))
  test(title, async () => {
    const script = new Script();
    await expect(replayScript(text, (line) => script.run(line))).toMatchFileSnapshot(path);
  });

test("after any history, an idle window is like a new one", () => {
  const amount = fc.integer({ min: 1, max: 3000 });
  const line = fc.oneof(
    fc.tuple(fc.constant("send"), amount, amount, fc.constantFrom("", "backlog", "unanswered")),
    fc.tuple(fc.constantFrom("apply", "wait", "idle", "doubt", "lose", "rest", "elect"), amount),
  );
  const property = fc.property(fc.array(line, { minLength: 10 }), (lines) => {
    const script = new Script();
    for (const each of [...lines.map((words) => words.join(" ")), "lose", "apply 1", "rest"]) script.run(each);
    expect(script.run("wait 11000")).toBe("256 KiB free\n");
  });
  fc.assert(property, { seed: 1 });
});

test("a batch cannot be counted twice", () => {
  const { window } = new Script();
  const send = (): void => window.sent(1, { commands: 1, bytes: 1, leavesBacklog: false }, 0);
  send();
  expect(send).toThrow("counts each batch once");
});
