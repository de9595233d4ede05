import { BeforeApplicationShutdown, Global, Logger, Module, OnApplicationShutdown } from "@nestjs/common";
import { openStore, Store } from "quorate";

const options = { directory: "data", shared: true, thread: true, logger: new Logger("Quorate") };

@Global()
@Module({
  providers: [{ provide: Store, useFactory: () => openStore(options) }],
  exports: [Store],
})
export class StoreModule implements BeforeApplicationShutdown, OnApplicationShutdown {
  constructor(private readonly store: Store) {}

  // During an outage, a request may wait for the store until it closes, so the requests get only five seconds.
  beforeApplicationShutdown(): void {
    setTimeout(() => void this.store.close(), 5000).unref();
  }

  // Nest calls this hook after the HTTP server has closed, so requests in flight can still use the store.
  onApplicationShutdown(): Promise<void> {
    return this.store.close();
  }
}
