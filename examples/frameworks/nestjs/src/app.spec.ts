import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Global, Logger, Module, Type } from "@nestjs/common";
import { Test } from "@nestjs/testing";
import { openStore, Store, StoreError } from "quorate";
import { openMemoryStore } from "quorate/testing";
import { AppController } from "./app.controller";
import { AppModule } from "./app.module";

async function startWith(store: Store, ...modules: Type[]) {
  const builder = Test.createTestingModule({ imports: [AppModule, ...modules] });
  const app = await builder.overrideProvider(Store).useValue(store).compile();
  return await app.init();
}

afterEach(() => jest.useRealTimers());

test("the report runs at 03:00", async () => {
  jest.useFakeTimers({ now: new Date("2030-01-01T00:00:00Z") });
  const store = await openMemoryStore();
  const app = await startWith(store);

  await store.advance(2 * 3_600_000);
  expect((await app.get(AppController).status()).report).toBeUndefined();
  await store.advance(2 * 3_600_000);
  expect((await app.get(AppController).status()).report).toBe("Report for 2030-01-01T03:00:00.000Z");
  await app.close();
});

test("the job and the leader stop before a database module shuts down", async () => {
  jest.useFakeTimers({ now: new Date("2030-01-01T00:00:00Z") });
  const store = await openMemoryStore();
  let seen: object | undefined;
  @Global()
  @Module({})
  class DatabaseModule {
    async onModuleDestroy() {
      await store.advance(4 * 3_600_000);
      seen = { leader: await store.leader("worker"), report: await store.get("report"), handovers: await store.get("handovers") };
    }
  }
  const app = await startWith(store, DatabaseModule);
  await store.advance(1000);
  await app.close();
  expect(seen).toEqual({ leader: undefined, report: undefined, handovers: "1" });
});

test("a process that is not the leader shuts down without an error", async () => {
  const store = await openMemoryStore();
  await store.lock("worker");
  const logged = jest.spyOn(Logger.prototype, "error");
  await (await startWith(store)).close();
  expect(logged).not.toHaveBeenCalled();
});

test("visits survive a restart", async () => {
  const directory = mkdtempSync(join(tmpdir(), "example-"));
  for (const visits of [1, 2]) {
    const app = await startWith(await openStore({ directory }));
    const controller = app.get(AppController);
    expect(await controller.visit()).toEqual({ visits });
    await app.close();
    await expect(controller.visit()).rejects.toBeInstanceOf(StoreError);
  }
  rmSync(directory, { recursive: true });
}, 60_000);
