import { expect, it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { drawHostPlan, type HostPlan } from "./host-plan.js";
import { RandomHosts } from "./random-hosts.js";
import { failureOf, shrinkHosts, timelineOf } from "./shrink-hosts.js";

it("a failing plan is shrunk to the steps that matter, and described", NO_TIMEOUT, () => {
  // A power loss rolls the disk back to before the first election.
  const newHosts = (plan: HostPlan): RandomHosts => {
    const hosts = new RandomHosts(plan);
    const { world } = hosts;
    const images = new Map(plan.hosts.map((name) => [name, world.emptyDisk(name)]));
    world.run(500);
    for (const [name, image] of images) image.copyFrom(world.at(name).virtualDisk);
    world.losePower = (name) => {
      world.kill(name);
      world.at(name).virtualDisk = images.get(name) ?? expect.unreachable();
    };
    return hosts;
  };
  const drawn = drawHostPlan(2);
  const loss = { number: 20, atMs: 8000, kind: "losePower", host: "a", group: "red" } as const;
  const plan = { ...drawn, steps: [...drawn.steps.slice(0, loss.number), loss], endMs: loss.atMs };
  const shrunk = shrinkHosts(plan, failureOf(newHosts(plan)) ?? expect.unreachable(), newHosts);
  expect(shrunk.steps.length).toBeLessThanOrEqual(2);
  const timeline = timelineOf(shrunk, newHosts);
  expect(timeline).toContainEqual(expect.stringContaining("loses power"));
  expect(timeline.at(-1)).toMatch(/WRONG: group \d+: the reference model rejects a step: restartKeeps/);
});
