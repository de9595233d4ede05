/** A large snapshot is restored while it is verified, and the state of an invalid one is never completed. */
import { describe, expect, test } from "vitest";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

const CHUNK_BYTES = 500_001;
const CHUNKS = 20;

/** Each chunk is filled with the count. */
class Large extends Tally {
  readonly restored: number[] = [];
  isComplete = false;

  override *snapshot(): Iterable<Uint8Array> {
    yield* Array.from({ length: CHUNKS }, () => new Uint8Array(CHUNK_BYTES).fill(this.count));
  }

  override restore(chunk: Uint8Array, last = false): void {
    if (chunk.length !== CHUNK_BYTES || chunk.at(-1) !== chunk[0]) throw new Error("the chunk is damaged");
    super.restore(chunk);
    this.restored.push(this.count);
    this.isComplete = last;
  }
}

function setUp(names: readonly string[], make = () => new Large()) {
  const machines = new Map(names.map((name) => [name, [] as Large[]]));
  const world = new VirtualNodes(names, { snapshotLogEntries: 10, trailingEntries: 0 }, (name) => ({
    stateMachine: () => {
      const machine = make();
      machines.get(name)?.push(machine);
      return machine;
    },
  }));
  const leader = world.lead();
  return {
    world,
    leader,
    /** The instances that were given at least one chunk. */
    fed: (name: string) => (machines.get(name) ?? []).filter(({ restored }) => restored.length > 0),
    count: (name: string) => world.node(name).host.running?.runner.machine.count,
    /** Commits enough for one snapshot. */
    fill(): void {
      for (let each = 0; each < 10; each += 1) {
        const outcome = world.propose(leader);
        world.until("a commit", () => outcome.settled !== null);
      }
      world.run(2000);
    },
  };
}

function flipAt(position: number): (bytes: Uint8Array) => void {
  return (bytes) => bytes.set([~(bytes.at(position) ?? 0)], (position + bytes.length) % bytes.length);
}

describe("at startup", () => {
  test("the snapshot is opened once", () => {
    const { world, fill, fed, count } = setUp(["a"]);
    fill();
    world.kill("a");
    const opened: string[] = [];
    world.node("a").virtualDisk.before = (kind, path) => {
      if (kind === "open" && path.endsWith(".snapshot")) opened.push(path);
      return null;
    };
    world.start("a");
    world.until("the state is back", () => count("a") === 10);
    expect(opened).toHaveLength(1);
    expect(fed("a").map(({ restored }) => restored.length)).toEqual([CHUNKS]);
  });

  test.each([6_000_000, -1])("damage at byte %i makes a new instance restore the older snapshot", (position) => {
    const { world, fill, fed, count } = setUp(["a"]);
    fill();
    fill();
    world.kill("a");
    const { virtualDisk } = world.node("a");
    const paths = virtualDisk.paths.filter((path) => path.endsWith(".snapshot")).sort();
    virtualDisk.damage(paths[1] ?? "", flipAt(position));
    world.start("a");
    world.until("the state is back", () => count("a") === 20);
    expect(fed("a").map(({ isComplete }) => isComplete)).toEqual([false, true]);
    expect(fed("a")[1]?.restored).toHaveLength(CHUNKS);
  });

  test("the only snapshot is damaged at its end: the log is applied to an empty instance", () => {
    const { world, fill, fed, count } = setUp(["a"]);
    fill();
    world.kill("a");
    const { virtualDisk } = world.node("a");
    virtualDisk.damage(virtualDisk.paths.find((path) => path.endsWith(".snapshot")) ?? "", flipAt(-1));
    world.start("a");
    world.lead();
    world.run(300);
    expect(count("a")).toBe(10);
    expect(fed("a").map(({ isComplete }) => isComplete)).toEqual([false]);
  });

  test("a factory that always returns the same instance gets no chunk of a damaged snapshot", () => {
    let only = new Large();
    const { world, fill, count } = setUp(["a"], () => only);
    fill();
    world.kill("a");
    only = new Large();
    const { virtualDisk } = world.node("a");
    virtualDisk.damage(virtualDisk.paths.find((path) => path.endsWith(".snapshot")) ?? "", flipAt(-1));
    world.start("a");
    world.until("the state is back", () => count("a") === 10);
    expect(only.restored).toEqual([]);
  });
});

describe("on a follower", () => {
  function lagging(make?: () => Large) {
    const parts = setUp(["a", "b", "c"], make);
    const { world, leader, fill } = parts;
    const name = leader === "a" ? "b" : "a";
    world.kill(name);
    fill();
    world.start(name);
    const { virtualDisk } = world.node(name);
    const draft = (): string => virtualDisk.paths.find((path) => path.includes("receiving")) ?? "";
    return { ...parts, name, virtualDisk, draft };
  }

  test("the restore begins before the snapshot has arrived", () => {
    const { world, name, fed, count, virtualDisk, draft } = lagging();
    world.until("the first chunk", () => fed(name).length > 0);
    expect(virtualDisk.files.get(draft())?.length).toBeLessThan(CHUNKS * CHUNK_BYTES);
    expect(count(name)).toBe(0);
    world.until("it has caught up", () => count(name) === 10);
    expect(fed(name).map(({ restored }) => restored.length)).toEqual([CHUNKS]);
  });

  test.each([3_000_000, 9_000_000])("damage at byte %i of the received file restarts the transfer", (position) => {
    const { world, name, fed, count, virtualDisk, draft } = lagging();
    let isDamaged = false;
    virtualDisk.before = (kind, path) => {
      if (isDamaged || kind !== "sync" || path !== draft() || (virtualDisk.files.get(path)?.length ?? 0) <= position) return null;
      virtualDisk.damage(path, flipAt(position));
      isDamaged = true;
      return null;
    };
    world.until("it has caught up", () => count(name) === 10);
    expect(fed(name).map(({ isComplete }) => isComplete)).toEqual([false, true]);
    expect(world.node(name).events).toContainEqual(expect.objectContaining({ message: expect.stringContaining("is damaged") }));
  });

  test("an exception from restore still fails the node", () => {
    const refusing = (): Large =>
      Object.assign(new Large(), {
        restore: () => {
          throw new Error("an unknown format");
        },
      });
    const { world, name } = lagging(refusing);
    const failure = () => world.node(name).events.find(({ type }) => type === "failed");
    world.until("the failure", () => failure() !== undefined);
    expect(JSON.stringify(failure())).toContain("an unknown format");
  });
});
