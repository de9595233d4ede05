/** The event stream buffers a bounded number of events, and tells a slow listener how many it missed. */
import { expect, test } from "vitest";
import { EventStream } from "../../src/runtime/api/event-stream.js";
import type { NodeEvent } from "../../src/runtime/index.js";

test("a slow listener gets the first 1,024 events, then the number of dropped events, then new events", async () => {
  const stream = new EventStream();
  const events = stream.listen();
  for (let count = 0; count < 3000; count += 1) stream.publish({ type: "warning", message: `${count}` });
  for (let count = 0; count < 1024; count += 1)
    expect((await events.next()).value).toEqual({ type: "warning", message: `${count}` });
  expect((await events.next()).value).toEqual({ type: "dropped", count: 3000 - 1024 });
  const next = events.next();
  stream.publish({ type: "warning", message: "later" });
  expect((await next).value).toEqual({ type: "warning", message: "later" });
  stream.close();
  expect((await events.next()).done).toBe(true);
});

test("a listener that always lags slightly still learns how many events it missed, and where", async () => {
  const stream = new EventStream();
  const events = stream.listen();
  let published = 0;
  const publish = (): void => {
    stream.publish({ type: "warning", message: `${published}` });
    published += 1;
  };
  for (let count = 0; count < 1024; count += 1) publish();
  let seen = 0;
  // Two events arrive for each one consumed, so the buffer is never empty.
  for (let count = 0; count < 5000; count += 1) {
    publish();
    publish();
    const { value } = (await events.next()) as { readonly value: NodeEvent };
    if (value.type === "dropped") seen += value.count;
    else {
      expect(value).toEqual({ type: "warning", message: `${seen}` });
      seen += 1;
    }
  }
  expect(seen).toBeGreaterThan(5000);
});

test("two concurrent next() calls get two events, and a call after the end reports done", async () => {
  const stream = new EventStream();
  const events = stream.listen();
  const both = [events.next(), events.next()];
  for (const message of ["one", "two", "three"]) stream.publish({ type: "warning", message });
  expect(await Promise.all(both)).toMatchObject([{ value: { message: "one" } }, { value: { message: "two" } }]);
  await events.return?.();
  // After a `break`, a second `for await` ends immediately.
  expect((await events.next()).done).toBe(true);
  const waiting = [stream.listen(), stream.listen()].flatMap((each) => [each.next(), each.next()]);
  stream.close();
  for (const each of waiting) expect((await each).done).toBe(true);
});

test("events that a listener leaves out take no space in its buffer", async () => {
  const stream = new EventStream();
  const events = stream.listen({ except: ["entriesDurable"] });
  for (let durableIndex = 1; durableIndex <= 5000; durableIndex += 1) stream.publish({ type: "entriesDurable", durableIndex });
  stream.publish({ type: "warning", message: "kept" });
  expect((await events.next()).value).toEqual({ type: "warning", message: "kept" });
});
