/**
 * `quorate dev`: runs a local cluster with one process per node, for experiments and fault injection. The data is kept for the
 * next run.
 */
import { relative } from "node:path";
import { builtFile } from "../../api/package-files.js";
import { generateWithCa } from "../../server/tls/generate.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import type { EventLevel } from "../serve/report.js";
import { HELP, parseDevCommand } from "./input.js";
import { checkPortsFree, type DevPlan, prepareDirectory, serveArguments } from "./plan.js";
import { openScreen, type Screen, type ScreenInput } from "./screen.js";
import { hasPosixSignals, Supervisor } from "./supervisor.js";
import type { RecentLine, ViewState } from "./view.js";

/** What `dev` needs from its own process. */
export interface DevHost {
  readonly print: (line: string) => void;
  /** Resolves with the reason when all nodes must stop. */
  readonly stopRequested: Promise<string>;
}

const MAIN = builtFile("cli/main.js");
const MAX_RECENT = 8;
/** The view is refreshed at this interval even without reports, so that it can show an unresponsive node. */
const REFRESH_INTERVAL_MS = 500;

export async function dev(plan: DevPlan, host: DevHost, open: (input: ScreenInput) => Screen = openScreen): Promise<ExitCode> {
  await checkPortsFree(plan);
  prepareDirectory(plan);
  if (plan.tls !== null) generateWithCa(plan.tls, plan.tls.caFile, ["127.0.0.1", "::1", "localhost"]);
  host.print(`quorate dev: the data stays in ${plan.directory} for the next run; delete it to start over`);
  const cluster = new DevCluster(plan, open);
  const reason = await Promise.race([cluster.quit, host.stopRequested]);
  await cluster.stop(reason);
  const failure = cluster.failure;
  if (failure !== null) throw new CommandFailure(failure);
  host.print("quorate dev: all nodes stopped");
  return 0;
}

/** The path relative to the current directory, which is shorter to type. */
function fromHere(path: string): string {
  const short = relative(process.cwd(), path);
  return short.startsWith("..") ? path : short;
}

class DevCluster {
  readonly #quit = Promise.withResolvers<string>();
  /** Resolves when the user quits, or no node is left. */
  readonly quit = this.#quit.promise;
  readonly #plan: DevPlan;
  readonly #screen: Screen;
  readonly #supervisor: Supervisor;
  readonly #timer: NodeJS.Timeout;
  readonly #recent: RecentLine[] = [];
  #stopping = false;
  /** The processes and their phases, as last told to the nodes. */
  #lastSent = "";
  /** Set if no node could be started. */
  failure: string | null = null;

  constructor(plan: DevPlan, open: (input: ScreenInput) => Screen) {
    this.#plan = plan;
    const children = plan.nodes.map((node) => ({
      name: node.name,
      clientAddress: node.clientAddress,
      arguments: [MAIN, ...serveArguments(plan, node)],
    }));
    this.#supervisor = new Supervisor(children, {
      changed: () => this.#changed(),
      onEvent: (name, event) => this.#print({ source: "node", name, level: event.level, text: event.text }),
      asked: ({ action, name }) => this.#command(`${action} ${name}`),
    });
    this.#screen = open({ line: (line) => this.#command(line), quit: () => this.#quit.resolve("asked to") });
    this.#timer = setInterval(() => this.#show(), REFRESH_INTERVAL_MS);
    this.#supervisor.startAll();
  }

  async stop(reason: string): Promise<void> {
    this.#stopping = true;
    this.#respond("quorate dev", `stops all nodes: ${reason}`);
    await this.#supervisor.stopAll();
    clearInterval(this.#timer);
    this.#show();
    this.#screen.close();
  }

  #state(): ViewState {
    const { directory, tls } = this.#plan;
    const authority = tls === null ? {} : { authority: fromHere(tls.caFile) };
    return { directory, nodes: this.#supervisor.views(), recent: this.#recent, ...authority };
  }

  #show(): void {
    this.#screen.update(this.#state());
  }

  /** The consoles of the nodes show the state of all processes. */
  #notifyNodes(): void {
    const views = this.#supervisor.views();
    const current = views.map(({ pid, processState }) => `${pid} ${processState.phase}`).join();
    if (current === this.#lastSent) return;
    this.#lastSent = current;
    const processes = views.map(({ name, processState }) => ({ name, phase: processState.phase }));
    for (const { name } of views) this.#supervisor.child(name).send({ type: "quorate-dev-processes", processes });
  }

  #changed(): void {
    this.#show();
    this.#notifyNodes();
    if (!this.#stopping && this.#supervisor.allFailedToStart) {
      const reasons = this.#supervisor
        .views()
        .map(
          ({ name, processState }) =>
            `${name}: ${processState.phase === "dead" ? (processState.reason ?? processState.how) : processState.phase}`,
        );
      this.failure = `no node could be started: ${reasons.join("; ")}`;
      this.#quit.resolve("no node could be started");
    }
  }

  #respond(name: string, text: string, level: EventLevel = "info"): void {
    this.#print({ source: "command", name, level, text });
  }

  #print(line: RecentLine): void {
    this.#recent.push(line);
    if (this.#recent.length > MAX_RECENT) this.#recent.shift();
    this.#screen.print(line);
    this.#show();
  }

  #command(line: string): void {
    const command = parseDevCommand(
      line,
      this.#plan.nodes.map(({ name }) => name),
    );
    switch (command.kind) {
      case "nothing":
        return;
      case "quit":
        this.#quit.resolve("asked to");
        return;
      case "help":
        for (const text of HELP) this.#respond("help", text);
        return;
      case "unknown":
        this.#respond("quorate dev", command.message, "warning");
        return;
      case "act":
        this.#act(command.action, command.name);
    }
  }

  #act(action: "kill" | "restart" | "stop" | "cont", name: string): void {
    if (this.#stopping) return;
    const child = this.#supervisor.child(name);
    if (action === "restart") {
      void child.restart();
      this.#respond(name, "is started again");
      return;
    }
    if (action !== "kill" && !hasPosixSignals()) {
      this.#respond(name, `cannot be paused or resumed on Windows: use "kill ${name}" and "restart ${name}"`, "warning");
      return;
    }
    const done = { kill: () => child.kill(), stop: () => child.pause(), cont: () => child.resume() }[action]();
    const text = { kill: ["is killed", "does not run"], stop: ["is frozen", "does not run"], cont: ["goes on", "is not frozen"] }[
      action
    ];
    this.#respond(name, (done ? text[0] : text[1]) ?? "", done ? "info" : "warning");
  }
}
