/** A host marks its directory when it starts, and tells its peers, because a host of release 0.14.0 waits for that. */
import { expect, test, vi } from "vitest";
import { HOST_MARK, type Identity, readIdentity, writeIdentity } from "../../../src/runtime/process/identity.js";
import { runTask, type Task } from "../../../src/runtime/task.js";
import { encodeNote } from "../../../src/runtime/wire/payload.js";
import { VirtualHosts } from "./virtual-hosts.js";

test("a host marks a directory of format 3 when it starts, even while the others are down", () => {
  const world = new VirtualHosts(["a", "b", "c"]);
  world.create("a", "g");
  for (const name of "abc") world.kill(name);
  const finish = <Result>(task: Task<Result>) => world.result<Result>((done) => runTask(() => task, done));
  const disk = world.at("a").virtualDisk.mount();
  finish(writeIdentity(disk, { ...(finish(readIdentity(disk)) as Identity), mark: 1 }));
  world.start("a");
  world.run(100);
  world.kill("a");
  expect(finish(readIdentity(world.at("a").virtualDisk.mount()))?.mark).toBe(HOST_MARK);
});

test("each connection gets one notice, even if its queue is full at first", () => {
  const told: string[] = [];
  const world = new VirtualHosts(["a", "b"], {
    sent(from, payload) {
      if (payload.ok && payload.kind === "currentFormat") told.push(from.charAt(0));
    },
  });
  world.create("a", "g");
  expect(told.splice(0).sort()).toEqual(["a", "b"]);

  const { peers } = world.at("a").host.root.hostProcess;
  const send = peers.send.bind(peers);
  const fits = (payload: Uint8Array): boolean => Buffer.compare(payload, encodeNote(0, { kind: "currentFormat" })) !== 0;
  const queue = vi.spyOn(peers, "send").mockImplementation((name, bytes, channel) => fits(bytes) && send(name, bytes, channel));
  world.kill("b");
  world.start("b");
  world.run(2000);
  expect(told).toEqual(["b"]);
  queue.mockRestore();
  world.run(2000);
  expect(told).toEqual(["b", "a"]);
});
