import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Injectable, Logger, OnApplicationBootstrap, OnModuleDestroy } from "@nestjs/common";
import { ScheduledJob, Store, StoreError } from "quorate";

@Injectable()
export class BackgroundService implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly logger = new Logger(BackgroundService.name);
  private readonly stopping = new AbortController();
  private job?: ScheduledJob;
  private leading?: Promise<void>;

  constructor(private readonly store: Store) {}

  async onApplicationBootstrap(): Promise<void> {
    this.job = await this.store.schedule("report", "0 3 * * *", async (run) => {
      await this.report(run.tick);
      run.markFinished();
    });
    this.leading = this.store
      .lead("worker", { signal: this.stopping.signal }, ({ signal }) => this.work(signal))
      .catch((error) => {
        // A process that is still waiting to be elected gets this error when it stops.
        if (!(error instanceof StoreError && error.code === "aborted")) this.logger.error(error);
      });
  }

  // Nest calls this hook before it shuts down the modules that this module imports, so their database pools are still open.
  async onModuleDestroy(): Promise<void> {
    this.stopping.abort();
    // During an outage, a function may wait for the store until it closes, which happens only after this hook.
    await Promise.race([Promise.all([this.job?.stop(), this.leading]), sleep(10_000, undefined, { ref: false })]);
  }

  private async report(tick: Date): Promise<void> {
    await this.store.put("report", `Report for ${tick.toISOString()}`);
  }

  private async work(signal: AbortSignal): Promise<void> {
    if (!signal.aborted) await once(signal, "abort");
    // The shutdown waits for this function, so this is the place to save progress.
    await this.store.increment("handovers");
  }
}
