import { Global, Logger, Module, OnApplicationShutdown } from "@nestjs/common";
import { openStore, Store } from "quorate";

const options = { directory: "data", shared: true, thread: true, logger: new Logger("Quorate") };

@Global()
@Module({
  providers: [{ provide: Store, useFactory: () => openStore(options) }],
  exports: [Store],
})
export class StoreModule implements OnApplicationShutdown {
  constructor(private readonly store: Store) {}

  // Nest calls this hook after the HTTP server has closed, so requests in flight can still use the store.
  onApplicationShutdown(): Promise<void> {
    return this.store.close();
  }
}
