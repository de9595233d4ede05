/** A retired initial member that returns is told what to do, and is a healthy host once its operator has done that. */
import { expect, test } from "vitest";
import { PlacedHosts } from "./placed-hosts.js";

test("a retired initial member is told to join, with its directory and with an empty one", () => {
  const world = new PlacedHosts("abcd").populate(2);
  world.retire("d");
  world.restart("d");
  world.until("d has stopped", () => world.at("d").host.root.hasStopped);
  expect(world.at("d").host.root.failure).toContain("start it with an empty directory and the join option");

  world.kill("d");
  world.at("d").virtualDisk = world.emptyDisk("d");
  world.restart("d");
  world.run(2000);
  expect(world.at("d").host.root.obstacle).toContain("If d was removed or retired, restart it with the join option, and add it");
  expect(world.at("a").events).toContainEqual({
    type: "warning",
    message:
      "d was removed from the cluster, and has returned with another data directory: restart it with the join option, and add it",
  });

  world.restart("d", { join: true });
  world.changeHosts({ add: "d" });
  world.settle();
  expect(world.at("d").host.root.state).toBe("running");
});
