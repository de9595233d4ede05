/** The compiler checks this file. Nothing in it opens a host. */
import { expectTypeOf, test } from "vitest";
import { defineMachine, openRaftHost, type RaftHost } from "../../../../src/index.js";
import { counter } from "../fleet.js";
import { org, user } from "./object-hosts.js";

const base = { id: "a", cluster: [], directory: "data/a" };

test("each kind has the exact types of its commands, queries and events", () => {
  expectTypeOf(async () => {
    const host = await openRaftHost({ ...base, objects: { org, user } });
    expectTypeOf(host).toExtend<RaftHost>();
    expectTypeOf<keyof typeof host.objects>().toEqualTypeOf<"org" | "user">();
    const acme = host.objects.org("acme");
    expectTypeOf<keyof ReturnType<typeof host.objects.user>>().toEqualTypeOf<"deliver" | "inbox">();
    expectTypeOf(acme.open).toEqualTypeOf<(ticket: string) => Promise<number>>();
    expectTypeOf(acme.describe).toEqualTypeOf<() => Promise<{ name: string; reminded: string }>>();
    expectTypeOf(host.objects.org.watch("acme", "tickets")).toEqualTypeOf<AsyncGenerator<string[], void>>();
    // @ts-expect-error -- A command cannot be watched.
    host.objects.org.watch("acme", "open");
    host.objects.org.handle({
      assigned: (payload, { name, key }) => {
        expectTypeOf(payload).toEqualTypeOf<{ to: string; ticket: string }>();
        expectTypeOf([name, key]).toEqualTypeOf<string[]>();
      },
    });
    // @ts-expect-error -- Every event needs a handler.
    host.objects.org.handle({});
    await host.objects.user.admin("ada").repair((state) => expectTypeOf(state).toEqualTypeOf<{ inbox: string[] }>());
  }).toBeFunction();
});

test("objects and stateMachine keep their own types", () => {
  expectTypeOf(async () => {
    const both = await openRaftHost({ ...base, objects: { user }, stateMachine: counter });
    expectTypeOf(counter.at(both.route("acme")).add).toEqualTypeOf<() => Promise<number>>();
    expectTypeOf<keyof typeof both.objects>().toEqualTypeOf<"user">();
    const without = await openRaftHost({ ...base, stateMachine: counter });
    expectTypeOf<keyof typeof without.objects>().toBeNever();
    // @ts-expect-error -- A kind must be a definition.
    await openRaftHost({ ...base, objects: { user: () => user() } });
  }).toBeFunction();
});

test("this.name is a string in an inferred result, unless a query has that name", () => {
  const named = defineMachine({
    version: 1,
    initial: { title: "" },
    commands: {
      rename(state, title: string) {
        state.title = title;
        return this.name;
      },
    },
    queries: {
      title: (state) => state.title,
      heading(state): string {
        return `${this.name}: ${this.title(state)}`;
      },
      id() {
        return this.name;
      },
    },
  });
  type Calls = ReturnType<typeof named.at>;
  expectTypeOf<Calls["rename"]>().toEqualTypeOf<(title: string) => Promise<string>>();
  expectTypeOf<Calls["id"]>().toEqualTypeOf<() => Promise<string>>();
});
