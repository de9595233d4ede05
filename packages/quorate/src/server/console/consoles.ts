/**
 * Decides where a member's console is served. With the option `console`, it is on the client port from the start. Otherwise it is
 * only on an embedded member's local socket, and is not loaded until that socket is first used.
 */
import type { Pipeline } from "../../api/pipeline/pipeline.js";
import type { HttpRoute } from "../../transport/http/route.js";
import type { PortMeters } from "../metrics/metered-ports.js";
import type { ServerOptions } from "../options/table.js";
import type { ConsoleHost, WebConsole } from "./console.js";

type Host = Omit<ConsoleHost, "startedAt"> & { readonly traffic: PortMeters["peers"] };

export class Consoles {
  readonly #options: ServerOptions;
  readonly #pipeline: Pipeline;
  readonly #host: Host;
  readonly #startedAt = performance.now();
  #console: WebConsole | null = null;
  #isRunning = false;

  static async open(options: ServerOptions, pipeline: Pipeline, host: Host): Promise<Consoles> {
    const consoles = new Consoles(options, pipeline, host);
    if (options.console) pipeline.register((await consoles.#load()).routes);
    return consoles;
  }

  private constructor(options: ServerOptions, pipeline: Pipeline, host: Host) {
    this.#options = options;
    this.#pipeline = pipeline;
    this.#host = host;
  }

  /** The routes of the client port, and those of the console even if that port does not serve them. */
  async localRoutes(): Promise<readonly HttpRoute[]> {
    const added = this.#console === null ? (await this.#load()).routes : [];
    return [...this.#pipeline.httpRoutes, ...added.map((route) => this.#pipeline.intercept(route))];
  }

  /** Reports to both the metrics and the console. Ports cannot be wrapped once the node runs, so metering starts before the console loads. */
  portMeters(metrics: PortMeters | undefined): PortMeters {
    const synced: PortMeters["synced"] = (path, seconds) => {
      metrics?.synced(path, seconds);
      this.#console?.synced(path, seconds);
    };
    return { ...metrics, peers: this.#host.traffic, synced };
  }

  start(): void {
    this.#isRunning = true;
    this.#console?.start();
  }

  stop(): void {
    this.#isRunning = false;
    this.#console?.stop();
  }

  async #load(): Promise<WebConsole> {
    const { openConsole } = await import("./console.js");
    this.#console = openConsole(this.#options, { ...this.#host, startedAt: this.#startedAt });
    if (this.#isRunning) this.#console.start();
    return this.#console;
  }
}
